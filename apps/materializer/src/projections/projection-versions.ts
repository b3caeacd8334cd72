import { TidelineError, asLogTime, pause, ownerOfPartials, viewNameOf, viewVersionOf, type Offset } from '#kernel';
import { stableOffsetOf, type LogTopic } from '#command-log';
import {
  StreamDefinition,
  lastingRefusal,
  versionRejection,
  type PartitionPlace,
  type ProjectionBuilding,
  type ProjectionDefinition,
  type ProjectionDescription,
} from '#views';
import type { NodeProblem } from '#wire';
import type { Subject } from 'rxjs';
import { canBeginElsewhere } from './other-partitions.js';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';
import { isOpen, type HostedView } from '../partition/hosted-view.js';
import { streamFiguresOf } from '../reads/stream-figures.js';
import type { HostEvent } from '../host-events.js';

/** A version takes over when it lags by at most this many records. A linearizable read waits for the rest as usual. */
export const SWAP_LAG_RECORDS_MAX = 1000;
const PROGRESS_MS = 100;
/** The interval at which a version that has caught up asks about the partitions of other hosts. */
const ELSEWHERE_POLL_MS = 1000;
/** Number of earlier versions whose snapshots are removed. */
const DISCARDED_VERSIONS_BACK = 8;

/** The part of ViewHost that opens and closes versions. */
export interface VersionHost {
  readonly events: Subject<HostEvent>;
  readonly hosted: ReadonlyMap<string, HostedView>;
  openVersion(definition: ProjectionDefinition, topic: LogTopic): HostedView;
  /** With `hasSuccessor`, reads that wait on the view move to its successor. */
  closeVersion(view: HostedView, hasSuccessor: boolean): void;
  /** Removes this host's snapshots of versions that are no longer served, after a snapshot of the served view `by`. */
  discardSnapshots(ids: readonly string[], by: HostedView, topic: LogTopic): Promise<void>;
  /** Removes the snapshots of the states that a version has just migrated, so that corrected code migrates them again. */
  discardMigrated(view: HostedView): Promise<void>;
}

interface ProjectedView {
  readonly name: string;
  /** Newest first. */
  definitions: readonly ProjectionDefinition[];
  /** The id of the topic for which the versions were opened; null while none is. */
  topicId: string | null;
  /** The newest version, while it is open. A rejected one is closed if an earlier version is hosted. */
  newest: HostedView | null;
  /** A registered version that serves until the newest has caught up. */
  older: HostedView | null;
  caughtUp: boolean;
  /** The log ends of this host's partitions at the last poll; null before the first. */
  targets: ReadonlyMap<number, Offset> | null;
  /** Time and total offset at which the newest version was open in all partitions, from which its speed is computed. */
  began: { readonly ms: number; readonly offset: number } | null;
  /** Why no version is hosted; empty if one is. */
  rejection: string;
  /** Why the newest version cannot begin; empty if it can. The older one serves on. */
  refusal: string;
  /** The rejection that the host's events have told of. */
  announced: string;
}

/**
 * Decides which version of each projection is served. A new version is built beside the old one, from its own snapshot or its beginning
 * (version-beginning.ts). Each host switches by itself, in one turn, once it has caught up. Until then the old version serves, if it is
 * registered, and it does so for good if the new one is rejected.
 */
export class ProjectionVersions {
  private views: readonly ProjectedView[];
  private topics: readonly LogTopic[] = [];
  private closed = false;

  constructor(
    definitions: readonly ProjectionDefinition[],
    private readonly host: VersionHost,
    private readonly options: Pick<PartitionHost, 'log' | 'bookmarks' | 'clock' | 'scheduler'>,
  ) {
    this.views = [...versionsByName(definitions)].map(([name, versions]) => projectedView(name, versions));
  }

  /**
   * Replaces all registered classes. A served version continues until its successor has caught up with the log.
   * @throws TidelineError `bad-option`; nothing has changed then
   */
  change(definitions: readonly ProjectionDefinition[]): void {
    const byName = versionsByName(definitions);
    for (const view of this.views)
      if (byName.get(view.name)?.[0].topic !== view.definitions[0].topic) this.closeVersions(view);
    this.views = [...byName].map(([name, versions]) => {
      const view = this.views.find((each) => each.name === name);
      if (view === undefined || (view.newest ?? view.older) === null) return projectedView(name, versions);
      if (view.definitions[0].id !== versions[0].id) this.buildSuccessor(view, versions);
      return view;
    });
    this.follow(this.topics);
  }

