import { batchIsControl } from '#wire';
import { EPOCH_MS } from '../machine.js';
import type { Checker, GroupRecord } from '../observer.js';
import type { ShadowEntry } from '../shadow-log.js';
import { HISTORY_AGE_MS } from '../streams/chain-producer.js';
import { PUNCTUAL_MS, type Timed } from '../streams/send-times.js';
import { must } from '../violation.js';

const INVARIANT = 84;
/** A host waits for eight seconds, by a clock that may be fast. */
const QUIET_MS = 7000;
/** A host compares the producers' lag with that of ten seconds before. */
const STEADY_MS = 9000;

/**
 * 84: an old event counts with its own timestamp, unless the chain's first topics have been quiet for eight seconds before it, or its
 * producer has fallen behind the lag of an import that has run for ten seconds.
 */
export class KeptHistoryChecker implements Checker {
  private readonly commitMs = new Map<ShadowEntry, number>();

  constructor(private readonly queue: { readonly now: number }) {}

  committed = (_record: GroupRecord, entry: ShadowEntry): void => {
    if (!batchIsControl(entry.bytes!)) this.commitMs.set(entry, this.queue.now);
  };

  /** Takes the events of all first topics. Returns the number of those that count as history. */
  check(events: readonly Timed<unknown>[]): number {
    const old = events
      .filter(({ timestamp }) => timestamp < EPOCH_MS - HISTORY_AGE_MS / 2)
      .map((event) => ({ ...event, atMs: this.commitMs.get(event.batch)! }))
      .sort((a, b) => a.atMs - b.atMs);
    for (const [i, { key, offset, timestamp, time, atMs }] of old.entries()) {
      if (i > 0 && atMs - old[i - 1].atMs >= QUIET_MS) break;
      // A quiet partition follows steady producers up to their last event, and stays a second behind their lag.
      const earlier = time === timestamp || atMs - old[0].atMs < STEADY_MS ? [] : old.slice(0, i);
      const hasFollowed =
        earlier.some((event) => time <= event.timestamp) &&
        earlier.some((event) => atMs - time >= event.atMs - event.timestamp + PUNCTUAL_MS);
      must(
        time === timestamp || hasFollowed,
        INVARIANT,
        () => `${key} at offset ${offset} counts at ${time}, not at ${timestamp}`,
      );
    }
    return old.filter(({ time, timestamp }) => time === timestamp).length;
  }
}
