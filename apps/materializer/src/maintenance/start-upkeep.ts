import { LEVEL_OF } from '#kernel';
import type { StartStage } from '#wire';
import { first } from 'rxjs';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';
import type { PartitionStart } from '../partition/starting/partition-start.js';
import { after } from '../partition/scheduled.js';
import type { StartRecords } from '../partition/starting/start-records.js';
import type { SnapshotRounds } from './snapshot-rounds.js';

/** The interval at which a view whose start is not final looks whether its log has been trimmed. */
const CHECK_MS = 30_000;
const RETRY_MS = 1_000;

/** Keeps a partition of a projection and the start records in its log in agreement (libs/wire start-record.ts). */
export const followStartRecords = (start: PartitionStart, host: PartitionHost, rounds: SnapshotRounds | null): void => {
  const { version } = start.sources;
  if (version === null || host.bookmarks === undefined) return;
  start.opened.subscribe((partition) => {
    if (partition.external !== null) return;
    partition.applied.pipe(first(() => partition.projection!.isOverruled, null)).subscribe(() => {
      if (partition.isClosed) return;
      const { cause, reason, goodThrough } = partition.projection!.overruled!;
      version.isRecordKnown ||= cause === 'start';
      void start.rebuild({ fault: { partition, reason, goodThrough } });
    });
    const checkIn = (delayMs: number): void =>
      partition.subscriptions.add(
        after(host.scheduler, delayMs).subscribe(() =>
          recordStage(partition, version.records, { host, rounds }).then(
            (isDone) => isDone || checkIn(CHECK_MS),
            () => checkIn(RETRY_MS),
          ),
        ),
      );
    checkIn(0);
  });
};

/**
 * Tells the log how far the version has got, so that no host without its states lets it begin again in silence. Returns whether nothing
 * is left to tell.
 */
const recordStage = async (
  hosted: HostedPartition,
  records: StartRecords,
  { host, rounds }: { readonly host: PartitionHost; readonly rounds: SnapshotRounds | null },
): Promise<boolean> => {
  const { definition, start, isOverruled } = hosted.projection!;
  if (hosted.level < LEVEL_OF.startRecords || isOverruled || hosted.haltedError !== null) return false;
  const { firstOffset } = await host.log.extent(hosted.target);
  const isTrimmed = firstOffset > start.firstOffset;
  if (!isTrimmed && definition.migration === null) return false;
  // Other hosts may have no other way to these states.
  if (hosted.snapshotOffset === 0) await rounds?.take(hosted);
  const last = await records.last();
  if (last?.stage === 'final') return true;
  // The view must have met the last record, which might overrule it, and must not be stuck before the log's start.
  const { offset } = await host.log.barrier(hosted.target, { isUntimed: true });
  if (hosted.view.offset < offset)
    await new Promise<void>((resolve, reject) => {
      hosted.waiters.add(offset, CHECK_MS, (error) => (error === null ? resolve() : reject(error)));
    });
  const stage: StartStage = isTrimmed && !definition.isDraft && hosted.snapshotOffset > 0 ? 'final' : 'built';
  if (last?.stage !== stage && !hosted.isClosed) await records.append(last, { ...start, stage });
  return false;
};
