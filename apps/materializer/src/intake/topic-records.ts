import type { CommandLog, LogTopic } from '#command-log';
import { asOffset } from '#kernel';
import { batchIsControl, forEachBatch } from '#wire';

const PAGE = { maxBytes: 64 * 1024, maxWaitMs: 0, isStored: true };

/** Whether the topic has a record, or may have had one. */
export const hasRecords = async (
  log: CommandLog,
  { name: topic, id, partitions }: Pick<LogTopic, 'name' | 'id' | 'partitions'>,
): Promise<boolean> => {
  for (let partition = 0; partition < partitions; partition++) {
    const target = { topic, id, partition };
    const { offset: end } = await log.barrier(target, { isUntimed: true });
    let isFound = (await log.extent(target)).firstOffset > 1;
    for (let from = asOffset(1); from <= end && !isFound;) {
      const { batches, nextOffset } = await log.fetch(target, from, { ...PAGE, isCommitted: true });
      forEachBatch(batches, (at) => void (isFound ||= !batchIsControl(batches, at)));
      from = nextOffset;
    }
    if (isFound) return true;
  }
  return false;
};
