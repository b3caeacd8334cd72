import { LEVEL_OF } from '#kernel';
import type { StartStage } from '#wire';
import { NEVER, catchError, endWith, filter, first, firstValueFrom, ignoreElements, merge } from 'rxjs';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';
import type { PartitionStart } from '../partition/starting/partition-start.js';
import { after } from '../partition/scheduled.js';
import type { StartRecords } from '../partition/starting/start-records.js';
import type { SnapshotRounds } from './snapshot-rounds.js';

/** The interval at which a view whose start is not final looks whether its log has been trimmed. */
const CHECK_MS = 30_000;
const RETRY_MS = 1_000;

interface StageParts {
  readonly host: PartitionHost;
  readonly rounds: SnapshotRounds | null;
  /** Whether the version belongs to a release that does not serve yet. */
  readonly isStaged: () => boolean;
}

/** Keeps a partition of a projection and the start records in its log in agreement (libs/wire start-record.ts). */
export const followStartRecords = (start: PartitionStart, parts: StageParts): void => {
  const { version } = start.sources;
  if (version === null || parts.host.bookmarks === undefined) return;
  start.opened.subscribe((partition) => {
    if (partition.external !== null) return;
    partition.applied.pipe(first(() => partition.projection!.isOverruled, null)).subscribe(() => {
      if (partition.isClosed) return;
      const { cause, reason, goodThrough } = partition.projection!.overruled!;
      version.isRecordKnown ||= cause === 'start';
      void start.rebuild({ fault: { partition, reason, goodThrough } });
    });
    void recordStages(partition, version.records, parts);
  });
};

/** Repeats `recordStage` until nothing is left to tell: at an interval, and after each snapshot, since those let the log be trimmed. */
const recordStages = async (hosted: HostedPartition, records: StartRecords, parts: StageParts): Promise<void> => {
  const { host, rounds, isStaged } = parts;
  const written = rounds?.written.pipe(filter((each) => each === hosted)) ?? NEVER;
  const closed = hosted.applied.pipe(
    ignoreElements(),
    catchError(() => NEVER),
    endWith(null),
  );
  for (let delayMs = 0; !hosted.isClosed;) {
    await firstValueFrom(merge(after(host.scheduler, delayMs), written, closed));
    const { snapshotOffset } = hosted;
    const checkMs = isStaged() ? RETRY_MS : CHECK_MS;
    try {
      if (hosted.isClosed || (await recordStage(hosted, records, parts))) return;
      delayMs = hosted.snapshotOffset === snapshotOffset ? checkMs : 0;
    } catch {
      delayMs = RETRY_MS;
    }
  }
};

/**
 * Tells the log how far the version has got, so that no host without its states lets it begin again in silence. Returns whether nothing
 * is left to tell.
 */
const recordStage = async (
  hosted: HostedPartition,
  records: StartRecords,
  { host, rounds, isStaged }: StageParts,
): Promise<boolean> => {
  const { definition, start, isOverruled } = hosted.projection!;
  if (hosted.level < LEVEL_OF.startRecords || isOverruled || hosted.haltedError !== null) return false;
  const { firstOffset } = await host.log.extent(hosted.target);
  // The record must not wait for the first trim, or a loss of the snapshots just after it would let the version begin again.
  const isTrimmed = firstOffset > start.firstOffset || rounds?.letsLogBeTrimmed(hosted) === true;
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
  // A staged version has given no answer, and its predecessor still counts. If its only host loses its disk, it may thus begin again.
  const stage: StartStage = isTrimmed && hosted.snapshotOffset > 0 && !isStaged() ? 'final' : 'built';
  if (last?.stage !== stage && !hosted.isClosed) await records.append(last, { ...start, stage });
  return false;
};
