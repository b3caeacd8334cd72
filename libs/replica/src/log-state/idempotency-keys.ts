import { readU32, readU64, writeU32, writeU64, type ByteReader } from '#kernel';
import {
  batchFirstOffset,
  batchIdentity,
  batchLogTime,
  batchPayloadCrc,
  batchRecordCount,
  batchSessionHigh,
  batchSessionLow,
} from '#wire';

const ENTRY_BYTES = 40;
/** Keys in a block; a power of two. */
const BLOCK_KEYS_MIN = 64;
const BLOCK_KEYS_MAX = 262_144;

/** The place of a batch, with which a retry is answered. */
export interface BatchFacts {
  readonly firstOffset: number;
  readonly recordCount: number;
  readonly logTime: number;
  /** Tells a retry from another batch. */
  readonly payloadCrc: number;
}

export const batchFacts = (header: Uint8Array): BatchFacts => ({
  firstOffset: batchFirstOffset(header),
  recordCount: batchRecordCount(header),
  logTime: batchLogTime(header),
  payloadCrc: batchIdentity(header),
});

/**
 * Idempotency keys in log order, and so in order of log time: new keys are added at one end and expire at the other. There may be a
 * million, so they are stored as bytes in blocks. Each block has its own hash table, so no key is ever moved or rehashed.
 *
 * A key, in memory and serialised (little endian):
 *
 *     u64 low half · u64 high half · u64 first offset · u64 log time · u32 records · u32 payload CRC
 */
export class IdempotencyKeys {
  /** Oldest first. */
  private readonly blocks: Block[] = [];
  private count = 0;

  get size(): number {
    return this.count;
  }

  /** Log time of the oldest key; Infinity when there is none. */
  get oldestLogTime(): number {
    return this.count === 0 ? Number.POSITIVE_INFINITY : this.blocks[0].logTimeAt(this.blocks[0].first);
  }

  /** The newest batch with the key that this header has. */
  find(header: Uint8Array): BatchFacts | null {
    const low = batchSessionLow(header);
    const high = batchSessionHigh(header);
    for (let i = this.blocks.length; i-- > 0;) {
      const found = this.blocks[i].find(low, high);
      if (found !== null) return found;
    }
    return null;
  }

  /** Adds the key of the log's next batch. */
  add(header: Uint8Array): void {
    const block = this.blockWithRoom();
    const at = block.end * ENTRY_BYTES;
    const { entries } = block;
    writeU64(entries, at, batchSessionLow(header));
    writeU64(entries, at + 8, batchSessionHigh(header));
    writeU64(entries, at + 16, batchFirstOffset(header));
    writeU64(entries, at + 24, batchLogTime(header));
    writeU32(entries, at + 32, batchRecordCount(header));
    writeU32(entries, at + 36, batchPayloadCrc(header));
    block.added();
    this.count++;
  }

  /** Drops the keys with this log time or an earlier one. */
  expireUpTo(logTime: number): void {
    const { blocks } = this;
    while (this.oldestLogTime <= logTime) {
      const [oldest] = blocks;
      if (oldest.logTimeAt(oldest.end - 1) <= logTime) {
        this.count -= oldest.size;
        blocks.shift();
      } else {
        this.count--;
        oldest.first++;
      }
    }
  }

  /** See `SessionTable.retime`. */
  retime(timeOf: (time: number) => number): void {
    for (const block of this.blocks)
      for (let entry = block.first; entry < block.end; entry++)
        writeU64(block.entries, entry * ENTRY_BYTES + 24, timeOf(block.logTimeAt(entry)));
  }

  /** Serialises the keys without copying them: the pieces are views of the blocks. */
  encode(): readonly Uint8Array[] {
    const count = Buffer.alloc(4);
    writeU32(count, 0, this.count);
    return [
      count,
      ...this.blocks.map(({ entries, first, end }) => entries.subarray(first * ENTRY_BYTES, end * ENTRY_BYTES)),
    ];
  }

  /** @throws TidelineError `malformed-frame` */
  static decode(reader: ByteReader): IdempotencyKeys {
    const keys = new IdempotencyKeys();
    const count = reader.u32();
    const bytes = reader.bytes(count * ENTRY_BYTES);
    while (keys.count < count) {
      const block = keys.blockWithRoom();
      const end = Math.min(count, keys.count + block.capacity);
      bytes.copy(block.entries, 0, keys.count * ENTRY_BYTES, end * ENTRY_BYTES);
      for (; keys.count < end; keys.count++) block.added();
    }
    return keys;
  }

  private blockWithRoom(): Block {
    const newest = this.blocks[this.blocks.length - 1];
    if (newest !== undefined && newest.end < newest.capacity) return newest;
    // The size follows the live keys. If it followed the last block, a steady trickle of keys would double it again and again.
    let capacity = BLOCK_KEYS_MIN;
    while (capacity <= this.count && capacity < BLOCK_KEYS_MAX) capacity *= 2;
    const block = new Block(capacity);
    this.blocks.push(block);
    return block;
  }
}

class Block {
  readonly entries: Buffer;
  /** Number of the oldest entry that has not expired. */
  first = 0;
  /** Number that the next entry gets. */
  end = 0;
  /** Hash table with open addressing: numbers of entries plus one; 0 is free. At most half full. */
  private readonly slots: Uint32Array;

  constructor(readonly capacity: number) {
    this.entries = Buffer.alloc(capacity * ENTRY_BYTES);
    this.slots = new Uint32Array(2 * capacity);
  }

  get size(): number {
    return this.end - this.first;
  }

  logTimeAt(entry: number): number {
    return readU64(this.entries, entry * ENTRY_BYTES + 24);
  }

  find(low: number, high: number): BatchFacts | null {
    const { entries, slots } = this;
    const mask = slots.length - 1;
    let found: BatchFacts | null = null;
    // A key may be here twice: once expired, and used again.
    for (let slot = low & mask; slots[slot] !== 0; slot = (slot + 1) & mask) {
      const entry = slots[slot] - 1;
      const at = entry * ENTRY_BYTES;
      if (entry < this.first || readU64(entries, at) !== low || readU64(entries, at + 8) !== high) continue;
      found = {
        firstOffset: readU64(entries, at + 16),
        logTime: readU64(entries, at + 24),
        recordCount: readU32(entries, at + 32),
        payloadCrc: readU32(entries, at + 36),
      };
    }
    return found;
  }

  /** Indexes the entry that has just been written at `end`. */
  added(): void {
    this.slots[this.freeSlot()] = ++this.end;
  }

  private freeSlot(): number {
    const { slots } = this;
    const mask = slots.length - 1;
    let slot = readU32(this.entries, this.end * ENTRY_BYTES) & mask;
    while (slots[slot] !== 0) slot = (slot + 1) & mask;
    return slot;
  }
}
