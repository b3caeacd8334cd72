import { batchIsControl } from '#wire';
import { EPOCH_MS } from '../machine.js';
import type { Checker, GroupRecord } from '../observer.js';
import type { ShadowEntry } from '../shadow-log.js';
import { HISTORY_AGE_MS } from '../streams/chain-producer.js';
import type { Timed } from '../streams/send-times.js';
import { must } from '../violation.js';

const INVARIANT = 84;
/** A host waits for eight seconds, by a clock that may be fast. */
const QUIET_MS = 7000;

/** 84: an old event counts with its own timestamp, unless the chain's first topics have been quiet for eight seconds before it. */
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
      must(time === timestamp, INVARIANT, () => `${key} at offset ${offset} counts at ${time}, not at ${timestamp}`);
    }
    return old.filter(({ time, timestamp }) => time === timestamp).length;
  }
}
