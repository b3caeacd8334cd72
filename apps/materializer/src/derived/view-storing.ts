/** Decides when a host writes its derived views to the cache. */
import { pause } from '#kernel';
import type { SnapshotRounds } from '../maintenance/snapshot-rounds.js';
import type { PartitionHost } from '../partition/hosted-partition.js';
import type { RunningView } from './running-view.js';
import type { Occasion } from './stored-view.js';

/** Building a view of this many rows takes long enough to be worth snapshots of its sources. */
const SLOW_BUILD_ROWS = 20_000;
const POLL_MS = 5;
/** A stop waits this long for a view to reach a whole cut. The rest of a transaction may never come, since the writers have stopped. */
const WHOLE_CUT_WAIT_MS = 500;

/** A file needs a snapshot of each source. A small view whose source has none yet waits for the first round. */
export const storeAfterStart = ({ stored }: RunningView, rounds: SnapshotRounds | null): void => {
  if (!stored.isDue('start')) return;
  const sources = stored.readers.map(({ hosted }) => hosted!);
  const lacking = sources.filter(({ snapshotOffset }) => snapshotOffset === 0);
  const rows = sources.reduce((sum, { view }) => sum + view.entries, 0);
  if (lacking.length > 0 && rows < SLOW_BUILD_ROWS) return;
  for (const hosted of lacking) rounds?.request(hosted);
  stored.want();
};

export const storeDue = (views: readonly RunningView[], occasion: Occasion): void => {
  for (const { stored, isLive } of views) if (isLive && stored.isDue(occasion)) stored.want();
};

/** Must follow the last snapshots, which would otherwise pass the files. A view that is not written keeps its earlier file. */
export const storeAtStop = async (
  views: readonly RunningView[],
  { cache, clock, scheduler }: PartitionHost,
): Promise<void> => {
  if (cache === null) return;
  while (cache.isWritingView && cache.takesWrites) await pause(scheduler, POLL_MS);
  storeDue(views, 'stop');
  let busyAtMs = clock.monotonicMs();
  while (cache.takesWrites && (cache.isWritingView || views.some(({ stored }) => stored.isWaiting))) {
    const isBusy =
      cache.isWritingView || views.some((view) => view.stored.isWaiting && !view.isIdle && view.waitedMs === 0);
    if (isBusy) busyAtMs = clock.monotonicMs();
    else if (clock.monotonicMs() - busyAtMs >= WHOLE_CUT_WAIT_MS) return;
    await pause(scheduler, POLL_MS);
  }
};
