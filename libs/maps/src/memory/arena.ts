import { SLOTS, assert, wordsOf } from '#kernel';

/**
 * The memory of a view's entries and indexes: a few large regions outside the V8 heap, which are cut into reusable chunks. A lookup touches
 * only its region's objects, and those are few enough to stay in the processor's cache. A view of steady size allocates no new memory,
 * which would make V8 collect its whole heap from time to time. An entry is located through a table of chunks: direct addresses would make
 * gets 5 % faster, but limit a partition to 16 GB.
 */
const REGION_BYTES_MIN = 4 * 1024;
const REGION_BYTES_MAX = 4 * 1024 * 1024;
/** A chunk larger than this gets a region of its own. */
const SHARED_CHUNK_BYTES_MAX = REGION_BYTES_MAX / 2;
/** Chunks begin at multiples of this in their region. It is the size of a cache line. */
const CHUNK_ALIGNMENT = 64;
/** The arena is not compacted while its idle bytes are below this number, or below this share of the bytes in chunks. */
const IDLE_BYTES_ALLOWED = 2 * REGION_BYTES_MAX;
const IDLE_SHARE_ALLOWED = 1 / 4;

const NO_BYTES = Buffer.alloc(0);
const NO_WORDS = wordsOf(NO_BYTES);
const NO_NUMBERS = new Uint32Array(0);

/** A part of a region. */
export class ArenaChunk {
  /** Bytes filled with entries, from the start of the chunk. */
  used = 0;
  /** Used bytes whose entries are no longer in the index. */
  dead = 0;

  constructor(
    /** Number of the region in its arena. */
    readonly region: number,
    /** The bytes of the whole region; `words` and `numbers` are views of the same memory. */
    readonly bytes: Buffer,
    readonly words: DataView,
    readonly numbers: Uint32Array,
    /** The chunk's start in the region; a multiple of CHUNK_ALIGNMENT. */
    readonly start: number,
    readonly length: number,
  ) {}
}

/** Stands for a chunk that was freed. */
export const NO_CHUNK = new ArenaChunk(0, NO_BYTES, NO_WORDS, NO_NUMBERS, 0, 0);

/** A part of a region that belongs to no chunk. */
interface Gap {
  start: number;
  end: number;
}

/** The division of a region into chunks and gaps; the arena has its bytes. */
class Region {
  /** Gaps in ascending order. Two gaps never touch. */
  readonly gaps: Gap[];
  /** Length of the largest gap. */
  largest: number;
  /** Number of bytes in chunks. */
  cutBytes = 0;
  /** End of the part that was ever allocated. The rest of the region takes no physical memory. */
  top = 0;

  constructor(
    readonly length: number,
    /** The region is one chunk, and is dropped with it. */
    readonly isOwn: boolean,
  ) {
    this.gaps = [{ start: 0, end: length }];
    this.largest = length;
  }

  get isEmpty(): boolean {
    return this.cutBytes === 0;
  }

  /** Cuts a chunk of this length out of the first gap that has room for it, and returns where it begins. */
  cut(length: number): number {
    const at = this.gaps.findIndex(({ start, end }) => end - start >= length);
    const gap = this.gaps[at];
    const { start } = gap;
    gap.start += length;
    if (gap.start === gap.end) this.gaps.splice(at, 1);
    this.top = Math.max(this.top, start + length);
    this.cutBytes += length;
    this.measure();
    return start;
  }

  /** Turns a chunk back into a gap, and merges it with adjacent gaps. */
  join(start: number, end: number): void {
    const { gaps } = this;
    this.cutBytes -= end - start;
    assert(this.cutBytes >= 0, 'a chunk is freed twice');
    let at = 0;
    while (at < gaps.length && gaps[at].start < start) at++;
    const before = gaps[at - 1];
    const after = gaps[at];
    const touchesBefore = before !== undefined && before.end === start;
    const touchesAfter = after !== undefined && after.start === end;
    if (touchesBefore) {
      before.end = touchesAfter ? after.end : end;
      if (touchesAfter) gaps.splice(at, 1);
    } else if (touchesAfter) after.start = start;
    else gaps.splice(at, 0, { start, end });
    this.measure();
  }

  private measure(): void {
    this.largest = this.gaps.reduce((largest, { start, end }) => Math.max(largest, end - start), 0);
  }
}

/** The memory of a view's entries, or of their indexes. */
export class Arena {
  /** The bytes of each region, by its number; `words` and `numbers` are views of the same memory. */
  readonly bytes: Buffer[] = [];
  readonly words: DataView[] = [];
  private readonly numbers: Uint32Array[] = [];
  /** The addresses of all slots' chunks. For chunk c of slot s, index 2 · (c · SLOTS + s) has the region, and the next its start. */
  places = NO_NUMBERS;
  private readonly regions: (Region | null)[] = [];
  private readonly freeNumbers: number[] = [];
  /** Length of all regions together. */
  private regionBytes = 0;
  /** Sum of the regions' `top`. */
  private touchedBytes = 0;
  /** Length of all chunks together. */
  private chunkBytes = 0;
  private emptyRegions = 0;
  /** Number of bytes freed since the arena was made. */
  private freedBytes = 0;
  /** Value that `freedBytes` must reach before compaction is tried again. */
  private sparseAfter = 0;
  /** Number of the region that is being emptied, in which nothing is allocated; −1: none. */
  private emptying = -1;

  /** Bytes that were allocated once and now belong to no chunk. */
  get idleBytes(): number {
    return this.touchedBytes - this.chunkBytes;
  }

