import { varintSize, writeVarint } from '#kernel';
import type { Block, BlockedValue } from './blocked-value.js';
import { ENTRY_ALIGNMENT, EntryFlag, StoredEntry } from './stored-entry.js';

const NO_BYTES = Buffer.alloc(0);

/** The part of Slot that a FrozenSlot uses. */
export interface CapturedSlot extends Pick<
  FrozenSlot,
  'number' | 'count' | 'liveBytes' | 'digestA' | 'digestB' | 'removedA' | 'removedB'
> {
  captureAll(): void;
  forget(frozen: FrozenSlot): void;
}

/** A chunk of a slot at one moment. The captured bytes do not change while a snapshot is being written. */
export interface CapturedChunk {
  /** The bytes of the region that the chunk is in. */
  readonly bytes: Buffer;
  /** Bounds of the chunk's entries in `bytes`. */
  readonly start: number;
  readonly end: number;
  /** Starts of the live entries; null if all entries were live. */
  readonly liveStarts: EntryStarts | null;
}

/** An entry whose value is in blocks, in its snapshot form: the bytes before the value, the blocks, and the bytes after it. */
export class CapturedBlockedEntry {
  private readonly before: Buffer;
  private readonly after: Buffer;
  /** The parts of the value. The value itself is not held, because that would keep its index in memory too. */
  private readonly head: Buffer;
  readonly blocks: readonly Block[];
  /** Bytes of the entry in the snapshot. */
  readonly length: number;
  /** Bytes of the entry in the arena. */
  readonly storedBytes: number;

  constructor({ chunk, start, keyEnd, valueEnd, unpaddedEnd, flags, end }: StoredEntry, value: BlockedValue) {
    const keyBytes = keyEnd - start;
    this.before = Buffer.allocUnsafe(keyBytes + varintSize(value.length));
    chunk.copy(this.before, 0, start, keyEnd);
    this.before[0] = flags & ~EntryFlag.InBlocks;
    writeVarint(this.before, keyBytes, value.length);
    const rest = chunk.subarray(valueEnd, unpaddedEnd);
    const unpadded = this.before.length + value.length + rest.length;
    this.after = Buffer.alloc(rest.length + (-unpadded & (ENTRY_ALIGNMENT - 1)));
    rest.copy(this.after);
    this.head = value.head;
    this.blocks = value.blocks;
    this.length = this.before.length + value.length + this.after.length;
    this.storedBytes = end - start;
  }

  *parts(): Generator<Buffer, void, undefined> {
    yield this.before;
    yield this.head;
    for (const { bytes } of this.blocks) yield bytes;
    yield this.after;
  }
}

/** The entries of a slot at one moment. */
export interface CapturedEntries {
  readonly chunks: readonly CapturedChunk[];
  /** Entries whose values are in blocks. The chunks do not list them as live. */
  readonly blocked: readonly CapturedBlockedEntry[];
}

/** A bit for each position of a chunk at which an entry may begin. */
export class EntryStarts {
  private readonly bits: Uint32Array;

  constructor(places: number) {
    this.bits = new Uint32Array((places + 31) >>> 5);
  }

  add(place: number): void {
    this.bits[place >>> 5] |= 1 << (place & 31);
  }

  delete(place: number): void {
    this.bits[place >>> 5] &= ~(1 << (place & 31));
  }

  has(place: number): boolean {
    return (this.bits[place >>> 5] & (1 << (place & 31))) !== 0;
  }
}

/** Neighbouring entries of one chunk. Reused like a cursor. */
export class EntryRun {
  /** The bytes of the region that the entries are in. */
  bytes: Buffer = NO_BYTES;
  start = 0;
  end = 0;

  get length(): number {
    return this.end - this.start;
  }
}

const NO_ENTRIES: CapturedEntries = { chunks: [], blocked: [] };

/**
 * A slot as it was when it was frozen. It yields the live entries in memory order, so that memory is read sequentially and a chunk without
 * dead entries is copied whole.
 */
export class FrozenSlot {
  readonly number: number;
  readonly count: number;
  readonly liveBytes: number;
  readonly digestA: number;
  readonly digestB: number;
  readonly removedA: number;
  readonly removedB: number;
  private readonly entry = new StoredEntry();
  private captured: CapturedEntries | null = null;
  /** The position at which `next` continues: a chunk, and a number of bytes from its start. */
  private chunk = 0;
  private chunkPosition = 0;
  private released = false;

  constructor(private readonly slot: CapturedSlot) {
    this.number = slot.number;
    this.count = slot.count;
    this.liveBytes = slot.liveBytes;
    this.digestA = slot.digestA;
    this.digestB = slot.digestB;
    this.removedA = slot.removedA;
    this.removedB = slot.removedB;
  }

  take(captured: CapturedEntries): void {
    this.captured = captured;
  }

  private get entries(): CapturedEntries {
    if (this.captured === null) this.slot.captureAll();
    return this.captured!;
  }

  /** Entries whose values are in blocks. `next` does not yield them. */
  get blocked(): readonly CapturedBlockedEntry[] {
    return this.entries.blocked;
  }

  /** Moves `run` to the next run of live entries, at most one chunk long. Returns false at the end. */
  next(run: EntryRun): boolean {
    const { chunks } = this.entries;
    for (; this.chunk < chunks.length; this.chunk++, this.chunkPosition = 0) {
      const chunk = chunks[this.chunk];
      const from = chunk.start + this.chunkPosition;
      const start = chunk.liveStarts === null ? from : this.skip(chunk, from, chunk.liveStarts, false);
      if (start === chunk.end) continue;
      const end = chunk.liveStarts === null ? chunk.end : this.skip(chunk, start, chunk.liveStarts, true);
      this.chunkPosition = end - chunk.start;
      run.bytes = chunk.bytes;
      run.start = start;
      run.end = end;
      return true;
    }
    return false;
  }

  /** Skips live entries if `alive`, or else dead ones, starting at `from`. Returns the position after them. */
  private skip({ bytes, start, end }: CapturedChunk, from: number, liveStarts: EntryStarts, alive: boolean): number {
    let at = from;
    while (at < end && liveStarts.has((at - start) / ENTRY_ALIGNMENT) === alive) at = this.entry.read(bytes, at).end;
    return at;
  }

  /** Releases the captured chunks, after the snapshot is written or abandoned. */
  release(): void {
    if (this.released) return;
    this.released = true;
    this.slot.forget(this);
    this.captured = NO_ENTRIES;
  }
}
