import { repeatWithin, type MsLeft } from '#kernel';
import { EMPTY, audit, expand, map, repeat, startWith, switchMap, type Observable } from 'rxjs';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';
import { after, turnOf } from '../partition/scheduled.js';

/** Minimum time between two removals of expired entries. */
const INTERVAL_MS = 100;
/** An idle view is polled this often, to free memory that a snapshot or the archive was holding. */
const IDLE_POLL_MS = 5_000;
/** Expiry heap items examined between two clock checks. */
const EXPIRE_STEP = 50;
/** Bytes scanned for dead entries between two clock checks. */
const RECLAIM_STEP_BYTES = 32 * 1024;

/**
 * Removes a partition's expired entries as its log advances, and frees their memory. Log time does not advance while nothing is written, so
 * when an entry is due by elapsed time, the leader is asked to append a time record.
 */
export const expireEntries = (
  partition: HostedPartition,
  { scheduler, share, events }: PartitionHost,
): Observable<boolean> => {
  const { view, archiver, source } = partition;
  /** Removes as many entries as there is time for. Returns whether there are more. */
  const removeSome = (left: MsLeft): boolean => {
    if (archiver) archiver.work();
    else {
      let count = 0;
      const isMore = repeatWithin(left, () => {
        count += view.expire({ until: view.logTime, max: EXPIRE_STEP });
        return (view.nextExpiry() ?? Infinity) <= view.logTime;
      });
      if (count > 0) events.next({ type: 'expired', view: source.view, partition: source.partition, count });
      if (isMore) return true;
    }
    return repeatWithin(left, () => view.reclaim(RECLAIM_STEP_BYTES) > 0);
  };
  const someRemoved = turnOf(share).pipe(map(removeSome));
  const allRemoved = someRemoved.pipe(expand((isMore) => (isMore ? someRemoved : EMPTY)));
  const untilNextIsDue = (): Observable<void> =>
    after(scheduler, Math.min(Math.max(partition.askForTime(), INTERVAL_MS), IDLE_POLL_MS));
  return partition.applied.pipe(
    startWith(view.offset),
    audit(() => after(scheduler, INTERVAL_MS)),
    switchMap(() => allRemoved.pipe(repeat({ delay: untilNextIsDue }))),
  );
};