  /** Builds the view's new class while the current one keeps serving. */
  private buildSuccessor(view: ProjectedView, versions: readonly ProjectionDefinition[]): void {
    const { host } = this;
    const served = view.caughtUp ? view.newest : view.older;
    view.definitions = versions;
    view.refusal = '';
    if (served === null) return this.closeVersions(view);
    if (served !== view.newest && view.newest !== null) host.closeVersion(view.newest, true);
    view.caughtUp = served.name === versions[0].id;
    view.newest = served;
    view.older = view.targets = view.began = null;
    if (view.caughtUp) return;
    const topic = this.topics.find(({ id }) => id === served.topicId)!;
    view.older = served;
    view.newest = host.openVersion(versions[0], topic);
    void this.catchUp(view, topic);
  }

  follow(topics: readonly LogTopic[]): void {
    this.topics = topics;
    for (const view of this.views) {
      const [definition, previous] = view.definitions;
      const topic = topics.find(({ name }) => name === definition.topic);
      const rejection = rejectionOf(definition, topic, topics);
      if (topics.length > 0) this.announce(view, rejection, topic === undefined ? definition.topic : null);
      view.rejection = rejection;
      // A topic that was deleted and made again is another one.
      if (rejection !== '' || (view.topicId !== null && view.topicId !== topic!.id)) this.closeVersions(view);
      if (rejection !== '') continue;
      if (view.topicId === null) {
        view.topicId = topic!.id;
        view.newest = this.host.openVersion(definition, topic!);
        if (previous !== undefined) view.older = this.host.openVersion(previous, topic!);
        void this.catchUp(view, topic!);
      }
    }
  }

  /** Tells of a new rejection. The event is deferred, because the first topics may arrive while the host is being constructed. */
  private announce(view: ProjectedView, reason: string, missingTopic: string | null): void {
    if (reason === view.announced) return;
    view.announced = reason;
    if (reason === '') return;
    this.options.scheduler.defer(() =>
      this.host.events.next({ type: 'view-rejected', view: view.name, reason, missingTopic }),
    );
  }

  private closeVersions(view: ProjectedView): void {
    const { host } = this;
    if (view.newest) host.closeVersion(view.newest, false);
    if (view.older) host.closeVersion(view.older, false);
    view.topicId = view.newest = view.older = view.began = null;
    view.refusal = '';
    view.caughtUp = false;
    view.targets = null;
  }

  /** Follows the newest version until it has caught up with the log, and lets it take over. */
  private async catchUp(view: ProjectedView, topic: LogTopic): Promise<void> {
    const { host } = this;
    const { log, clock, scheduler } = this.options;
    const newest = view.newest!;
    const partitions = (): HostedPartition[] => newest.partitions.filter(isOpen);
    const reached = (lag: number, withoutTarget: boolean): boolean =>
      partitions().every(({ partition, view: map }) => {
        const target = view.targets?.get(partition);
        return target === undefined ? withoutTarget : map.offset + lag >= target;
      });
    for (;;) {
      if (!this.followRefusals(view)) return;
      // Once the previous targets are reached, the log ends are polled again. A partition that has come since gets its first target then.
      const hasReachedTargets = view.targets !== null && reached(0, true);
      if (partitions().length === newest.starts.size && (view.targets === null || hasReachedTargets)) {
        view.began ??= { ms: clock.monotonicMs(), offset: appliedBy(partitions()) };
        const barriers = await Promise.all(
          [...newest.starts.keys()].map(async (partition) => {
            return [partition, stableOffsetOf(await log.barrier({ topic: topic.name, partition }))] as const;
          }),
        ).catch(() => null);
        if (this.closed || view.newest !== newest) return;
        if (barriers !== null) {
          view.targets = new Map(barriers);
          for (const hosted of partitions()) hosted.logEnd ??= view.targets.get(hosted.partition) ?? null;
          if (hasReachedTargets && reached(SWAP_LAG_RECORDS_MAX, false)) {
            const mayTakeOver = view.older === null || (await canBeginElsewhere(newest, this.options));
            if (this.closed || view.newest !== newest) return;
            if (mayTakeOver) break;
            await pause(scheduler, ELSEWHERE_POLL_MS);
          }
        }
      }
      await pause(scheduler, PROGRESS_MS);
      if (this.closed || view.newest !== newest) return;
    }
    view.caughtUp = true;
    const { older } = view;
    view.older = null;
    if (older) host.closeVersion(older, true);
    const [{ name, version }] = view.definitions;
    host.events.next({ type: 'version-served', view: name, version });
    while (version > 1 && older === null && !(await canBeginElsewhere(newest, this.options))) {
      await pause(scheduler, ELSEWHERE_POLL_MS);
      if (this.closed || view.newest !== newest) return;
    }
    await host.discardSnapshots(
      versionsBelow(version).map((one) => `${name}@${one}`),
      newest,
      topic,
    );
  }

