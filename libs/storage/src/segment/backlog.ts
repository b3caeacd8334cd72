import type { ReadableFile } from '../disk/file-system.js';

const FIRST_BYTES = 4096;
const EMPTY: Buffer = Buffer.alloc(0);

/**
 * The last frames of a segment, which the journal has and the segment's file does not have yet. They are copied here, because a batch may be
 * a small part of a large buffer of the network. Bytes that were handed out never change.
 */
export class Backlog {
  /** The position in the file at which the backlog begins. */
  position = 0;
  length = 0;
  private memory = EMPTY;

  get bytes(): Buffer {
    return this.memory.subarray(0, this.length);
  }

  /** Adds frames of `length` bytes that belong at `position`, and returns their copy. */
  add(buffers: readonly Uint8Array[], position: number, length: number): Buffer {
    const start = this.length;
    if (start === 0) this.position = position;
    if (start + length > this.memory.length) {
      const larger = Buffer.allocUnsafe(Math.max(FIRST_BYTES, 2 * (start + length)));
      larger.set(this.bytes);
      this.memory = larger;
    }
    for (const buffer of buffers) {
      this.memory.set(buffer, this.length);
      this.length += buffer.length;
    }
    return this.memory.subarray(start, this.length);
  }

  /** Forgets the first `length` bytes, once the file has them. */
  drop(length: number): void {
    this.position += length;
    this.length -= length;
    this.memory = this.length === 0 ? EMPTY : this.memory.subarray(length);
  }

  /** Returns the file as it will be when it has the present backlog, so that readers need not wait for that. */
  over(file: ReadableFile): ReadableFile {
    if (this.length === 0) return file;
    const { position: start, bytes } = this;
    const storedLength = (length: number, position: number): number => Math.max(0, Math.min(length, start - position));
    const completed = (stored: Buffer, length: number, position: number): Buffer => {
      const from = position + stored.length - start;
      return from < 0 ? stored : Buffer.concat([stored, bytes.subarray(from, position + length - start)]);
    };
    return {
      sizeSync: () => start + bytes.length,
      readSync: (length, position) =>
        completed(file.readSync(storedLength(length, position), position), length, position),
      read: (length, position, done) =>
        file.read(storedLength(length, position), position, (error, stored) =>
          done(error, error ? stored : completed(stored, length, position)),
        ),
    };
  }
}
