/*
 * A cache file is a list of frames (frozen-state.ts):
 *
 *     file     frame … · u32 0xffffffff · u32 CRC-32
 *     frame    u32 length · u32 CRC-32 · bytes
 *
 * Each CRC-32 continues the one before. The files are not synced, so after a power failure one may have blocks of an earlier file, whose
 * frames would pass a checksum of their own.
 */
import { ByteWriter, TidelineError } from '#kernel';
import { continuedCrc } from '#wire';

/** The bytes that are made or parsed in one turn of the event loop. */
export const CACHE_BLOCK_BYTES = 256 * 1024;
const FRAME_HEAD_BYTES = 8;
const END = 0xffff_ffff;
const FIRST_CHECKSUM = 1;

const damaged = (why: string): TidelineError => new TidelineError('storage-damaged', why);

/** Yields the bytes of a file in blocks. The next block reuses the memory of the previous one. */
export function* blocksOfFrames(...lists: readonly Iterable<Buffer>[]): Generator<Buffer, void, undefined> {
  const out = new ByteWriter();
  let checksum = FIRST_CHECKSUM;
  for (const frames of lists)
    for (const frame of frames) {
      checksum = continuedCrc(frame, checksum);
      out.u32(frame.length).u32(checksum).bytes(frame);
      if (out.position < CACHE_BLOCK_BYTES) continue;
      yield out.finish();
      out.position = 0;
    }
  yield out.u32(END).u32(checksum).finish();
}

/** Finds the frames in the bytes of a file. */
export class FrameReader {
  isEnded = false;
  private checksum = FIRST_CHECKSUM;
  /** The bytes after the last whole frame, and how many of them the next frame needs. */
  private rest: Buffer[] = [];
  private missingBytes = 0;

  /** Yields the frames that end in these bytes, which must not change afterwards. @throws TidelineError `storage-damaged` */
  *framesIn(block: Buffer): Generator<Buffer, void, undefined> {
    this.rest.push(block);
    if ((this.missingBytes -= block.length) > 0) return;
    const bytes = this.rest.length === 1 ? block : Buffer.concat(this.rest);
    for (let at = 0; !this.isEnded;) {
      const length = at + FRAME_HEAD_BYTES > bytes.length ? 0 : bytes.readUInt32LE(at);
      const end = at + FRAME_HEAD_BYTES + (length === END ? 0 : length);
      if (end > bytes.length) {
        [this.rest, this.missingBytes] = [[bytes.subarray(at)], end - bytes.length];
        return;
      }
      const frame = bytes.subarray(at + FRAME_HEAD_BYTES, end);
      this.checksum = continuedCrc(frame, this.checksum);
      if (this.checksum !== bytes.readUInt32LE(at + 4)) throw damaged('a checksum is wrong');
      this.isEnded = length === END;
      if (!this.isEnded) yield frame;
      at = end;
    }
  }
}
