import { TidelineError, asLogTime, asOffset, type Offset } from '#kernel';
import type { Target } from '#command-log';
import { RecordCursor, forEachBatch } from '#wire';
import type { User } from '../access/user.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';

/** The log is scanned in chunks of this many offsets, and the greatest timestamp of each whole chunk is cached. */
export const CHUNK_OFFSETS = 16_384;
/** How far before a time's place in the log a search begins, for records whose timestamps are ahead of their arrival. */
const LOOK_BACK_OFFSETS = 100_000;
const CACHED_CHUNKS_MAX = 200_000;
const PAGE_BYTES = 1024 * 1024;
/** A longer search fails with `timeout`. Clients then ask again, and the cache lets the search continue. */
const SEARCH_MS_MAX = 20_000;

export interface TimedRecord {
  readonly offset: number;
  readonly timestamp: number;
}

interface Search {
  readonly user: User;
  readonly target: Target;
  readonly deadlineMs: number;
}

/** The offsets from `from` up to, but not including, `end`. */
interface Range {
  readonly from: number;
  readonly end: number;
}

/** Finds records by their producers' timestamps. Those are in any order, and logs index only their own time. */
export class RecordTimes {
  private readonly greatest = new Map<string, number>();

  constructor(private readonly services: Pick<ProtocolServices, 'records' | 'recordsEnd' | 'topics' | 'time'>) {}

  /** Returns the first record whose timestamp is at or after `time`. @throws (rejects) TidelineError `timeout` · as a fetch */
  async firstAtOrAfter(user: User, target: Target, time: number): Promise<TimedRecord | null> {
    const { search, from, end } = await this.begin(user, target);
    const arrival = await this.services.records.offsetAtTime(user, target, asLogTime(time));
    const lookBack = Math.min(arrival, end) - LOOK_BACK_OFFSETS;
    return this.first(search, { from: Math.max(from, lookBack - (lookBack % CHUNK_OFFSETS)), end }, time);
  }

  /** Returns the first of the records with the greatest timestamp. @throws (rejects) as `firstAtOrAfter` */
  async latest(user: User, target: Target): Promise<TimedRecord | null> {
    const { search, ...range } = await this.begin(user, target);
    let best: { readonly chunk: Range; readonly time: number } | null = null;
    for (const chunk of chunksOf(range)) {
      const time = await this.greatestIn(search, chunk);
      if (best === null || time > best.time) best = { chunk, time };
    }
    return best && this.first(search, best.chunk, best.time);
  }

  private async begin(user: User, target: Target): Promise<Range & { readonly search: Search }> {
    const { records, recordsEnd, topics, time } = this.services;
    const [from, end] = await Promise.all([records.earliest(user, target), recordsEnd.of(user, target)]);
    const { id } = await topics.topic(target.topic);
    return {
      from,
      end,
      search: { user, target: { ...target, id }, deadlineMs: time.clock.monotonicMs() + SEARCH_MS_MAX },
    };
  }

  private async first(search: Search, range: Range, time: number): Promise<TimedRecord | null> {
    for (const chunk of chunksOf(range)) {
      if ((await this.greatestIn(search, chunk)) < time) continue;
      let found = null as TimedRecord | null;
      await this.scan(search, chunk, ({ offset, timestamp }) => {
        if (found === null && timestamp >= time) found = { offset, timestamp };
      });
      if (found !== null) return found;
    }
    return null;
  }

  /** Returns −1 for a chunk without records. */
  private async greatestIn(search: Search, chunk: Range): Promise<number> {
    const isWhole = chunk.end - chunk.from === CHUNK_OFFSETS;
    const name = `${search.target.id}/${search.target.partition}/${chunk.from}`;
    const cached = isWhole ? this.greatest.get(name) : undefined;
    if (cached !== undefined) return cached;
    let greatest = -1;
    await this.scan(search, chunk, ({ timestamp }) => {
      greatest = Math.max(greatest, timestamp);
    });
    if (!isWhole) return greatest;
    if (this.greatest.size >= CACHED_CHUNKS_MAX) this.greatest.delete(this.greatest.keys().next().value!);
    this.greatest.set(name, greatest);
    return greatest;
  }

  private async scan(
    { user, target, deadlineMs }: Search,
    { from, end }: Range,
    visit: (record: TimedRecord) => void,
  ): Promise<void> {
    const { records, time } = this.services;
    const cursor = new RecordCursor({ passesBadTimestamps: true });
    for (let next: Offset = asOffset(from); next < end;) {
      if (time.clock.monotonicMs() > deadlineMs)
        throw new TidelineError('timeout', 'the log is still being searched: ask again');
      const { batches, nextOffset } = await records.fetch(user, target, next, {
        maxBytes: PAGE_BYTES,
        maxWaitMs: 0,
        isCommitted: true,
      });
      forEachBatch(batches, (at) => {
        for (cursor.reset(batches, at); cursor.next();) if (cursor.offset >= from && cursor.offset < end) visit(cursor);
      });
      next = nextOffset;
    }
  }
}

function* chunksOf({ from, end }: Range): Generator<Range> {
  for (let start = from; start < end;) {
    const next = Math.min(end, start - (start % CHUNK_OFFSETS) + CHUNK_OFFSETS);
    yield { from: start, end: next };
    start = next;
  }
}