  /** Acts on versions that cannot begin in one of their partitions. Returns false if it has closed the newest. */
  private followRefusals(view: ProjectedView): boolean {
    const { host } = this;
    const newest = view.newest!;
    if (view.older !== null && refusalOf(view.older) !== '') {
      host.closeVersion(view.older, true);
      view.older = null;
    }
    const refusal = refusalOf(newest);
    if (refusal !== '' && view.refusal === '')
      host.events.next({ type: 'version-rejected', view: viewNameOf(newest.name), reason: refusal });
    view.refusal = refusal;
    const isOther = ({ name, topicId }: HostedView): boolean =>
      topicId === newest.topicId &&
      viewNameOf(name) === viewNameOf(newest.name) &&
      viewVersionOf(name) !== viewVersionOf(newest.name);
    // Without another version the refused one stays open. That holds the log, from which its predecessor's snapshots go on.
    if (refusal === '' || (view.older === null && ![...host.hosted.values()].some(isOther))) return true;
    void host.discardMigrated(newest);
    host.closeVersion(newest, false);
    view.newest = view.targets = view.began = null;
    return false;
  }

  get names(): string[] {
    return this.views.map(({ name }) => name);
  }

  /** Returns the version that is served under this name, or null if none is hosted. */
  serving(name: string): HostedView | null {
    const view = this.views.find((each) => each.name === name);
    if (view === undefined || view.rejection !== '') return null;
    if (view.refusal !== '') return view.older;
    return view.caughtUp ? view.newest : (view.older ?? view.newest);
  }

  /** Returns the error for reads of a projection that is not hosted, or null if it is hosted or unknown. Feeds name hidden ones by id. */
  rejectionOf(name: string): TidelineError | null {
    const view = this.views.find((each) => each.name === name || each.definitions[0].id === name);
    if (view?.refusal) return versionRejection(`view ${viewNameOf(name)} is not hosted: ${view.refusal}`);
    return view?.rejection ? lastingRefusal(`view ${name} is not hosted: ${view.rejection}`) : null;
  }

  /** Returns why the projection's newest version cannot begin; empty if it can. */
  refusalOf(name: string): string {
    return this.views.find((each) => each.name === name)?.refusal ?? '';
  }

  /** Whether this version is open only to hold the log. */
  isRefused(hosted: HostedView): boolean {
    return this.views.some((view) => view.newest === hosted && view.refusal !== '');
  }

  /** Whether the partition has applied only part of its log, and no older version can serve instead. */
  isFirstBuild(hosted: HostedView, { startOffset, logEnd, view: map }: HostedPartition): boolean {
    return (
      startOffset === 0 &&
      (logEnd === null || map.offset < logEnd) &&
      this.views.some((view) => view.newest === hosted && !view.caughtUp && view.older === null)
    );
  }

  /** Whether another version is served in this one's place, so that its lag does not affect readiness. */
  isBuilding(hosted: HostedView): boolean {
    return this.views.some((view) => view.newest === hosted && this.serving(view.name) !== hosted);
  }

