import { THIS_PROGRAM, asOffset } from '#kernel';
import { firstTopicOf, topicOfSource, type PartitionPlace, type ProjectionDescription, type ViewStats } from '#views';
import type { DerivedDigest, NodeProblem } from '#wire';
import { startText } from '../host-events.js';
import { Tally } from '../memory/accounts.js';
import type { DerivedVersions } from './derived-versions.js';
import type { RunningView } from './running-view.js';
import type { SourceReader } from './source-reader.js';

/** The status warns of a wait for a whole cut from this length on. Shorter ones are usual when a leader changes. */
const WARNED_WAIT_MS = 5_000;

export const sumOf = <Item>(items: readonly Item[], pick: (item: Item) => number): number =>
  items.reduce((sum, item) => sum + pick(item), 0);

/** A live view also lags by the changes that it has applied, and holds back until their transactions are whole. */
export const lagOf = (view: RunningView | null, feeds: readonly SourceReader[] = view?.feeds ?? []): number =>
  sumOf(feeds, ({ commitOffset, input }) =>
    Math.max(0, commitOffset - (view?.isLive ? input.publishedOffset : input.offset)),
  );

export const workingStateOf = ({ heapBytes, dataflow }: RunningView): number => heapBytes + dataflow.bufferBytes;

/** The figures of each partition that the host serves. The working state is divided among them. */
export const partitionsOf = (view: RunningView | null): ViewStats['partitions'] => {
  if (view === null) return [];
  const { partitions } = view.dataflow.result;
  const workingState = Math.round(workingStateOf(view) / partitions.size);
  return [...partitions].map(([partition, { map }]) => {
    const { bytes, parts: memory } = new Tally().addMap(map).add('workingState', workingState);
    const { offset, logTime, digest, entries } = map;
    const commitOffset = asOffset(offset + lagOf(view));
    return { partition, offset, logTime, commitOffset, digest, entries, bytes, memory };
  });
};

export const lateEventsOf = ({ dataflow: { plan, inputs } }: RunningView): number | null =>
  plan.sources.some(({ partials }) => partials !== null) ? sumOf(inputs, ({ lateEvents }) => lateEvents) : null;

/** Describes the view. If none of its partitions on this host is among `places`, the description has no figures. */
export const derivedDescriptionOf = (
  versions: DerivedVersions,
  places?: readonly PartitionPlace[],
): ProjectionDescription => {
  const { name, plans, newest } = versions;
  const rejection = versions.rejection || versions.refusal;
  const topic = firstTopicOf(plans[0]);
  const isAsked = (partition: number): boolean =>
    places?.some((place) => place.topic === topic && place.partition === partition) !== false;
  const served = versions.serving();
  const view = served?.placement.layout.owned.some(isAsked) === true ? served : null;
  const plan = served?.placement.plan ?? plans[0];
  const { lookupNames, sortedNames } = plan.definition.result;
  const reason = versions.halt?.reason ?? view?.haltedError?.message.replace(/^.*? has halted: /, '');
  const isBuilding = view !== null && newest !== null && !newest.isLive && rejection === '';
  const offset = sumOf(newest?.feeds ?? [], ({ input }) => input.offset);
  const target = offset + lagOf(newest);
  // An input has no offset until its first entries are applied.
  const done = sumOf(
    newest?.feeds ?? [],
    ({ input, commitOffset }) => input.offset || input.loadedShare * commitOffset,
  );
  const percent = target === 0 ? 0 : Math.floor((done / target) * 1000) / 10;
  const running = view === null || view.isLive ? 'live' : 'building';
  return {
    view: name,
    topic,
    version: plan.definition.version,
    state: rejection !== '' ? 'rejected' : reason === undefined ? running : 'halted',
    indexes: lookupNames,
    ...(sortedNames.length > 0 && { sorted: sortedNames }),
    archive: false,
    building: isBuilding ? { version: plans[0].definition.version, offset, target, percent, etaSeconds: null } : null,
    halted: reason === undefined ? [] : [{ partition: 0, offset: asOffset(offset), reason }],
    deadLetters: view?.dataflow.deadRows.size ?? 0,
    rejection,
    missedOutcomes: false,
    derived: {
      isPartitioned: plan.isPartitioned,
      isWhole: versions.knowsTies && view?.isWhole !== false,
      waitsFor: view?.waitsFor ?? '',
      ...(view && { start: startText((newest ?? view).stored.whyBuilt) }),
      sources: plan.sources.map((source) => {
        const feeds = view?.feeds.filter(({ input }) => input.source.planned === source) ?? [];
        const broken = feeds.find(({ problem }) => problem !== null);
        return {
          kind: source.partials === null ? 'table' : 'events',
          view: source.partials?.name ?? source.view,
          topic: topicOfSource(source),
          lag: lagOf(view, feeds),
          lateEvents: sumOf(feeds, ({ input }) => input.lateEvents),
          problem: broken === undefined ? '' : `partition ${broken.target.partition}: ${broken.problem!.message}`,
        };
      }),
      publishTo:
        plan.publishTo === null
          ? null
          : { topic: plan.publishTo, lag: view?.publisher?.lag ?? 0, problem: view?.publisher?.problem ?? '' },
    },
  };
};

/** Whether the view waits for a source, and not for its own work, which may go on long after the source has delivered. */
export const isHeldBySource = (view: RunningView): boolean => view.waitedMs > 0 && view.workedMs < WARNED_WAIT_MS;

/** Warns of a view that stands still for the rest of a transaction, or may show a part of one. */
export const waitProblemsOf = (versions: DerivedVersions): NodeProblem[] => {
  const [{ name }, view] = [versions, versions.serving()];
  if (view === null || view.waitsFor === '') return [];
  const isBrief = view.waitedMs < WARNED_WAIT_MS;
  if (view.isWhole) {
    const detail = `view ${name} keeps its last whole state, and waits for ${view.waitsFor}`;
    return isBrief || !isHeldBySource(view) ? [] : [{ code: 'view-held', view: name, detail }];
  }
  const detail = `view ${name} may show a part of a transaction, while it waits for ${view.waitsFor}`;
  return isBrief && view.shown.showsPart ? [] : [{ code: 'view-not-whole', view: name, detail }];
};

/**
 * Returns nothing while the view is changing, lacks a row whose call was stopped, or lacks the changes of a halted join. Hosts of an external
 * topic have their own log times, and are not compared.
 */
export const derivedDigestsOf = ({ name, newest }: DerivedVersions): DerivedDigest[] => {
  if (newest === null || !newest.isSettled || newest.placement.topics.some(({ external }) => external)) return [];
  const { dataflow, feeds, placement } = newest;
  if (dataflow.deadRows.hasOverrun || dataflow.runawayReason !== null) return [];
  const positions = feeds.map(({ target, input }) => [target.id, target.partition, input.sourceId, input.offset]);
  // Another release may store the same rows in other bytes, or may have corrected a result. Its hosts are not compared with this one.
  const inputs = JSON.stringify([THIS_PROGRAM.level, placement.plan.id, positions, dataflow.nextExpiries]);
  return [...dataflow.result.partitions].map(([partition, { map }]) => ({
    view: name,
    partition,
    inputs,
    digest: map.digest,
  }));
};
