const LENGTH_BYTES = 4;

/** Splits a byte stream into frames, each after its int32 length. It allocates only for bytes received, not for a declared length. */
export class FrameReader {
  private chunks: Buffer[] = [];
  /** Bytes received that are in no frame yet. */
  pendingBytes = 0;

  push(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.pendingBytes += chunk.length;
  }

  /** The length that the next frame declares; null: it has not come yet. */
  get nextLength(): number | null {
    if (this.pendingBytes < LENGTH_BYTES) return null;
    if (this.chunks[0].length < LENGTH_BYTES) this.join();
    return this.chunks[0].readInt32BE();
  }

  /** The next whole frame without its length; null: it has not come yet. @throws RangeError for a length beyond `bytesMax` */
  next(bytesMax: number): Buffer | null {
    const length = this.nextLength;
    if (length === null) return null;
    if (length < 0 || length > bytesMax) throw new RangeError(`a frame of ${length} bytes; at most ${bytesMax}`);
    const end = LENGTH_BYTES + length;
    return this.pendingBytes < end ? null : this.take(end).subarray(LENGTH_BYTES);
  }

  /** Removes the next bytes, which must be pending. */
  take(count: number): Buffer {
    if ((this.chunks.at(0)?.length ?? -1) < count) this.join();
    const [bytes] = this.chunks;
    if (bytes.length === count) this.chunks.shift();
    else this.chunks[0] = bytes.subarray(count);
    this.pendingBytes -= count;
    return bytes.subarray(0, count);
  }

  private join(): void {
    this.chunks = [Buffer.concat(this.chunks)];
  }
}

/** Returns the bytes prefixed with their length. */
export const frameOf = (bytes: Uint8Array): Buffer => {
  const frame = Buffer.allocUnsafe(LENGTH_BYTES + bytes.length);
  frame.writeInt32BE(bytes.length);
  frame.set(bytes, LENGTH_BYTES);
  return frame;
};
