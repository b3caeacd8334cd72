import { crc32 } from 'node:zlib';
import {
  asGroupId,
  asOffset,
  otherVersion,
  readU32,
  readU64,
  writeU32,
  writeU64,
  type GroupId,
  type Offset,
} from '#kernel';

/**
 * The journal, version 1: the files `journal/RUN-%020d.journal`. Each process has a journal of its own, so a file's name has the id of that
 * process's run (directory-runs.ts), and then the number of the file's first write. Little endian.
 *
 *     file  = write*, then zeros up to the end of the file
 *     write = header, chunk*, the same header again
 *     chunk = consecutive frames of one log, byte for byte as in its segment (segment/format.ts), so they say where they belong
 *
 *     header, 32 + 20 × n bytes
 *      0  u32  magic        "TLJN"
 *      4  u32  version      1
 *      8  u32  run          as in the file's name
 *     12  u32  position     of this write in the file
 *     16  u64  number       begins at 1, and rises by one with each write that has chunks
 *     24  u32  n, then for each chunk:
 *               u32  group
 *               u32  length
 *               u32  chain        crc of its last frame, which stands for all its frames
 *               u64  lastOffset
 *      …  u32  crc          CRC-32 of all before
 *
 * The header says whose frames a damaged write had, so that the other logs lose nothing. That is why it is stored twice.
 *
 * A write without chunks ends a file that another file continues, and has the number in that file's name. It reveals a missing last file.
 */
export const JOURNAL_FOLDER = 'journal';
export const JOURNAL_MAGIC_BYTES = Buffer.from('TLJN', 'latin1');
const JOURNAL_MAGIC = readU32(JOURNAL_MAGIC_BYTES, 0);
const JOURNAL_VERSION = 1;
const CHUNKS_AT = 28;
const CHUNK_BYTES = 20;

/** Names one write of one journal. */
export interface JournalPoint {
  readonly run: number;
  readonly number: number;
}

export interface Chunk {
  readonly group: GroupId;
  readonly frames: Buffer;
  readonly chain: number;
  readonly lastOffset: Offset;
}

export interface JournalWrite extends JournalPoint {
  readonly position: number;
  readonly chunks: readonly Chunk[];
}

export const journalFileName = ({ run, number }: JournalPoint): string =>
  `${run}-${String(number).padStart(20, '0')}.journal`;

/** Returns the file's first write, or null if this is not the name of a journal file. */
export const parseJournalFileName = (name: string): JournalPoint | null => {
  const match = /^(\d+)-(\d{20})\.journal$/.exec(name);
  return match && { run: Number(match[1]), number: Number(match[2]) };
};

const headerBytes = (chunks: number): number => CHUNKS_AT + chunks * CHUNK_BYTES + 4;

/** Returns the buffers to write, and their length. The chunks are not copied. */
export const encodeWrite = ({ run, position, number, chunks }: JournalWrite): { buffers: Buffer[]; length: number } => {
  const header = Buffer.allocUnsafe(headerBytes(chunks.length));
  writeU32(header, 0, JOURNAL_MAGIC);
  writeU32(header, 4, JOURNAL_VERSION);
  writeU32(header, 8, run);
  writeU32(header, 12, position);
  writeU64(header, 16, number);
  writeU32(header, 24, chunks.length);
  const buffers: Buffer[] = [header];
  let length = 2 * header.length;
  let at = CHUNKS_AT;
  for (const { group, frames, chain, lastOffset } of chunks) {
    writeU32(header, at, group);
    writeU32(header, at + 4, frames.length);
    writeU32(header, at + 8, chain);
    writeU64(header, at + 12, lastOffset);
    at += CHUNK_BYTES;
    buffers.push(frames);
    length += frames.length;
  }
  writeU32(header, at, crc32(header.subarray(0, at)));
  buffers.push(header);
  return { buffers, length };
};

/** Returns the length that the header at `at` claims to have, or the least length if no header begins there. */
export const claimedHeaderBytes = (file: Buffer, at: number): number =>
  headerBytes(at + CHUNKS_AT <= file.length && readU32(file, at) === JOURNAL_MAGIC ? readU32(file, at + 24) : 0);

/**
 * Returns the write whose first or second header begins at `at`, or null if no intact header belongs there. The chunks are not checked.
 * @throws TidelineError `unsupported-version`
 */
export const decodeWrite = (
  file: Buffer,
  at: number,
  run: number,
): (JournalWrite & { readonly end: number }) | null => {
  const length = claimedHeaderBytes(file, at);
  const crcAt = at + length - 4;
  if (at + length > file.length || readU32(file, at + 8) !== run) return null;
  if (readU32(file, crcAt) !== crc32(file.subarray(at, crcAt))) return null;
  const version = readU32(file, at + 4);
  if (version !== JOURNAL_VERSION) throw otherVersion('the journal', version, JOURNAL_VERSION);
  const position = readU32(file, at + 12);
  const chunks: Chunk[] = [];
  let next = position + length;
  for (let entry = at + CHUNKS_AT; entry < crcAt; entry += CHUNK_BYTES) {
    chunks.push({
      group: asGroupId(readU32(file, entry)),
      frames: file.subarray(next, (next += readU32(file, entry + 4))),
      chain: readU32(file, entry + 8),
      lastOffset: asOffset(readU64(file, entry + 12)),
    });
  }
  if (at !== position && at !== next) return null;
  return { run, position, number: readU64(file, at + 16), chunks, end: next + length };
};
