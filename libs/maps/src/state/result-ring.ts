import { QueueMemory, TidelineError, asLogTime, asOffset, type LogTime, type Offset } from '#kernel';
import { decodeResult, encodeResult, type Result } from '#wire';
import type { ApplyResult } from './entries.js';
export const RESULTS_MAX = 65_536;
/** Limit on the encoded bytes of results that are kept long, and in snapshots. The last result is kept whatever its size. */
export const RESULTS_BYTES_MAX = 32 * 1024 * 1024;
/** A command's sender fetches its result within this time. The result may hold the only copy of data that the command removed. */
export const RESULT_AWAITED_MS = 10_000;
/** Limit on the bytes of results younger than RESULT_AWAITED_MS. Gateways keep fewer in flight (`AwaitedResults`). */
export const AWAITED_BYTES_MAX = 256 * 1024 * 1024;
const CAPACITY_MIN = 64;

const OK = { ok: true, code: '', message: '', value: null } as const;

/** Replaces an evicted result, so that its bytes can be collected. */
const EVICTED: KeptResult = {
  firstOffset: asOffset(0),
  lastOffset: asOffset(0),
  time: asLogTime(0),
  result: { ...OK, entryOffset: asOffset(0) },
};

/** A result's value, encoded unless it is a number or empty, because a decoded value could retain the memory of an entry. */
type KeptValue =
  | Exclude<Result, { readonly value: unknown }>
  | Extract<Result, { readonly value: number }>
  | Buffer
  | null;

/** A result and its offsets. Only the unreadable rest of a batch has more than one offset. */
export interface KeptResult {
  readonly firstOffset: Offset;
  readonly lastOffset: Offset;
  /** Log time of the command. */
  readonly time: LogTime;
  readonly result: Omit<ApplyResult, 'value'> & { readonly value: KeptValue };
}

/**
 * The last results of commands, by offset. A record without an op has the result *ok, entryOffset = its own offset*, which is not stored.
 * So an offset above `evictedThrough` that is missing here belongs to such a record.
 */
export class ResultRing {
  /** Results for offsets up to here may have been evicted. */
  evictedThrough: Offset = asOffset(0);
  /** Log time of the batch that is being applied. */
  time: LogTime = asLogTime(0);
  private ring: KeptResult[] = [];
  private start = 0;
  private size = 0;
  private valueBytes = 0;
  private readonly memory = new QueueMemory();

  constructor(private readonly resultsMax: number) {}

  get length(): number {
    return this.size;
  }

  /** Offsets rise from call to call. */
  add(firstOffset: Offset, lastOffset: Offset, result: ApplyResult): void {
    const value = keptValue(result.value, this.memory);
    this.valueBytes += bytesOf(value);
    while (this.size === this.resultsMax || (this.size > 0 && this.isTooLong)) this.evict();
    if (this.size === this.ring.length) this.grow();
    this.ring[(this.start + this.size++) % this.ring.length] = {
      firstOffset,
      lastOffset,
      time: this.time,
      result: value === result.value ? (result as KeptResult['result']) : { ...result, value },
    };
  }

  /** The log time of the oldest result; Infinity if there is none. */
  get oldestTime(): number {
    return this.size === 0 ? Infinity : this.ring[this.start].time;
  }

  evictBefore(time: number): void {
    while (this.oldestTime < time) this.evict();
  }

  private get isTooLong(): boolean {
    if (this.valueBytes <= RESULTS_BYTES_MAX) return false;
    return this.valueBytes > AWAITED_BYTES_MAX || this.ring[this.start].time + RESULT_AWAITED_MS < this.time;
  }

  private evict(): void {
    const oldest = this.ring[this.start];
    this.evictedThrough = oldest.lastOffset;
    this.valueBytes -= bytesOf(oldest.result.value);
    this.ring[this.start] = EVICTED;
    this.start = (this.start + 1) % this.ring.length;
    this.size--;
  }

  private grow(): void {
    const kept = this.list();
    kept.length = Math.min(this.resultsMax, Math.max(CAPACITY_MIN, kept.length * 2));
    this.ring = kept;
    this.start = 0;
  }

  /** Oldest first. */
  list(): KeptResult[] {
    return [
      ...this.ring.slice(this.start, this.start + this.size),
      ...this.ring.slice(0, Math.max(0, this.start + this.size - this.ring.length)),
    ];
  }

  /** Returns the results for a snapshot: the newest, up to RESULTS_BYTES_MAX. */
  freeze(): { readonly evictedThrough: Offset; readonly results: readonly KeptResult[] } {
    const all = this.list();
    let first = all.length;
    for (let bytes = 0; first > 0; first--) {
      bytes += bytesOf(all[first - 1].result.value);
      if (bytes > RESULTS_BYTES_MAX && first < all.length) break;
    }
    return { evictedThrough: first === 0 ? this.evictedThrough : all[first - 1].lastOffset, results: all.slice(first) };
  }

  /** @throws TidelineError `result-evicted` */
  range(firstOffset: Offset, lastOffset: Offset): ApplyResult[] {
    if (firstOffset <= this.evictedThrough) {
      throw new TidelineError('result-evicted', `results are kept from offset ${this.evictedThrough + 1} on`, {
        details: { firstOffset, evictedThrough: this.evictedThrough },
      });
    }
    const results: ApplyResult[] = [];
    let at = this.firstEndingAt(firstOffset);
    for (let offset = firstOffset; offset <= lastOffset; offset = asOffset(offset + 1)) {
      while (at < this.size && this.at(at).lastOffset < offset) at++;
      const kept = at < this.size ? this.at(at) : undefined;
      results.push(kept && kept.firstOffset <= offset ? decodedResult(kept) : { ...OK, entryOffset: offset });
    }
    return results;
  }

  private at(position: number): KeptResult {
    return this.ring[(this.start + position) % this.ring.length];
  }

  /** Position of the first result whose last offset is not below `offset`. */
  private firstEndingAt(offset: Offset): number {
    let low = 0;
    let high = this.size;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.at(middle).lastOffset < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

const keptValue = (value: Result | null, memory: QueueMemory): KeptValue => {
  if (value === null) return null;
  switch (value.tag) {
    case 'none':
    case 'no-list':
    case 'ok':
    case 'integer':
    case 'double':
      return value;
    default:
      return memory.keep(encodeResult(value));
  }
};

const bytesOf = (value: KeptValue): number => (Buffer.isBuffer(value) ? value.length : 0);

const decodedResult = ({ result }: KeptResult): ApplyResult => {
  const { value } = result;
  return Buffer.isBuffer(value) ? { ...result, value: decodeResult(value) } : (result as ApplyResult);
};
