import { ConcurrencyLimit, TidelineError, isTidelineError, pause, logTimeNow, type LogTime } from '#kernel';
import type { Entry } from '#maps';
import { cursorOf, type Consistency, type ScanRequest } from '#view-reads';
import type { User } from '../../access/user.js';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';
import type { EntryHistory } from '../history/entry-history.js';
import { filterOf, type RecordQuery } from '../records/record-filter.js';
import type { TopicDirectory } from '../topic-directory.js';
import type { ReadPath, ReadPosition } from './read-path.js';

export interface EntryFilter extends Pick<RecordQuery, 'contains' | 'where'> {
  /** The time whose values are compared and returned; null for the present ones. */
  readonly valuesAt: LogTime | null;
}

export interface EntrySearchRequest extends EntryFilter {
  readonly view: string;
  readonly scan: ScanRequest;
  readonly consistency: Consistency;
  readonly timeoutMs: number | undefined;
}

/** An entry with a `problem` had a value that the log no longer tells. It passes every filter, since it may have matched. */
export type FoundEntry = Entry & { readonly problem?: string };

export interface EntrySearchPage {
  readonly entries: readonly FoundEntry[];
  /** The place of the last entry that was examined; null if none follows. */
  readonly after: Buffer | null;
  /** The number of entries that were examined. */
  readonly searched: number;
  /** The positions of the first step. Later steps read the view as it is by then. */
  readonly readPositions: readonly ReadPosition[];
}

/** The most concurrent searches. The limit leaves most of the CPU to writes and other reads. */
const CONCURRENT_SEARCHES_MAX = 2;
/** The size of one step, after which other requests run. */
const STEP = { limit: 1000, bytesMax: 1024 * 1024 };

/** Scans a view for the entries that match a filter. A page ends when it is full, or after `searchMs`. */
export class EntrySearch {
  private readonly turns = new ConcurrencyLimit(CONCURRENT_SEARCHES_MAX);

  constructor(
    private readonly parts: {
      readonly reads: ReadPath;
      readonly history: EntryHistory;
      readonly topics: TopicDirectory;
      readonly limits: GatewayLimits;
      readonly time: GatewayTime;
    },
  ) {}

  /** @throws (rejects) the errors of a scan · `bad-request` for `valuesAt` in the future, or in a computed view */
  async page(user: User, request: EntrySearchRequest): Promise<EntrySearchPage> {
    const { reads, limits, time } = this.parts;
    const { view, scan, consistency, timeoutMs, contains, where, valuesAt } = request;
    const { wants } = filterOf({ key: null, keyPrefix: null, type: null, contains, where });
    const step = (after: Buffer | null) =>
      reads.scan(user, view, { ...scan, ...STEP, values: true, after }, consistency, timeoutMs);
    // The first step takes no turn, so that a view that does not answer holds up no other search.
    let page = await step(scan.after);
    const { readPositions } = page;
    if (valuesAt !== null) await this.checkTime(view, valuesAt, readPositions);
    return this.turns.take(async () => {
      const endMs = time.clock.monotonicMs() + limits.searchMs;
      const entries: FoundEntry[] = [];
      let [searched, bytes] = [0, 0];
      for (;;) {
        for (const present of page.entries) {
          const isPresent = valuesAt === null || present.logTime <= valuesAt;
          const entry: FoundEntry | null = isPresent ? present : await this.past(user, view, present, valuesAt);
          searched++;
          if (
            entry &&
            (entry.problem !== undefined || wants({ key: entry.key, value: entry.value, type: undefined, headers: [] }))
          ) {
            // The copies let go of the step's memory.
            entries.push({ ...entry, key: Buffer.from(entry.key), value: Buffer.from(entry.value) });
            bytes += entry.key.length + entry.value.length;
          }
          if (entries.length < scan.limit && bytes < scan.bytesMax && time.clock.monotonicMs() < endMs) continue;
          const isLast = !page.more && present === page.entries.at(-1);
          return { entries, after: isLast ? null : cursorOf(present), searched, readPositions };
        }
        const last = page.entries.at(-1);
        if (!page.more || last === undefined) return { entries, after: null, searched, readPositions };
        await pause(time.scheduler, 0);
        page = await step(cursorOf(last));
      }
    });
  }

  private async checkTime(view: string, at: LogTime, positions: readonly ReadPosition[]): Promise<void> {
    const { topic } = await this.parts.topics.readable(view);
    const details = { parameter: 'valuesAt' };
    if (topic.name !== view)
      throw new TidelineError('bad-request', `view ${view} has no history: it is computed`, { details });
    if (at > Math.max(logTimeNow(this.parts.time.clock), ...positions.map(({ time }) => time)))
      throw new TidelineError('bad-request', 'valuesAt is a time that has not come yet', { details });
  }

  private async past(user: User, view: string, present: Entry, time: LogTime): Promise<FoundEntry | null> {
    try {
      return (await this.parts.history.at(user, view, present.key, { time })).entry;
    } catch (error) {
      if (!isTidelineError(error, 'offset-out-of-range') && !isTidelineError(error, 'timeout')) throw error;
      return { ...present, value: Buffer.alloc(0), contentType: null, expiresAt: null, problem: error.message };
    }
  }
}
