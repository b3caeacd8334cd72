import { crc32 } from 'node:zlib';

/**
 * Continues a CRC-32 with the next piece of the data. Use it wherever a piece may be empty: for some empty buffers, such as
 * `Buffer.alloc(0).subarray()`, the `crc32` of Node 20 and 22 returns 0 and so forgets all earlier pieces.
 */
export const continuedCrc = (piece: Uint8Array, soFar: number): number =>
  piece.length === 0 ? soFar : crc32(piece, soFar);