  /** `places` restricts the figures to these partitions. By default they cover all partitions on this host. */
  descriptions(places?: readonly PartitionPlace[]): ProjectionDescription[] {
    return this.views.map((view) => {
      const [definition] = view.definitions;
      const served = this.serving(view.name);
      const isAsked = (partition: number): boolean =>
        places?.some((place) => place.topic === definition.topic && place.partition === partition) !== false;
      const partitionsOf = (hosted: HostedView): HostedPartition[] =>
        hosted.partitions.filter(isOpen).filter(({ partition }) => isAsked(partition));
      const isReplaced = ({ stream }: HostedPartition): boolean => stream?.hasGivenWay === true && view.newest !== null;
      const halted = [
        ...(view.older === null
          ? []
          : haltsOf(
              view.older,
              partitionsOf(view.older).filter((each) => !isReplaced(each)),
            )),
        ...(view.newest === null ? [] : haltsOf(view.newest, partitionsOf(view.newest))),
      ];
      const rejection = view.rejection || view.refusal;
      const since = served === null ? 0 : sinceOf(partitionsOf(served));
      return {
        view: view.name,
        topic: definition.topic,
        version: served === null ? definition.version : versionOf(served),
        state:
          rejection !== ''
            ? 'rejected'
            : halted.length > 0
              ? 'halted'
              : view.caughtUp || view.older !== null
                ? 'live'
                : 'building',
        indexes: definition.lookupNames,
        ...(definition.sortedNames.length > 0 && { sorted: definition.sortedNames }),
        archive: definition.archive,
        building:
          view.caughtUp || view.newest === null || rejection !== ''
            ? null
            : this.progressOf(view, partitionsOf(view.newest)),
        halted,
        deadLetters: served === null ? 0 : parkedBy(partitionsOf(served)),
        rejection,
        ...(since > 0 && { eventsSince: asLogTime(since) }),
        ...(definition instanceof StreamDefinition && {
          stream: streamFiguresOf(
            definition,
            [view.older, view.newest].flatMap((each) => (each === null ? [] : partitionsOf(each))),
            rejection !== '',
          ),
        }),
        missedOutcomes: served !== null && partitionsOf(served).some((hosted) => this.missedOutcomes(hosted)),
      };
    });
  }

  /** Whether the topic is known to have conditions in the part of its log that the partition applied by the old rule. */
  private missedOutcomes({ view: { rule }, target }: HostedPartition): boolean {
    const first = this.host.hosted.get(target.topic)?.partitions[target.partition]?.view.outcomes.firstCondition ?? 0;
    return first > 0 && (rule.changeOffset > 0 ? first < rule.changeOffset : rule.mayBeOld);
  }

  /** The faults of projections. Those of hidden ones are faults of their derived views. */
  problems(): NodeProblem[] {
    if (this.topics.length === 0) return [];
    return this.descriptions().flatMap(({ view, version, rejection, halted }) => {
      if (ownerOfPartials(view) !== null) return [];
      const halts = halted.map(({ partition, offset, reason }) => ({
        code: 'view-halted',
        view,
        detail: `view ${view} halted at ${partition}:${offset}: ${reason}`,
      }));
      if (rejection === '') return halts;
      return [rejectionProblem(view, this.serving(view) === null ? null : version, rejection), ...halts];
    });
  }

  private progressOf(view: ProjectedView, partitions: readonly HostedPartition[]): ProjectionBuilding {
    const offset = appliedBy(partitions);
    const targets = partitions.map(({ partition, backlog }) =>
      Math.max(view.targets?.get(partition) ?? 0, backlog.commitOffset),
    );
    const target = targets.reduce((sum, one) => sum + one, 0);
    const elapsedMs = view.began === null ? 0 : this.options.clock.monotonicMs() - view.began.ms;
    const done = view.began === null ? 0 : offset - view.began.offset;
    return {
      version: view.definitions[0].version,
      offset,
      target,
      percent: target === 0 ? 0 : Math.floor((Math.min(offset, target) / target) * 1000) / 10,
      etaSeconds: done > 0 && elapsedMs > 0 ? Math.ceil(((target - offset) / done) * (elapsedMs / 1000)) : null,
    };
  }

  close(): void {
    this.closed = true;
  }
}

/** `served` is the version that answers reads instead of the rejected one; null: none does. */
export const rejectionProblem = (view: string, served: number | null, reason: string): NodeProblem => ({
  code: 'view-rejected',
  view,
  detail: `view ${view} ${served === null ? 'is not hosted' : `stays at version ${served}`}: ${reason}`,
});

