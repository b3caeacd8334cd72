/* Tells how far a host has got with the views of a release, and what is wrong with them. */
import { NO_OFFSET, confidential, revealed, viewNameOf } from '#kernel';
import type { LogTopic } from '#command-log';
import { choicesFor, type Progress } from '#view-files';
import { StreamDefinition, type Indexes, type PlannedViews } from '#views';
import type { DerivedVersions } from './derived/derived-versions.js';
import { isOpen } from './partition/hosted-view.js';
import { firstTopicsOf } from './planned-code.js';
import type { ProjectedView } from './projections/projected-view.js';
import { rejectionOf } from './projections/projection-versions.js';

export const joinedProgress = (all: readonly Progress[]): Progress => ({
  faults: [...new Set(all.flatMap(({ faults }) => faults))],
  waits: [...new Set(all.flatMap(({ waits }) => waits))],
  isIdle: all.every(({ waits, isIdle }) => waits.length === 0 || isIdle === true),
});

const faultOf = (view: string, fault: string): Progress => {
  // The hosts' own advice is for `--views`.
  const [finding] = fault.includes(' would forget ') ? fault.split('. ', 1) : [];
  return { faults: [`view ${view}: ${finding === undefined ? fault : `${finding}. ${choicesFor(view)}`}`], waits: [] };
};

export const progressOfProjection = (view: ProjectedView): Progress => {
  const name = viewNameOf(view.definitions[0].id);
  const { rejection, halted, building } = view.report().description;
  const starts = [...(view.newest?.starts.values() ?? [])];
  const unbuildable = starts.find(({ lacksSource }) => lacksSource)?.fault?.detail;
  const ofNewest = halted.find(({ reason }) => reason.startsWith(`version ${view.definitions[0].version}:`));
  const fault = rejection || (ofNewest?.reason ?? unbuildable);
  if (fault !== undefined) return faultOf(name, fault);
  if (view.definitions[0] instanceof StreamDefinition) {
    // A stream need not have caught up with its log, but it must have begun.
    const hasBegun = view.older === null && starts.every(({ served }) => served !== null);
    return { faults: [], waits: hasBegun ? [] : [`${name} is being handed over`] };
  }
  const waits = view.caughtUp ? [] : [`${name} ${Math.floor(building?.percent ?? 100)} %`];
  return { faults: [], waits, isIdle: view.waitsForOthers };
};

export const progressOfDerived = (versions: DerivedVersions, nowMs: number): Progress => {
  const { name, newest } = versions;
  const { rejection, halted, building } = versions.report().description;
  const fault = rejection || (halted.at(0)?.reason ?? versions.halt?.reason ?? newest?.haltedError?.message);
  if (fault !== undefined) return faultOf(name, fault);
  if (newest === null || (newest.isLive && versions.older === null)) return { faults: [], waits: [] };
  return {
    faults: [],
    waits: [`${name} ${Math.floor(building?.percent ?? 0)} %`],
    isIdle: !newest.isBuildingAt(nowMs),
  };
};

export const progressOfIndexes = (view: string, all: readonly Indexes[]): Progress => {
  const stopped = all.find(({ isBuilt, isBuilding }) => !isBuilt && !isBuilding);
  if (stopped !== undefined)
    return faultOf(view, `its indexes cannot be built: ${stopped.haltReason ?? stopped.stopped?.message}`);
  const percents = all.filter(({ isBuilding }) => isBuilding).map(({ builtPercent }) => builtPercent);
  return { faults: [], waits: percents.length === 0 ? [] : [`the indexes of ${view} ${Math.min(...percents)} %`] };
};

/** Returns what would keep the streams from running. They are not built before the switch, so a host would find it out too late. */
export const obstaclesOfStreams = (views: PlannedViews, topics: readonly LogTopic[]): string[] => {
  const topicNamed = (name: string): LogTopic | undefined => topics.find((topic) => topic.name === name);
  const declared = firstTopicsOf(views);
  return views.projections.flatMap((stream) => {
    if (!(stream instanceof StreamDefinition)) return [];
    return [
      rejectionOf(stream, topicNamed(stream.topic), topics) || [],
      stream.writtenTopics.flatMap((name) =>
        topicNamed(name) ? [] : `there is no topic ${name}. Declare it, or create it first`,
      ),
      stream.lookedUp.flatMap((name) =>
        topicNamed(name) || declared.has(name) ? [] : `there is no view ${name} to look up`,
      ),
    ]
      .flat()
      .map((obstacle) => `view ${stream.name}: ${obstacle}`);
  });
};

/** The events that a view has skipped, or the rows that it has left out. */
export interface Skips {
  readonly count: number;
  readonly example: string;
}

/** Returns the skips by the names of the views. Those of a hidden projection count for its derived view. */
export const skipsOf = (
  projected: readonly ProjectedView[],
  derived: Iterable<DerivedVersions>,
): Map<string, Skips> => {
  const skips = new Map<string, Skips>();
  const add = (view: string, count: number, example: () => string | undefined): void => {
    const known = skips.get(view);
    if (count > 0) skips.set(view, { count: count + (known?.count ?? 0), example: known?.example ?? example() ?? '' });
  };
  const first = { partition: 0, after: NO_OFFSET, limit: 1 };
  for (const { serving, definitions } of projected)
    for (const { projection } of serving?.partitions.filter(isOpen) ?? [])
      add(
        viewNameOf(definitions[0].id),
        projection!.parkedCount,
        () => projection!.parkedEvents(first).events[0]?.error,
      );
  for (const versions of derived) {
    const { deadRows } = versions.serving()?.dataflow ?? {};
    add(versions.name, deadRows?.size ?? 0, () => deadRows!.page(first).events[0]?.error);
  }
  return skips;
};

export const skipsFault = (view: string, { count, example }: Skips, before: number): string =>
  `view ${view} skips ${count} events or rows, where the serving code skips ${before}: ${confidential(['*'], revealed(example))}. Correct it, or pass --allow-skipped`;
