import { isTidelineError } from '#kernel';
import { malformed } from '../message-bytes.js';
import { unpacksTooLarge } from './unpacked-bytes.js';

/*
 * The head of a Zstandard frame (RFC 8878, 3.1.1):
 *
 *     u32 magic · u8 flags · u8 window, unless the frame is a single segment · …      window = 2 ^ (10 + upper five bits) and some eighths
 */
const MAGIC = 0xfd2f_b528;
const FLAGS_AT = 4;
const SINGLE_SEGMENT = 0x20;
const WINDOW_AT = 5;
/** The windows that are tried before the declared one, as powers of two. A window below 128 KiB would limit the size of blocks. */
const WINDOW_POWERS = [17, 20, 24];

/** Returns a copy whose first frame declares this window, or null if it declares none that is larger. */
const withWindow = (packed: Buffer, power: number): Buffer | null => {
  const window = (power - 10) << 3;
  if (packed.length <= WINDOW_AT || packed.readUInt32LE() !== MAGIC) return null;
  if ((packed[FLAGS_AT] & SINGLE_SEGMENT) !== 0 || packed[WINDOW_AT] <= window) return null;
  return Buffer.from(packed).fill(window, WINDOW_AT, WINDOW_AT + 1);
};

/**
 * Loads a decompressor in JavaScript. It allocates a frame's window and moves it for each block, and Java declares up to 128 MiB for any
 * batch. Smaller windows are tried first: a window that holds the whole output gives the same bytes.
 */
export const loadPlainZstd = async (): Promise<(packed: Buffer, bytesMax: number) => Buffer> => {
  const { Decompress } = await import('fzstd');
  const unpack = (packed: Buffer, bytesMax: number): Buffer => {
    const parts: Uint8Array[] = [];
    let length = 0;
    const stream = new Decompress((part) => {
      length += part.length;
      if (length > bytesMax) throw unpacksTooLarge(bytesMax);
      parts.push(part);
    });
    try {
      stream.push(packed, true);
    } catch (error) {
      if (length > bytesMax) throw error;
      throw malformed(`compressed records: ${(error as Error).message}`);
    }
    return Buffer.concat(parts);
  };
  return (packed, bytesMax) => {
    for (const power of WINDOW_POWERS) {
      const narrowed = withWindow(packed, power);
      if (narrowed === null) break;
      try {
        return unpack(narrowed, Math.min(2 ** power, bytesMax));
      } catch (error) {
        if (2 ** power >= bytesMax || !isTidelineError(error, 'record-too-large')) throw error;
      }
    }
    return unpack(packed, bytesMax);
  };
};
