import type { TopicEntry } from '#cluster';
import { asOffset, type LogTime } from '#kernel';
import type { OfflineLog } from '#replica';
import { ControlKind, batchChangesCount, batchCounts, encodeCounts } from '#wire';

/*
 * A split (libs/kernel lineage.ts) is recorded in several logs, which a restore or a salvage may have up to different moments. The metadata
 * decides: a split that it has not published is cancelled, and its fences are cut off. One that it has published is completed in every log.
 */

export const isUnpublishedFence = (batch: Uint8Array, { partitions }: TopicEntry): boolean =>
  batchChangesCount(batch) && batchCounts(batch).to > partitions.length;

const splitsLackedBy = (log: Pick<OfflineLog, 'split'>, { splits = [] }: TopicEntry, partition: number) =>
  splits.filter(({ to }) => partition < to && (log.split?.partitions ?? 0) < to);

/** Returns the last offset that the log may keep. Batches in the place of a published fence were never committed. */
export const lastKeptOffset = (
  log: Pick<OfflineLog, 'split' | 'lastOffset'>,
  topic: TopicEntry,
  partition: number,
): number => {
  if (log.split !== null && log.split.partitions > topic.partitions.length) return log.split.offset - 1;
  const [next] = splitsLackedBy(log, topic, partition);
  return Math.min(log.lastOffset, (next?.fences[partition] ?? Infinity) - 1);
};

/** Appends the fences and the birth that the log lacks. A birth gets `logTime`, which no parent's log has passed. */
export const completeSplits = async (
  log: OfflineLog,
  { topic, partition, logTime }: { readonly topic: TopicEntry; readonly partition: number; readonly logTime: LogTime },
): Promise<void> => {
  for (const split of splitsLackedBy(log, topic, partition)) {
    const fence = split.fences[partition % split.from];
    const isParent = partition < split.from;
    await log.appendControl({
      kind: isParent ? ControlKind.Fence : ControlKind.Birth,
      payload: encodeCounts(split),
      offset: isParent ? fence : asOffset(fence + 1),
      logTime: isParent ? log.logTime : logTime,
    });
  }
};
