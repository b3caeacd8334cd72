import { randomChance, type Rng } from '#kernel';

export const PAGE = 4096;
export const ZERO_PAGE = Buffer.alloc(PAGE);

export interface Write {
  readonly pieces: readonly Uint8Array[];
  readonly position: number;
}

/** A file of a SimulatedDisk: its bytes as programs see them, and as a crash would leave them. */
export class Inode {
  /** The pages that would be there after a crash. */
  readonly durable = new Map<number, Buffer>();
  durableSize = 0;
  /** Pages changed since; absent means the durable one. */
  readonly dirty = new Map<number, Buffer>();
  size = 0;
  /** Durable pages as they were before their last change. */
  readonly former = new Map<number, Buffer>();
  readonly inFlight = new Set<Write>();

  page(number: number): Buffer {
    return this.dirty.get(number) ?? this.durable.get(number) ?? ZERO_PAGE;
  }

  private writable(number: number): Buffer {
    let page = this.dirty.get(number);
    if (!page || page === ZERO_PAGE) {
      page = Buffer.from(this.page(number));
      this.dirty.set(number, page);
    }
    return page;
  }

  write({ pieces, position }: Write): void {
    let at = position;
    for (const piece of pieces) {
      for (let done = 0; done < piece.length;) {
        const number = Math.floor(at / PAGE);
        const within = at % PAGE;
        const count = Math.min(PAGE - within, piece.length - done);
        const bytes = piece.subarray(done, done + count);
        // Most pages are the zeros with which a log prepares its segments.
        if (count === PAGE && ZERO_PAGE.equals(bytes)) this.dirty.set(number, ZERO_PAGE);
        else this.writable(number).set(bytes, within);
        done += count;
        at += count;
      }
    }
    this.size = Math.max(this.size, at);
  }

  truncate(length: number): void {
    if (length < this.size) {
      const last = Math.floor((this.size - 1) / PAGE);
      for (let number = Math.floor(length / PAGE); number <= last; number++) {
        if (this.dirty.has(number) || this.durable.has(number)) {
          this.writable(number).fill(0, Math.max(0, length - number * PAGE));
        }
      }
    }
    this.size = length;
  }

  read(length: number, position: number): Buffer {
    const end = Math.min(position + length, this.size);
    const bytes = Buffer.alloc(Math.max(0, end - position));
    for (let at = position; at < end;) {
      const within = at % PAGE;
      const count = Math.min(PAGE - within, end - at);
      this.page(Math.floor(at / PAGE)).copy(bytes, at - position, within, within + count);
      at += count;
    }
    return bytes;
  }

  private harden(number: number): void {
    const page = this.dirty.get(number);
    if (!page) return;
    const before = this.durable.get(number);
    if (before) this.former.set(number, before);
    this.durable.set(number, page);
    this.dirty.delete(number);
  }

  sync(): void {
    for (const number of this.dirty.keys()) this.harden(number);
    this.durableSize = this.size;
  }

  /** Makes these bytes durable, and the size needed to read them, as O_DSYNC promises. */
  syncRange(from: number, to: number): void {
    for (let number = Math.floor(from / PAGE); number * PAGE < to; number++) this.harden(number);
    this.durableSize = Math.max(this.durableSize, Math.min(this.size, to));
  }

  /** Copies the durable image. */
  copy(): Inode {
    const copy = new Inode();
    for (const [number, page] of this.durable) copy.durable.set(number, Buffer.from(page));
    copy.size = copy.durableSize = this.durableSize;
    return copy;
  }

  /** Turns the file into what a power failure would leave of it. */
  crash(rng: Rng, tearBytes: number): void {
    for (const write of this.inFlight) this.write(write);
    this.inFlight.clear();
    for (const [number, page] of this.dirty) {
      const merged = Buffer.from(this.durable.get(number) ?? ZERO_PAGE);
      for (let at = 0; at < PAGE; at += tearBytes) {
        if (randomChance(rng, 0.5)) page.copy(merged, at, at, at + tearBytes);
      }
      this.durable.set(number, merged);
    }
    this.dirty.clear();
    this.size = this.size === this.durableSize || randomChance(rng, 0.5) ? this.size : this.durableSize;
    this.durableSize = this.size;
    this.former.clear();
    // Bytes beyond the end read as zeros when the file grows again.
    for (const [number, page] of this.durable) {
      if (number * PAGE >= this.size) this.durable.delete(number);
      else if ((number + 1) * PAGE > this.size) page.fill(0, this.size - number * PAGE);
    }
  }
}
