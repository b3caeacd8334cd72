import { repeatWithin, partitionOf, logTimeNow, type LogTime, type MsLeft } from '#kernel';
import { EMPTY, concatMap, expand, map, of, repeat, type Observable } from 'rxjs';
import type { HostedPartition, PartitionHost } from './hosted-partition.js';
import { isOpen, type HostedView } from './hosted-view.js';
import { after, turnOf } from './scheduled.js';

/** Interval of the check for deletions that hide nothing. A deletion is kept at least this long, for an older record that comes late. */
const FORGET_EVERY_MS = 60_000;
/** Up to this lag a partition counts as being at the end of its log. */
const LAG_RECORDS_MAX = 1_000;

/**
 * Returns the partition of an external topic's view that has the key's latest record. That may be a deletion, which hides an older entry
 * in another partition. The usual partition wins a tie, and is the place of a key that no partition has.
 */
export const placeOfKey = (partitions: readonly HostedPartition[], key: Buffer): number => {
  const usual = partitionOf(key, partitions.length);
  const text = key.toString('latin1');
  let place = usual;
  let latest = -1;
  for (const { partition, view, origin } of partitions) {
    const time = view.read(key, view.logTime)?.logTime ?? origin?.deletions.get(text) ?? -1;
    if (time < latest || (time === latest && partition !== usual)) continue;
    place = partition;
    latest = time;
  }
  return place;
};

/** Drops the deletions of a partition that hide no entry of another one, so that they take no memory. It runs until unsubscribed. */
export const forgetDeletions = (
  hosted: HostedPartition,
  { partitions }: HostedView,
  { scheduler, share, clock }: PartitionHost,
): Observable<unknown> => {
  const { deletions } = hosted.origin!;
  const hides = (text: string): boolean => {
    const key = Buffer.from(text, 'latin1');
    return partitions.some((other) => other !== hosted && other!.view.read(key, other!.view.logTime) !== null);
  };
  /** Returns false when there is no more to do in this round. */
  const step = (rest: Iterator<[string, LogTime]>, left: MsLeft): boolean => {
    // A partition that is being loaded may still get the entry that a deletion hides.
    let hasMore = partitions.every(
      (other) => isOpen(other) && other.view.offset >= other.backlog.commitOffset - LAG_RECORDS_MAX,
    );
    const keptFrom = logTimeNow(clock) - FORGET_EVERY_MS;
    repeatWithin(left, () => {
      const next = rest.next();
      if (!hasMore || next.done === true) return (hasMore = false);
      const [text, time] = next.value;
      if (time < keptFrom && !hides(text)) hosted.origin!.forgetDeletion(text);
      return true;
    });
    return hasMore;
  };
  return after(scheduler, FORGET_EVERY_MS).pipe(
    map(() => deletions.entries()),
    concatMap((rest) =>
      of(true).pipe(expand((hasMore) => (hasMore ? turnOf(share).pipe(map((left) => step(rest, left))) : EMPTY))),
    ),
    repeat(),
  );
};
