import { ByteReader, asLogTime, otherVersion, readU32, readU64, type LogTime, type Offset } from '#kernel';
import {
  CRC_BYTES,
  MAGIC,
  SECTION_HEAD_BYTES,
  SNAPSHOT_FOOTER_BYTES,
  Section,
  SectionReader,
  VERSION as VERSION_2,
  asDamage,
  checkFooter,
  damaged,
  decodeSnapshotTable,
  type SnapshotTotals,
} from './snapshot-v2.js';
import { VERSION } from './snapshot-v3.js';

/** The facts that a snapshot states in its first and its last section. */
export interface SnapshotSummary extends SnapshotTotals {
  readonly offset: Offset;
  readonly logTime: LogTime;
  /** The size of the whole snapshot. */
  readonly bytes: number;
  /** The table's section, which backups and the catalogs of earlier releases keep beside the snapshot. */
  readonly slotTable: Buffer;
}

/**
 * Reads a few kilobytes at both ends of a snapshot of `bytes` bytes.
 * @throws TidelineError `storage-damaged` | `unsupported-version`, and the errors of `read`
 */
export const summarizeSnapshot = (
  bytes: number,
  read: (length: number, position: number) => Buffer,
): SnapshotSummary => {
  if (bytes < SECTION_HEAD_BYTES + SNAPSHOT_FOOTER_BYTES) damaged('it ends too early');
  const headBytes = SECTION_HEAD_BYTES + readU32(read(SECTION_HEAD_BYTES, 0), 0) + CRC_BYTES;
  if (headBytes > bytes) damaged('its head is cut off');
  let head: Pick<SnapshotSummary, 'offset' | 'logTime'> | null = null;
  new SectionReader().push(read(headBytes, 0), (kind, body) => {
    if (kind === Section.Head) head = asDamage(() => positionIn(new ByteReader(body)));
  });
  const { offset, logTime } = head ?? damaged('its head is not where it should be');
  const footer = read(SNAPSHOT_FOOTER_BYTES, bytes - SNAPSHOT_FOOTER_BYTES);
  checkFooter(footer, bytes);
  const slotTable = read(readU32(footer, 8), readU64(footer, 0));
  return { offset, logTime, bytes, slotTable, ...decodeSnapshotTable(slotTable) };
};

const positionIn = (head: ByteReader): Pick<SnapshotSummary, 'offset' | 'logTime'> => {
  if (head.u32() !== MAGIC) damaged('it is not a snapshot of a view');
  const version = head.u8();
  if (version < VERSION_2 || version > VERSION) throw otherVersion('the snapshot', version, VERSION);
  return { offset: head.offset(), logTime: asLogTime(head.u64()) };
};

/** Checks the checksum of each section of a snapshot. Unlike SnapshotReader, it builds nothing, so it needs memory for only one section. */
export class SnapshotChecksums {
  private readonly sections = new SectionReader();
  private hasTable = false;

  /** Takes the next piece, of any size. @throws TidelineError `storage-damaged` */
  push(piece: Uint8Array): void {
    if (this.hasTable) return;
    this.sections.push(piece, (kind) => {
      this.hasTable = kind === Section.Table;
      return !this.hasTable;
    });
  }

  /** @throws TidelineError `storage-damaged` */
  finish(): void {
    if (!this.hasTable) damaged('it ends too early');
  }
}