const refusalOf = ({ starts }: HostedView): string =>
  [...starts.values()].find(({ rejection }) => rejection !== null)?.rejection ?? '';

/** Returns the log time from which all these partitions have every event; 0: they have their whole history. */
const sinceOf = (partitions: readonly HostedPartition[]): number =>
  partitions.reduce((latest, { projection }) => Math.max(latest, projection!.start.since ?? 0), 0);

const projectedView = (name: string, definitions: readonly ProjectionDefinition[]): ProjectedView => ({
  name,
  definitions,
  topicId: null,
  newest: null,
  older: null,
  caughtUp: false,
  targets: null,
  began: null,
  rejection: 'the topics are not known yet',
  refusal: '',
  announced: '',
});

/** Returns the earlier versions that may have left snapshots, newest first. */
const versionsBelow = (version: number): number[] =>
  Array.from({ length: Math.min(version - 1, DISCARDED_VERSIONS_BACK) }, (_, i) => version - 1 - i);

/** Groups definitions by name, newest version first. The version that the newest migrates from is registered with it. @throws TidelineError `bad-option` */
export const versionsByName = (
  definitions: readonly ProjectionDefinition[],
): Map<string, readonly ProjectionDefinition[]> => {
  const byName = new Map<string, ProjectionDefinition[]>();
  for (const definition of definitions) {
    const versions = byName.get(definition.name) ?? [];
    if (versions.some(({ version }) => version === definition.version)) {
      throw new TidelineError('bad-option', `view ${definition.name} has two classes of version ${definition.version}`);
    }
    if (versions.some(({ topic }) => topic !== definition.topic)) {
      throw new TidelineError('bad-option', `the versions of view ${definition.name} are of different topics`);
    }
    byName.set(definition.name, [...versions, definition]);
  }
  for (const [name, versions] of byName) {
    versions.sort((a, b) => b.version - a.version);
    const from = versions[0].migration?.from;
    if (from !== undefined && !versions.some(({ version }) => version === from.version)) versions.push(from);
    if (versions.length > 2) {
      throw new TidelineError(
        'bad-option',
        `view ${name} has ${versions.length} versions; the newest and the one before do`,
      );
    }
  }
  return byName;
};

const rejectionOf = (
  definition: ProjectionDefinition,
  topic: LogTopic | undefined,
  topics: readonly LogTopic[],
): string => {
  if (topics.some(({ name, view }) => name === definition.name && view.kind !== 'none'))
    return `topic ${definition.name} has a map view of that name`;
  if (topic === undefined) return `there is no topic ${definition.topic}`;
  const stream = definition instanceof StreamDefinition ? definition : null;
  const shared =
    stream && topics.find(({ name, shared: origin }) => origin && [topic.name, stream.target].includes(name));
  if (shared)
    return `topic ${shared.name} is of another Kafka, and a stream reads and writes only topics of this cluster`;
  const needsKeyOrder = ownerOfPartials(definition.name) === null && stream?.isStateless !== true;
  if (topic.splits?.some(({ keys }) => keys === 'unordered') && needsKeyOrder)
    return `topic ${topic.name} has grown to a count that is no multiple, so the events of one key are in several partitions`;
  if (definition.rekeyed && topic.partitions > 1)
    return (
      `its states have other keys than the records of topic ${topic.name}, which has ${topic.partitions} partitions: the events of one state would be in several. ` +
      'Append the events under the keys of the states, or forward them to a topic where they have those'
    );
  return '';
};

const versionOf = (hosted: HostedView): number => hosted.definition!.version;

const appliedBy = (partitions: readonly HostedPartition[]): number =>
  partitions.reduce((sum, { view }) => sum + view.offset, 0);

const parkedBy = (partitions: readonly HostedPartition[]): number =>
  partitions.reduce((sum, { projection }) => sum + (projection?.parkedCount ?? 0), 0);

const haltsOf = (hosted: HostedView, partitions: readonly HostedPartition[]): ProjectionDescription['halted'] =>
  partitions.flatMap(({ partition, projection }) => {
    if (!projection?.halt) return [];
    const { offset, reason } = projection.halt;
    return [{ partition, offset, reason: `version ${versionOf(hosted)}: ${reason}` }];
  });
