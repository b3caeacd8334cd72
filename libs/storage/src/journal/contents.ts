import type { GroupId } from '#kernel';
import type { FileSystem } from '../disk/file-system.js';
import { namesIfFolder } from '../disk/folders.js';
import { FRAME_HEADER_BYTES, frameBatchLength, frameCrc, frameIsWhole, framePrevious } from '../segment/format.js';
import { batchProblem, isZero } from '../segment/scan.js';
import { hasZeroSector } from '../segment/torn-write.js';
import {
  JOURNAL_FOLDER,
  JOURNAL_MAGIC_BYTES,
  claimedHeaderBytes,
  decodeWrite,
  parseJournalFileName,
  type Chunk,
  type JournalPoint,
} from './format.js';

export interface FoundFile extends JournalPoint {
  readonly path: string;
}

export interface FoundChunk extends Chunk {
  /** The number of the write that has the chunk. */
  readonly number: number;
  readonly isIntact: boolean;
}

export interface JournalDamage {
  readonly file: string;
  readonly position: number;
  readonly reason: string;
}

/** Lists the journal files of a data directory. Those of one run are in the order of their writes. */
export const listJournalFiles = (fs: FileSystem, directory: string): FoundFile[] => {
  const folder = `${directory}/${JOURNAL_FOLDER}`;
  return (namesIfFolder(fs, folder) ?? []).flatMap((name) => {
    const first = parseJournalFileName(name);
    return first === null ? [] : { ...first, path: `${folder}/${name}` };
  });
};

/**
 * Reads the journal that one process has left. Its last write may be torn, as that of a segment may (segment/torn-write.ts): it is bad, one of
 * its sectors is still zero, and nothing follows it. A torn write was never acknowledged, so it is left out. Any other bad write is damage.
 *
 * Files are never reused, so a torn write always leaves zeros. The test errs only if the last write is damaged and its records have a sector
 * of zeros themselves. That write is then dropped as torn, and only other replicas have it.
 */
export class JournalContents {
  /** The chunks of each group, oldest first. */
  readonly chunks = new Map<GroupId, FoundChunk[]>();
  readonly damage: JournalDamage[] = [];
  /** The header of every write from this number on was found. It is infinite if the end of the journal is missing or unreadable. */
  knownFrom = Infinity;
  private expected = 0;

  /** @throws TidelineError `unsupported-version` */
  constructor(fs: FileSystem, files: readonly FoundFile[]) {
    for (const found of files) {
      const file = fs.openSync(found.path, { readOnly: true });
      try {
        this.scan(found, file.readSync(file.sizeSync(), 0), found === files.at(-1));
      } finally {
        file.closeSync();
      }
    }
  }

  private scan({ path, run, number: first }: FoundFile, bytes: Buffer, isLast: boolean): void {
    const report = (position: number, reason: string): void => void this.damage.push({ file: path, position, reason });
    const file = {
      sizeSync: () => bytes.length,
      readSync: (length: number, at: number) => bytes.subarray(at, at + length),
    };
    const reach = (number: number, position: number): void => {
      if (number > this.expected) {
        if (this.expected > 0)
          report(position, `writes ${this.expected} to ${number - 1} of the journal cannot be read`);
        this.knownFrom = this.expected = number;
      }
    };
    reach(first, 0);
    let end = 0;
    let isContinued = false;
    for (
      let at = bytes.indexOf(JOURNAL_MAGIC_BYTES);
      at >= 0;
      at = bytes.indexOf(JOURNAL_MAGIC_BYTES, Math.max(at + 1, end))
    ) {
      const write = decodeWrite(bytes, at, run);
      // A lower number is that of a page which an earlier file has left on the disk.
      if (write === null || write.number < this.expected) continue;
      const { number, position } = write;
      reach(number, end);
      end = write.end;
      const chunks = write.chunks.map((chunk) => ({ ...chunk, number, isIntact: isIntact(chunk) }));
      if (chunks.some((chunk) => !chunk.isIntact)) {
        const isTorn = isLast && isZero(bytes.subarray(end)) && hasZeroSector(file, position, end - position);
        if (isTorn) return;
        report(position, `write ${number} of the journal fails its checksums`);
      }
      for (const chunk of chunks) this.add(chunk);
      isContinued = chunks.length === 0;
      if (!isContinued) this.expected++;
    }
    if (!isLast || (!isContinued && hasZeroSector(file, end, claimedHeaderBytes(bytes, end)))) return;
    report(end, isContinued ? 'the next file of the journal is missing' : 'the end of the journal cannot be read');
    this.knownFrom = Infinity;
  }

  private add(chunk: FoundChunk): void {
    const earlier = this.chunks.get(chunk.group);
    if (earlier) earlier.push(chunk);
    else this.chunks.set(chunk.group, [chunk]);
  }
}

/** Checks each frame and batch, and that the frames form the chain which the header names. */
const isIntact = ({ frames, chain }: Chunk): boolean => {
  let previous = -1;
  for (let at = 0; at < frames.length;) {
    if (!frameIsWhole(frames, at) || (at > 0 && framePrevious(frames, at) !== previous)) return false;
    const length = frameBatchLength(frames, at);
    if (at + FRAME_HEADER_BYTES + length > frames.length || batchProblem(frames, at, length) !== null) return false;
    previous = frameCrc(frames, at);
    at += FRAME_HEADER_BYTES + length;
  }
  return previous === chain;
};