  /** Returns an uninitialized chunk of at least this length. */
  allocate(length: number): ArenaChunk {
    const bytes = aligned(length);
    if (bytes > SHARED_CHUNK_BYTES_MAX) return this.allocateOwn(length);
    const number = this.regions.findIndex(
      (region, n) => region !== null && region.largest >= bytes && n !== this.emptying,
    );
    return this.cut(number < 0 ? this.addRegion(this.nextRegionBytes(bytes), false) : number, bytes);
  }

  /** Returns a chunk of exactly this length in a region of its own: nothing else is ever written to its bytes. */
  allocateOwn(length: number): ArenaChunk {
    return this.cut(this.addRegion(length, true), length);
  }

  /** Allocates in a non-empty region other than `besides`. Returns null if no gap is large enough. */
  allocateElsewhere(length: number, besides: number): ArenaChunk | null {
    const bytes = aligned(length);
    const number = this.regions.findIndex(
      (region, other) => other !== besides && region !== null && region.largest >= bytes && !region.isEmpty,
    );
    return number < 0 ? null : this.cut(number, bytes);
  }

  /** Frees the chunk, whose bytes may be overwritten from now on, unless it had a region of its own. */
  free({ region: number, start, length }: ArenaChunk): void {
    const region = this.regions[number];
    assert(region !== null && region !== undefined, 'a chunk of no region is freed');
    this.chunkBytes -= length;
    this.freedBytes += length;
    region.join(start, start + length);
    if (!region.isEmpty) return;
    if (number === this.emptying) this.emptying = -1;
    // One empty region is kept, so that a view that grows and shrinks by a chunk does not ask for a region every time.
    if (region.isOwn || this.emptyRegions > 0) this.dropRegion(number);
    else this.emptyRegions++;
  }

  /** Records the address of the slot's chunk `number` in `places`. */
  place(slot: number, number: number, { region, start }: ArenaChunk): void {
    const at = 2 * (number * SLOTS + slot);
    if (at >= this.places.length) {
      const grown = new Uint32Array(Math.max(2 * this.places.length, 2 * SLOTS * (number + 1)));
      grown.set(this.places);
      this.places = grown;
    }
    this.places[at] = region;
    this.places[at + 1] = start;
  }

  /**
   * Frees memory when much is idle, by emptying the sparsest shared region step by step. `move` moves some chunks out of the region and
   * returns their bytes, or 0 or less if it cannot. Returns the bytes moved, or 0 if there is nothing to gain.
   */
  compact(move: (region: number) => number): number {
    if (this.emptying < 0) {
      if (this.freedBytes < this.sparseAfter) return 0;
      const { idleBytes } = this;
      if (idleBytes < IDLE_BYTES_ALLOWED || idleBytes < this.chunkBytes * IDLE_SHARE_ALLOWED) return 0;
      this.emptying = this.sparsest();
    }
    const moved = this.emptying < 0 ? 0 : move(this.emptying);
    if (moved > 0) return moved;
    // The region may have chunks that only wait to be freed, and so cannot be moved.
    this.emptying = -1;
    this.sparseAfter = this.freedBytes + REGION_BYTES_MAX;
    return 0;
  }

  private sparsest(): number {
    let sparsest = -1;
    let least = Infinity;
    for (const [number, region] of this.regions.entries()) {
      if (region === null || region.isOwn || region.isEmpty || region.cutBytes >= least) continue;
      sparsest = number;
      least = region.cutBytes;
    }
    return sparsest;
  }

  private cut(number: number, bytes: number): ArenaChunk {
    const region = this.regions[number]!;
    if (region.isEmpty && !region.isOwn) this.emptyRegions--;
    const { top } = region;
    const start = region.cut(bytes);
    this.touchedBytes += region.top - top;
    this.chunkBytes += bytes;
    return new ArenaChunk(number, this.bytes[number], this.words[number], this.numbers[number], start, bytes);
  }

  /** Regions grow with the arena, so that a small view takes little and a large one few regions. */
  private nextRegionBytes(least: number): number {
    let bytes = REGION_BYTES_MIN;
    while (bytes < REGION_BYTES_MAX && (bytes < least || bytes < this.regionBytes)) bytes *= 2;
    return bytes;
  }

  private addRegion(length: number, isOwn: boolean): number {
    const number = this.freeNumbers.pop() ?? this.regions.length;
    const bytes = Buffer.allocUnsafeSlow(length);
    const numbers = new Uint32Array(bytes.buffer, bytes.byteOffset, length >>> 2);
    this.setRegion(number, new Region(length, isOwn), bytes, wordsOf(bytes), numbers);
    this.regionBytes += length;
    if (!isOwn) this.emptyRegions++;
    return number;
  }

  /** Readers that still hold bytes of the region keep them. */
  private dropRegion(number: number): void {
    const { length, top } = this.regions[number]!;
    this.regionBytes -= length;
    this.touchedBytes -= top;
    this.setRegion(number, null, NO_BYTES, NO_WORDS, NO_NUMBERS);
    this.freeNumbers.push(number);
  }

  private setRegion(number: number, region: Region | null, bytes: Buffer, words: DataView, numbers: Uint32Array): void {
    this.regions[number] = region;
    this.bytes[number] = bytes;
    this.words[number] = words;
    this.numbers[number] = numbers;
  }
}

const aligned = (bytes: number): number => Math.ceil(bytes / CHUNK_ALIGNMENT) * CHUNK_ALIGNMENT;
