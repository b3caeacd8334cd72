import { isTidelineError, readU32 } from '#kernel';
import { LargeFileWriter, type DiskCallback, type DiskFile, type FileSystem } from '#storage';
import { batchFirstOffset, batchHeaderIsValid, batchLastOffset, batchPayloadIsValid, continuedCrc } from '#wire';
import { overlapping } from './long-work.js';
import { damagedBackup, headerCrcOf, type BackupFile, type LogFile } from './manifest-v1.js';

const READ_BYTES = 4 * 1024 * 1024;

/** The folder of a backup. */
export interface BackupFolder {
  readonly fs: FileSystem;
  readonly root: string;
}

const diskCall = (start: (done: DiskCallback) => void): Promise<void> =>
  new Promise((resolve, reject) => {
    start((error) => (error === null ? resolve() : reject(error)));
  });

/** Writes a new file durably. Each piece is written while the next is being made. Resolves with the file's size and checksum. */
export const writePieces = async (
  fs: FileSystem,
  path: string,
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<Omit<BackupFile, 'path'>> => {
  const file = LargeFileWriter.createSync(fs, path);
  let checksum = 0;
  try {
    await overlapping(pieces, (piece) => {
      checksum = continuedCrc(piece, checksum);
      return piece.length === 0 ? Promise.resolve() : diskCall((done) => file.append(piece, done));
    });
    await diskCall((done) => file.sync(done));
    return { bytes: file.bytes, crc32: checksum };
  } finally {
    file.closeSync();
  }
};

const readInto = (file: DiskFile, memory: Buffer, position: number): Promise<Buffer> =>
  new Promise((resolve, reject) => {
    file.readInto(memory, position, (error, count) =>
      error === null ? resolve(memory.subarray(0, count)) : reject(error),
    );
  });

/**
 * Yields the pieces of a file. They share two buffers, so a piece is valid until the next but one is asked for. `wholeBytes` may cut a
 * piece short, and says how many bytes the piece should have had if it cannot use any.
 */
export async function* piecesOf(
  { fs, root }: BackupFolder,
  { path, bytes }: BackupFile,
  wholeBytes: (piece: Buffer) => number = (piece) => piece.length,
): AsyncGenerator<Buffer> {
  const file = fs.openSync(`${root}/${path}`, { readOnly: true });
  const buffers = [0, 1].map(() => Buffer.allocUnsafe(Math.min(READ_BYTES, bytes)));
  try {
    for (let position = 0, turn = 0; position < bytes; turn = 1 - turn) {
      let piece = await readInto(file, buffers[turn].subarray(0, bytes - position), position);
      const length = wholeBytes(piece);
      if (length > piece.length && position + length <= bytes)
        piece = await readInto(file, Buffer.allocUnsafe(length), position);
      if (length === 0 || piece.length < length) throw damagedBackup(`${root}/${path}`, 'is cut short');
      position += length;
      yield piece.subarray(0, length);
    }
  } finally {
    file.closeSync();
  }
}

/** Yields the items of a file, a few at a time. Each item begins with its own length, as batches and archived entries do. */
export async function* itemsOf(folder: BackupFolder, file: BackupFile): AsyncGenerator<Buffer[]> {
  let items: Buffer[] = [];
  const split = (piece: Buffer): number => {
    items = [];
    let at = 0;
    for (let end = 0; at + 4 <= piece.length; at = end) {
      end = at + readU32(piece, at);
      if (end === at || end > piece.length) break;
      items.push(piece.subarray(at, end));
    }
    return at > 0 || piece.length < 4 ? at : readU32(piece, 0);
  };
  for await (const piece of piecesOf(folder, file, split)) yield items.length > 0 ? items : [piece];
}

export const readWhole = ({ fs, root }: BackupFolder, { path, bytes }: BackupFile): Buffer => {
  const file = fs.openSync(`${root}/${path}`, { readOnly: true });
  try {
    return file.readSync(bytes, 0);
  } finally {
    file.closeSync();
  }
};

/** @throws TidelineError `storage-damaged` if the file is missing or has another size */
export const checkSize = ({ fs, root }: BackupFolder, { path, bytes }: BackupFile): void => {
  const whole = `${root}/${path}`;
  if (!fs.existsSync(whole)) throw damagedBackup(whole, 'is missing');
  const file = fs.openSync(whole, { readOnly: true });
  const size = file.sizeSync();
  file.closeSync();
  if (size !== bytes) throw damagedBackup(whole, `has ${size} bytes instead of ${bytes}`);
};

/**
 * Whether the file has exactly the batches that the manifest names, each with valid checksums of its own. Such a file is whole even if the
 * manifest has another checksum for it. Releases 0.3.0 to 0.5.0 noted a wrong one when they had to wait for a replica that lagged.
 */
const hasAllBatches = async (folder: BackupFolder, file: LogFile): Promise<boolean> => {
  let next: number = file.firstOffset;
  let lastHeaderCrc = 0;
  try {
    for await (const batches of itemsOf(folder, file)) {
      for (const batch of batches) {
        if (!batchHeaderIsValid(batch) || !batchPayloadIsValid(batch) || batchFirstOffset(batch) !== next) return false;
        next = batchLastOffset(batch) + 1;
        lastHeaderCrc = headerCrcOf(batch);
      }
    }
  } catch (error) {
    if (isTidelineError(error, 'storage-damaged')) return false;
    throw error;
  }
  return next === file.lastOffset + 1 && lastHeaderCrc === file.lastHeaderCrc;
};

/** Reads the whole file. @throws (rejects) TidelineError `storage-damaged` */
export const checkFile = async (
  folder: BackupFolder,
  file: BackupFile | LogFile,
  onRead: (bytes: number) => void = () => undefined,
): Promise<void> => {
  checkSize(folder, file);
  let checksum = 0;
  for await (const piece of piecesOf(folder, file)) {
    checksum = continuedCrc(piece, checksum);
    onRead(piece.length);
  }
  if (checksum === file.crc32 || ('lastHeaderCrc' in file && (await hasAllBatches(folder, file)))) return;
  throw damagedBackup(`${folder.root}/${file.path}`, 'fails its checksum');
};
