import { randomUUID } from 'node:crypto';
import { open, rm, type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { UsageError } from '../exit-code.js';

const PIECE_BYTES = 64 * 1024;
const GZIP = '1f8b';
/** The first bytes, in hexadecimal, of packed files that `import` does not unpack. */
const UNREADABLE: readonly (readonly [string, string])[] = [
  ['504b0304', 'it is an Excel workbook or a ZIP archive; save the sheet as CSV, or unpack it'],
  ['d0cf11e0', 'it is an Excel workbook; save the sheet as CSV'],
  ['28b52ffd', 'it is compressed with zstd: zstd -dc FILE | tideline import -'],
  ['fd377a58', 'it is compressed with xz: xz -dc FILE | tideline import -'],
  ['425a68', 'it is compressed with bzip2: bzip2 -dc FILE | tideline import -'],
];

/** The bytes of a file, of a pipe or (`-`) of standard input, unpacked if they are gzip. They can be read more than once. */
export class ImportSource {
  private constructor(
    /** The name of the file in messages. */
    readonly name: string,
    private readonly handle: FileHandle,
    /** The length of the file at the start. Bytes that are appended later are not read. */
    private readonly bytesMax: number,
  ) {}

  /** @throws (rejects) UsageError when there is no such file */
  static async open(file: string): Promise<ImportSource> {
    if (file === '-') return ImportSource.copyOf('standard input', process.stdin);
    const handle = await open(file).catch((error: NodeJS.ErrnoException) => {
      throw new UsageError(error.code === 'ENOENT' ? `${file}: no such file` : error.message);
    });
    const stats = await handle.stat();
    if (stats.isFile()) return new ImportSource(file, handle, stats.size);
    if (!stats.isDirectory()) return ImportSource.copyOf(file, handle.createReadStream());
    await handle.close();
    throw new UsageError(`${file}: it is a directory`);
  }

  /** A pipe can be read only once, so it is copied to an unlinked temporary file, which disappears with this process. */
  private static async copyOf(name: string, stream: NodeJS.ReadableStream): Promise<ImportSource> {
    const path = join(tmpdir(), `tideline-import-${randomUUID()}`);
    const refuse = (cause: Error): never => {
      const remedy = 'Set TMPDIR (TEMP on Windows) to a writable folder with room for it, or import a file';
      throw new Error(`${name} cannot be copied to a temporary file: ${cause.message}. ${remedy}`, { cause });
    };
    const copy = await open(path, 'wx+', 0o600).catch(refuse);
    await rm(path);
    for await (const piece of stream) await copy.writeFile(piece as Buffer).catch(refuse);
    return new ImportSource(name, copy, (await copy.stat()).size);
  }

  /** Reads the file from its beginning. @throws UsageError for a file that cannot be unpacked */
  async *bytes(): AsyncGenerator<Buffer, void, undefined> {
    if (this.bytesMax === 0) return;
    const { bytesRead, buffer } = await this.handle.read(Buffer.alloc(4), 0, 4, 0);
    const start = buffer.toString('hex', 0, bytesRead);
    for (const [magic, problem] of UNREADABLE) if (start.startsWith(magic)) throw new UsageError(problem);
    if (!start.startsWith(GZIP)) {
      yield* this.pieces();
      return;
    }
    try {
      yield* pipeline(this.pieces(), createGunzip(), () => undefined) as AsyncIterable<Buffer>;
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      if (code === 'Z_BUF_ERROR') throw new UsageError('the gzip file is cut off');
      if (code?.startsWith('Z_')) throw new UsageError(`the gzip file is damaged: ${message}`);
      throw error;
    }
  }

  /** Reads by position. A read stream would close the file when its reader stops early. */
  private async *pieces(): AsyncGenerator<Buffer, void, undefined> {
    for (let at = 0; at < this.bytesMax;) {
      const length = Math.min(PIECE_BYTES, this.bytesMax - at);
      const { bytesRead, buffer } = await this.handle.read(Buffer.allocUnsafe(length), 0, length, at);
      if (bytesRead === 0) return;
      at += bytesRead;
      yield buffer.subarray(0, bytesRead);
    }
  }

  close(): Promise<void> {
    return this.handle.close();
  }
}
