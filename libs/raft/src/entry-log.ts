import { NO_TERM, asOffset, assert, type Offset, type Term } from '#kernel';
import type { Entry, LogSummary } from './types.js';

/**
 * The log as the core knows it: where it begins and ends, which term each offset has, and the newest entries themselves.
 *
 *      base            cachedFrom        settled              last
 *       │ terms known        │ entries in memory │ never evicted     │
 *     ──┴────────────────────┴───────────────────┴──────────────────┘
 *
 * Settled = committed and durable here. Settled entries stay in memory up to a number of bytes and for a limited time, for followers that
 * are a little behind; older ones are read back from storage. An entry is never split: every position that is sent from is the start of an entry.
 */

/** The size that limits assume for an entry made by the core, which the driver encodes only later. */
const OWN_ENTRY_BYTES = 128;
/** Memory that an entry takes besides its bytes: its objects and their allocation. */
export const ENTRY_OVERHEAD_BYTES = 512;
/** The number of evicted slots at the front of the arrays from which the arrays are compacted. */
const COMPACT_AT = 256;

export const NO_ENTRIES: readonly Entry[] = Object.freeze([]);

export class EntryLog {
  baseOffset: Offset;
  baseTerm: Term;
  lastOffset: Offset;
  lastTerm: Term;

  /** The terms after the base and their first offsets, both ascending. */
  private readonly terms: Term[] = [];
  private readonly starts: Offset[] = [];

  /** Entries in memory: entries[head …]; totals[i] = bytes of all entries ever cached, up to and including entries[i]. */
  private readonly entries: Entry[] = [];
  private readonly totals: number[] = [];
  private head = 0;
  /** Index of the first entry that is not settled. */
  private settled = 0;
  /** The running totals before entries[head] and before entries[settled]. */
  private headTotal = 0;
  private settledTotal = 0;
  private total = 0;
  /** The value of `settledTotal` at the last call of `dropOld`. */
  private oldTotal = 0;

  /** The last slice handed out: peers in step and the log writer share one array. */
  private shared: readonly Entry[] = NO_ENTRIES;
  /** Bytes of the last slice. */
  sliceBytes = 0;

  constructor(summary: LogSummary) {
    this.baseOffset = summary.baseOffset;
    this.baseTerm = summary.baseTerm;
    this.lastOffset = summary.lastOffset;
    this.lastTerm = summary.baseTerm;
    for (const start of summary.termStarts) {
      assert(start.term > this.lastTerm || this.starts.length === 0, 'terms rise along the log');
      assert(
        start.firstOffset > this.baseOffset && start.firstOffset <= this.lastOffset,
        'a term starts within the log',
      );
      this.terms.push(start.term);
      this.starts.push(start.firstOffset);
      this.lastTerm = start.term;
    }
    assert(this.lastOffset >= this.baseOffset, 'the log does not end before its base');
  }

  /** First offset whose entry is in memory; lastOffset + 1 when none is. */
  get cachedFrom(): Offset {
    return this.head < this.entries.length ? this.entries[this.head].firstOffset : asOffset(this.lastOffset + 1);
  }

  /** Bytes of entries in memory that are not yet both committed and durable. */
  get unsettledBytes(): number {
    return this.total - this.settledTotal;
  }

  /** Bytes of entries in memory. */
  get cachedBytes(): number {
    return this.total - this.headTotal;
  }

  private get settledMemoryBytes(): number {
    return this.settledTotal - this.headTotal + (this.settled - this.head) * ENTRY_OVERHEAD_BYTES;
  }

