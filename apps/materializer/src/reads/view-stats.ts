import type { PartitionDescription } from '#command-log';
import { NO_OFFSET, SLOTS, logTimeNow, type Clock, type Offset } from '#kernel';
import type { SnapshotSource } from '#snapshots';
import { totalsOf, type ViewStats } from '#views';
import type { ViewCopy, ViewReport } from '#wire';
import { tallyOf } from '../memory/accounts.js';
import { startText } from '../host-events.js';
import { isOfStream, type HostedPartition } from '../partition/hosted-partition.js';
import { isOpen, type HostedView } from '../partition/hosted-view.js';
import type { PartitionStart } from '../partition/starting/partition-start.js';
import type { SnapshotStore } from '../snapshots/snapshot-store.js';
import { streamStatsOf } from './stream-figures.js';
import type { PartitionStats } from '../partition/served-view.js';

/** A version that has handed over is not behind, since the further records are those of its successor. */
const commitOffsetOf = ({ handover, view, backlog }: HostedPartition): Offset =>
  handover.versions === null ? backlog.commitOffset : view.offset;

export const partitionStatsOf = ({ name, partitions }: HostedView, clock: Clock): PartitionStats[] =>
  partitions.filter(isOpen).map((hosted) => {
    const { partition, view, applier, projection, stream, archiver, isArchiveComplete } = hosted;
    const commitOffset = commitOffsetOf(hosted);
    const behind = commitOffset > view.offset;
    return {
      view: name,
      partition,
      offset: view.offset,
      commitOffset,
      lagSeconds: behind ? Math.max(0, logTimeNow(clock) - hosted.logTime) / 1000 : 0,
      entries: applier.entries,
      bytes: tallyOf([hosted]).bytes,
      parked: projection?.parkedCount ?? null,
      lateEvents: stream?.note.lateEvents ?? null,
      ...(isOfStream(hosted) && { stream: streamStatsOf(hosted, clock.monotonicMs()) }),
      archiveIncomplete: archiver === null ? null : Number(!isArchiveComplete),
    };
  });

/** Adds up the figures of a view for a client that asks for it. */
export const statsOf = (name: string, { topic, definition, partitions }: HostedView): ViewStats => {
  const stats = partitions.filter(isOpen).map((hosted) => {
    const { partition, view, liveEntries } = hosted;
    const { bytes, parts: memory } = tallyOf([hosted]);
    return {
      partition,
      offset: view.offset,
      logTime: hosted.logTime,
      commitOffset: commitOffsetOf(hosted),
      digest: view.digest,
      entries: liveEntries,
      bytes,
      memory,
      ...(definition === null && {
        expiryCounts: { ...view.expiryCounts, expiring: view.expiryCounts.expiring - (view.entries - liveEntries) },
      }),
    };
  });
  const starts = partitions.map((hosted) => hosted?.content.whyIndexesBuilt).filter((why) => why !== undefined);
  const by = partitions.find(isOpen)?.content.fields?.rule.by;
  return {
    view: name,
    topic,
    ...(by && { by }),
    ...(starts.length > 0 && { indexesStart: startText(starts.find((why) => why !== null) ?? null) }),
    kind: definition === null ? 'map' : 'projection',
    slots: SLOTS,
    ...totalsOf(stats),
  };
};

const stateOf = (
  { projection, stream, isQueueFull, lastingStall, isArchiveComplete }: HostedPartition,
  start: PartitionStart,
): ViewCopy['state'] => {
  // A full archive queue stops the view, too. The outbox of a stream is also full whenever its source is faster.
  if (projection?.halt || (stream === null ? isQueueFull : lastingStall !== null)) return 'halted';
  if (!start.isReady) return 'building';
  return isArchiveComplete ? 'ready' : 'archiving';
};

/** The report about a view for the leader of group 0. */
export const viewReportOf = (
  { name, partitions, starts }: HostedView,
  described: readonly PartitionDescription[],
  store: SnapshotStore | null,
): ViewReport => ({
  name,
  copies: [...starts].map(([partition, start]) => {
    const hosted = partitions[partition];
    const { group } = described[partition];
    // A partition that is being built may need all of the log.
    if (hosted === null) {
      const lacks = start.lacksSource && ({ lacks: 'source' } as const);
      return { group, state: 'building', offset: NO_OFFSET, snapshotOffsets: [], bytes: 0, ...lacks };
    }
    const { view, source, handover } = hosted;
    return {
      group,
      state: stateOf(hosted, start),
      offset: view.offset,
      snapshotOffsets: store?.reportedOffsets(source) ?? [],
      bytes: view.bytes,
      ...(!hosted.isArchiveComplete && { lacks: 'archive' }),
      ...(view.compacted.isConverted && hosted.snapshotOffset > 0 && { isConverted: true }),
      ...(handover.versions && { handsOverTo: handover.versions.to }),
      ...(hosted.split.to > 0 && { sharedPercent: start.isReady ? hosted.split.percent : 0 }),
    };
  }),
});

/** Versions that this host has only snapshots of count as halted. So the last host that has their states does not give up its partition. */
export const dormantReportsOf = (
  sources: readonly SnapshotSource[],
  described: readonly PartitionDescription[],
  store: SnapshotStore,
): ViewReport[] =>
  [...new Set(sources.map(({ view }) => view))].map((name) => ({
    name,
    copies: sources.flatMap((source) => {
      const [snapshotOffsets, place] = [store.offsets(source), described.at(source.partition)];
      if (source.view !== name || snapshotOffsets.length === 0 || place === undefined) return [];
      return { group: place.group, state: 'halted', offset: snapshotOffsets[0], snapshotOffsets, bytes: 0 } as const;
    }),
  }));

/** Returns reports that keep the logs of these partitions from being trimmed. `described` has the partitions by the id of their topic. */
export const awaitedReportsOf = (
  sources: readonly SnapshotSource[],
  described: ReadonlyMap<string, readonly PartitionDescription[]>,
): ViewReport[] =>
  Array.from(
    Map.groupBy(sources, ({ view }) => view),
    ([name, own]) => ({
      name,
      copies: own.flatMap(({ topicId, partition }) => {
        const place = described.get(topicId)?.at(partition);
        return place
          ? ({ group: place.group, state: 'building', offset: NO_OFFSET, snapshotOffsets: [], bytes: 0 } as const)
          : [];
      }),
    }),
  );
