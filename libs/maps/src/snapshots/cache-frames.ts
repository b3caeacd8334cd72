/*
 * A cache file is a list of frames (frozen-state.ts):
 *
 *     file     frame … · u32 0xffffffff · u32 CRC-32
 *     frame    u32 length · u32 CRC-32 · bytes
 *
 * Each CRC-32 continues the one before. The files of a stop are not synced, so after a power failure one may have blocks of an earlier file,
 * whose frames would pass a checksum of their own.
 */
import { ByteWriter, TidelineError } from '#kernel';
import { continuedCrc } from '#wire';

/** The bytes that are made or parsed in one turn of the event loop. */
export const CACHE_BLOCK_BYTES = 512 * 1024;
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

/** Finds the frames in the bytes of a file. It reuses one buffer, since each new one outside the heap brings a full collection nearer. */
export class FrameReader {
  isEnded = false;
  private checksum = FIRST_CHECKSUM;
  /** The bytes that have been added. Those before `start` have been given out as frames. */
  private readonly bytes = new ByteWriter();
  private start = 0;

  /** Copies the next bytes of the file. The frames that were given out before are no longer valid then. */
  add(block: Uint8Array): void {
    const { bytes, start } = this;
    if (start > 0) bytes.buffer.copyWithin(0, start, bytes.position);
    bytes.position -= start;
    this.start = 0;
    bytes.bytes(block);
  }

  /** Returns the next frame, or null if it needs more bytes or the file has ended. @throws TidelineError `storage-damaged` */
  next(): Buffer | null {
    const { buffer, position } = this.bytes;
    const { start } = this;
    if (this.isEnded || start + FRAME_HEAD_BYTES > position) return null;
    const length = buffer.readUInt32LE(start);
    const end = start + FRAME_HEAD_BYTES + (length === END ? 0 : length);
    if (end > position) return null;
    const frame = buffer.subarray(start + FRAME_HEAD_BYTES, end);
    this.checksum = continuedCrc(frame, this.checksum);
    if (this.checksum !== buffer.readUInt32LE(start + 4)) throw damaged('a checksum is wrong');
    this.isEnded = length === END;
    this.start = end;
    return this.isEnded ? null : frame;
  }
}