  /** Index of the last term start at or below `offset`; −1 if there is none. */
  private runOf(offset: Offset): number {
    const { starts } = this;
    let low = 0;
    let high = starts.length;
    // Nearly always the last run.
    if (high > 0 && starts[high - 1] <= offset) return high - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (starts[middle] <= offset) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** Requires baseOffset ≤ offset ≤ lastOffset. */
  termAt(offset: Offset): Term {
    assert(offset >= this.baseOffset && offset <= this.lastOffset, 'the term of an offset within the log is asked');
    const run = this.runOf(offset);
    return run < 0 ? this.baseTerm : this.terms[run];
  }

  matches(offset: Offset, term: Term): boolean {
    return offset >= this.baseOffset && offset <= this.lastOffset && this.termAt(offset) === term;
  }

  /** First offset of the term that `offset` has, as far as the log goes back. */
  termStartOf(offset: Offset): Offset {
    const run = this.runOf(offset);
    return run < 0 ? this.baseOffset : this.starts[run];
  }

  /** Largest offset ≤ upTo whose term is ≤ term; one below base if that is not known to the log. */
  lastWithTermAtMost(term: Term, upTo: Offset): Offset {
    if (upTo < this.baseOffset) return upTo;
    let run = this.runOf(upTo);
    let end = upTo;
    while (run >= 0 && this.terms[run] > term) {
      end = asOffset(this.starts[run] - 1);
      run--;
    }
    return run < 0 && this.baseTerm > term ? asOffset(this.baseOffset - 1) : end;
  }

  append(entry: Entry): void {
    assert(
      entry.firstOffset === this.lastOffset + 1 && entry.lastOffset >= entry.firstOffset,
      'entries are consecutive',
    );
    assert(entry.term >= this.lastTerm, 'terms rise along the log');
    if (entry.term > this.lastTerm || this.starts.length === 0) {
      this.terms.push(entry.term);
      this.starts.push(entry.firstOffset);
      this.lastTerm = entry.term;
    }
    this.total += entry.bytes.length === 0 ? OWN_ENTRY_BYTES : entry.bytes.length;
    this.entries.push(entry);
    this.totals.push(this.total);
    this.lastOffset = entry.lastOffset;
  }

  /** `offset` ends an entry, and is at or above everything settled. */
  truncateAfter(offset: Offset): void {
    assert(offset >= this.baseOffset, 'the log is not cut below its base');
    while (this.entries.length > this.head && this.entries[this.entries.length - 1].firstOffset > offset) {
      this.entries.pop();
      this.totals.pop();
    }
    assert(this.settled <= this.entries.length, 'settled entries are not cut');
    this.total = this.entries.length > this.head ? this.totals[this.totals.length - 1] : this.headTotal;
    assert(
      this.entries.length === this.head || this.entries[this.entries.length - 1].lastOffset === offset,
      'the log is cut between entries',
    );
    while (this.starts.length > 0 && this.starts[this.starts.length - 1] > offset) {
      this.starts.pop();
      this.terms.pop();
    }
    this.lastOffset = offset;
    this.lastTerm = this.terms.length > 0 ? this.terms[this.terms.length - 1] : this.baseTerm;
    this.shared = NO_ENTRIES;
  }

  /** Removes everything up to `offset`, which must be the end of an entry. */
  trimTo(offset: Offset, term: Term): void {
    assert(offset <= this.lastOffset, 'the log is not trimmed beyond its end');
    assert(this.termAt(offset) === term, 'the base has the term the log knows');
    const next = asOffset(offset + 1);
    let run = this.runOf(offset);
    if (run >= 0) {
      // The base's term continues after the base, unless the log ends there or the next term starts there.
      if (offset < this.lastOffset && this.starts[run + 1] !== next) {
        this.starts[run] = next;
        run--;
      }
      this.starts.splice(0, run + 1);
      this.terms.splice(0, run + 1);
    } else if (offset < this.lastOffset && this.starts[0] !== next) {
      // Entries of the base's own term whose start was never listed.
      this.starts.unshift(next);
      this.terms.unshift(term);
    }
    this.baseOffset = offset;
    this.baseTerm = term;
    while (this.head < this.entries.length && this.entries[this.head].lastOffset <= offset) this.evictOne();
  }

  /** Empties the log after a snapshot has replaced it. */
  reset(offset: Offset, term: Term): void {
    this.terms.length = 0;
    this.starts.length = 0;
    this.entries.length = 0;
    this.totals.length = 0;
    this.head = 0;
    this.settled = 0;
    this.headTotal = this.total;
    this.settledTotal = this.total;
    this.baseOffset = offset;
    this.baseTerm = term;
    this.lastOffset = offset;
    this.lastTerm = term;
    this.shared = NO_ENTRIES;
  }

  /** Marks entries up to `offset` as settled, and evicts the oldest settled ones beyond `bytesMax` bytes. The newest one stays. */
  dropCached(offset: Offset, bytesMax: number): void {
    const { entries, totals } = this;
    while (this.settled < entries.length && entries[this.settled].lastOffset <= offset) {
      this.settledTotal = totals[this.settled];
      this.settled++;
    }
    while (this.settledMemoryBytes > bytesMax && this.head < this.settled - 1) this.evictOne();
  }

  /** Evicts settled entries beyond `bytesMax`, the newest included, so that an idle log does not keep one large entry for ever. */
  dropOversized(bytesMax: number): void {
    while (this.settledMemoryBytes > bytesMax && this.head < this.settled) this.evictOne();
  }

  /** Evicts the entries that were settled at the previous call already. The newest one stays. */
  dropOld(): void {
    while (this.head < this.settled - 1 && this.totals[this.head] <= this.oldTotal) this.evictOne();
    this.oldTotal = this.settledTotal;
  }

  private evictOne(): void {
    this.headTotal = this.totals[this.head];
    // The entry can be garbage-collected at once; its slot is removed later, together with many others.
    this.entries[this.head] = EVICTED;
    this.head++;
    if (this.settled < this.head) {
      this.settled = this.head;
      this.settledTotal = this.headTotal;
    }
    if (this.head >= COMPACT_AT && this.head * 2 >= this.entries.length) {
      this.entries.splice(0, this.head);
      this.totals.splice(0, this.head);
      this.settled -= this.head;
      this.head = 0;
    }
    this.shared = NO_ENTRIES;
  }

  /** Index of the cached entry that contains `offset`. */
  private indexOf(offset: Offset): number {
    let low = this.head;
    let high = this.entries.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (this.entries[middle].firstOffset <= offset) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /**
   * Entries from the one that contains `from` to the one that contains `to`, at most `bytesMax` bytes but at least one. cachedFrom ≤ from ≤ to ≤ last.
   * The result is shared and must not be modified.
   */
  slice(from: Offset, bytesMax: number, to: Offset = this.lastOffset): readonly Entry[] {
    assert(from >= this.cachedFrom && from <= this.lastOffset, 'the entries asked for are in memory');
    const begin = this.indexOf(from);
    const before = begin === this.head ? this.headTotal : this.totals[begin - 1];
    let end = to === this.lastOffset ? this.entries.length : this.indexOf(to) + 1;
    if (this.totals[end - 1] - before > bytesMax) {
      end = begin + 1;
      while (this.totals[end] - before <= bytesMax) end++;
    }
    this.sliceBytes = this.totals[end - 1] - before;
    const { shared } = this;
    if (
      shared.length !== end - begin ||
      shared[0] !== this.entries[begin] ||
      shared[shared.length - 1] !== this.entries[end - 1]
    ) {
      this.shared = this.entries.slice(begin, end);
    }
    return this.shared;
  }
}

const EVICTED: Entry = Object.freeze({
  firstOffset: asOffset(0),
  lastOffset: asOffset(0),
  term: NO_TERM,
  kind: 'noop',
  bytes: new Uint8Array(0),
});
