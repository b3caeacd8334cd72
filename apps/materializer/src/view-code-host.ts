import { toTidelineError, viewNameOf, viewVersionOf } from '#kernel';
import type { LogPorts } from '#command-log';
import type { Platform } from '#platform';
import { CodeHost, DONE, tryStream, type HostedCode, type Progress, type Supervisor } from '#view-files';
import {
  StreamDefinition,
  isLasting,
  joinedDeclarations,
  type AssignedVersions,
  type Declarations,
  type DeclaredTopics,
  type PlannedViews,
  type ProjectionDefinition,
  type ViewBoundary,
} from '#views';
import { isOpen } from './partition/hosted-view.js';
import { firstTopicsOf, giversOf, plannedViewsOf, projectionsOf, type PlannedCode } from './planned-code.js';
import { databaseFaultsOf } from './release-database.js';
import {
  joinedProgress,
  obstaclesOfStreams,
  progressOfDerived,
  progressOfIndexes,
  progressOfProjection,
  skipsFault,
  skipsOf,
} from './release-progress.js';
import { ReleaseTables } from './release-tables.js';
import type { TopicCreation } from './topic-creation.js';
import type { ViewHost } from './view-host.js';

/** A fault counts once it has lasted this long. The new version may, for example, meet a bad event a moment before the serving one does. */
const FAULT_MS_MIN = 1_000;
/** After the switch, a fault makes the command advise a rollback. A partition that has found no source looks again after two seconds. */
const SERVED_FAULT_MS_MIN = 5_000;

export interface ViewCodeHostParts {
  readonly platform: Platform;
  readonly log: LogPorts['log'];
  readonly host: ViewHost;
  readonly declared: DeclaredTopics;
  readonly supervisor: Supervisor;
  readonly creation: TopicCreation | null;
  /** The views and topics that the application has registered in code. */
  readonly others: Declarations;
}

interface PreparedCode extends PlannedCode {
  readonly tables: ReleaseTables;
  /** Set when its build was given up for lack of memory. */
  memoryFault: string | null;
  /** The faults of its changed streams, once they have been tried. */
  streamFaults: 'untried' | 'trying' | readonly string[];
}

const isStream = (definition: ProjectionDefinition): definition is StreamDefinition =>
  definition instanceof StreamDefinition;

/** Returns each view's kind and first topic, by which gateways find its hosts. */
const placesOf = (views: PlannedViews): Map<string, string> =>
  new Map(
    Array.from(firstTopicsOf(views), ([name, topic]) => [
      name,
      `${views.derived.get(name)?.[0].isPartitioned} ${topic}`,
    ]),
  );

/** Changes the views of a running host. Those of a release are built beside the serving ones, except for streams, which would write. */
export class ViewCodeHost extends CodeHost {
  private next: PreparedCode | null = null;
  /** The ids of the versions and plans that the last change has brought. */
  private changed = new Set<string>();
  /** The followed tables of the last change; null before the first. */
  private servedTables: ReleaseTables | null = null;
  private faultSinceMs: number | null = null;
  private hasBegun = false;

  constructor(
    private readonly parts: ViewCodeHostParts,
    private serving: PlannedCode,
  ) {
    super(parts.declared);
    parts.host.hosted.assigned = serving.versions;
  }

  override awaitRelease(whyBehind: ViewHost['hosted']['whyBehind']): void {
    super.awaitRelease(whyBehind);
    this.parts.host.hosted.whyBehind = whyBehind;
    this.parts.host.hosted.takesReleases = true;
  }

  override begin(): void {
    const { host, creation } = this.parts;
    if (this.hasBegun) return;
    this.hasBegun = true;
    if (!host.hosted.isSending) {
      host.hosted.isSending = true;
      host.changeProjections([], this.serving.views);
    }
    host.intake?.start();
    host.outlets?.start();
    creation?.start();
  }

  override storedVersions(): ReadonlyMap<string, number> {
    const ids = this.parts.host.held.storedIds.filter((id) => viewVersionOf(id) > 0);
    return new Map(
      ids.toSorted((a, b) => viewVersionOf(a) - viewVersionOf(b)).map((id) => [viewNameOf(id), viewVersionOf(id)]),
    );
  }

  override earlyFaultsOf(declarations: Declarations): Promise<string[]> {
    const { platform, log, others } = this.parts;
    const next = this.topicsOf(joinedDeclarations(others, declarations));
    return databaseFaultsOf(platform, { serving: this.serving.topics, next, existing: log.topics });
  }

  override prepare(code: HostedCode): void {
    const { platform, host, others, creation } = this.parts;
    const declarations = joinedDeclarations(others, code);
    const topics = this.topicsOf(declarations);
    const running = host.projected.views.map(({ definitions }) => definitions[0]);
    const views = plannedViewsOf({ ...declarations, versions: code.versions }, topics, {
      options: platform.options,
      running,
    });
    const hash = others.definitions.length + others.topics.length === 0 ? code.codeHash : null;
    const tables = new ReleaseTables(host.streams.upstream, this.declared.byName, { topics, views });
    this.next = { views, topics, versions: code.versions, hash, tables, memoryFault: null, streamFaults: 'untried' };
    this.faultSinceMs = null;
    this.declared.staged.next(topics);
    creation?.hurry();
  }

  /** Returns the reasons why the next views cannot follow the serving ones. The hosts would find some of them only after the switch. */
  private misfitsOf({ views }: PlannedCode): string[] {
    const places = placesOf(this.serving.views);
    const moved = [...placesOf(views)].filter(([name, place]) => (places.get(name) ?? place) !== place);
    const running = projectionsOf(this.serving.views);
    const ofStates = projectionsOf(views).flatMap((definition) => {
      const { id, name, migration } = definition;
      const earlier = running.filter((each) => viewNameOf(each.id) === viewNameOf(id));
      if (earlier.length === 0 || earlier.some((each) => each.id === id)) return [];
      if (migration?.keepsStates === true && !earlier.some((each) => each.id === migration.from.id))
        return `view ${viewNameOf(id)} cannot keep its states, since it has other aggregates or windows. Pass --forget ${viewNameOf(id)}, or give it another name`;
      const problem =
        isStream(definition) &&
        isStream(earlier[0]) &&
        !definition.recomputes &&
        definition.takeOver(earlier[0].version, earlier[0]);
      return typeof problem === 'string'
        ? `view ${name} ${problem.replace(/: give it migrate.*/, '. Raise its version, and give it a migrate from the present one')}`
        : [];
    });
    return [
      ...moved.map(
        ([name]) => `view ${name} has another kind, first topic or value of partitioned. Give it another name`,
      ),
      ...ofStates,
    ];
  }

  override async topicsProgress(): Promise<Progress> {
    const { log, creation, host } = this.parts;
    const { topics, tables } = this.next!;
    const missing = [...topics.keys()].filter((name) => !log.topics.some((topic) => topic.name === name));
    const obstacles = missing.filter((name) => creation?.obstacleOf(name) !== undefined);
    const faults = [
      ...this.misfitsOf(this.next!),
      ...obstacles.map((name) => `topic ${name} is not created: ${creation!.obstacleOf(name)}`),
    ];
    if (faults.length > 0 || missing.length > 0)
      return { faults, waits: missing.map((name) => `topic ${name} is being created`) };
    const ofTables = await tables.beforeBuild();
    if (ofTables.faults.length + ofTables.waits.length > 0) return ofTables;
    try {
      // States are carried over from a snapshot. A fresh one saves a replay, and another Kafka may have trimmed the events after an older one.
      for (const { migration } of projectionsOf(this.next?.views ?? this.serving.views))
        if (migration !== null) await host.upkeep.storeOpen(host.hosted.get(migration.from.id));
      return DONE;
    } catch (thrown) {
      const error = toTidelineError(thrown);
      return isLasting(error) ? { faults: [error.message], waits: [] } : { faults: [], waits: [error.message] };
    }
  }

  override build(): void {
    const { host } = this.parts;
    const next = this.next!;
    super.build();
    host.projected.stage(projectionsOf(next.views).filter((each) => !isStream(each)));
    host.derived.stage(next.views);
    this.supervise(next.views.boundaries);
    host.memory.giveWay = (reason) => {
      if (host.projected.staged.length + host.derived.staged.size + this.stagedIndexes().length === 0) return false;
      next.memoryFault = `the changed views and indexes do not fit beside the serving ones: ${reason}`;
      this.unstage();
      return true;
    };
  }

  private stagedIndexes(): Progress[] {
    return [...this.parts.host.hosted.values()].flatMap(({ name, partitions }) => {
      const indexes = partitions.filter(isOpen).flatMap(({ content }) => content.staged?.fields ?? []);
      return indexes.length === 0 ? [] : progressOfIndexes(name, indexes);
    });
  }

  override buildProgress({ allowsSkips }: { readonly allowsSkips: boolean }): Progress {
    const { projected, derived } = this.parts.host;
    const next = this.next!;
    if (next.memoryFault !== null) return { faults: [next.memoryFault], waits: [] };
    const before = skipsOf(projected.views, derived.byName.values());
    const staged = [...derived.staged.values()].filter(({ plans }) => !next.tables.holdsUp(plans[0]));
    const skipping = [...skipsOf(projected.staged, staged)].map(([name, skips]) => {
      const count = before.get(name)?.count ?? 0;
      if (skips.count <= count || allowsSkips) return DONE;
      // A host that has just joined may still build the serving version, which has then not met all events that it skips.
      const { waits } = this.progressOfServing((id) => viewNameOf(id) === name);
      return { faults: waits.length === 0 ? [skipsFault(name, skips, count)] : [], waits };
    });
    if (next.streamFaults === 'untried') void this.tryStreams(next, allowsSkips);
    const { streamFaults } = next;
    const { topics } = this.parts.log;
    const present = obstaclesOfStreams(this.serving.views, topics);
    const obstacles = obstaclesOfStreams(next.views, topics).filter((each) => !present.includes(each));
    return this.lasting([
      ...projected.staged.map(progressOfProjection),
      ...staged.map((versions) => progressOfDerived(versions, this.nowMs)),
      ...this.stagedIndexes(),
      ...skipping,
      { faults: obstacles, waits: [] },
      typeof streamFaults === 'string'
        ? { faults: [], waits: ['the streams are being tried'] }
        : { faults: streamFaults, waits: [] },
    ]);
  }

  private async tryStreams(next: PreparedCode, allowsSkips: boolean): Promise<void> {
    next.streamFaults = 'trying';
    const running = this.serving.views.projections.filter(isStream);
    const faults: string[] = [];
    for (const stream of next.views.projections.filter(isStream)) {
      const earlier = running.find(({ name }) => name === stream.name);
      const skips = earlier?.id === stream.id ? null : await tryStream(this.parts.log, stream, earlier);
      if (skips !== null && (skips.halts || !allowsSkips)) faults.push(skipsFault(stream.name, skips, skips.before));
    }
    next.streamFaults = faults;
  }

  private lasting(all: readonly Progress[]): Progress {
    const progress = joinedProgress(all);
    this.faultSinceMs = progress.faults.length === 0 ? null : (this.faultSinceMs ?? this.nowMs);
    const faultMsMin = this.next === null ? SERVED_FAULT_MS_MIN : FAULT_MS_MIN;
    const isNew = this.faultSinceMs !== null && this.nowMs - this.faultSinceMs < faultMsMin;
    return isNew ? { faults: [], waits: [...progress.waits, 'a fault is being checked'] } : progress;
  }

  private get nowMs(): number {
    return this.parts.platform.machine.clock.monotonicMs();
  }

  override serve(): void {
    const { host } = this.parts;
    const { views, topics, versions, hash, tables } = this.next!;
    const before = this.serving.views;
    const known = new Set(before.boundaries.map(({ id }) => id));
    this.changed = new Set(views.boundaries.map(({ id }) => id).filter((id) => !known.has(id)));
    this.serving = { views, topics, versions, hash };
    this.servedTables = tables;
    host.hosted.assigned = versions;
    this.next = this.faultSinceMs = host.memory.giveWay = null;
    super.serve();
    host.hosted.isSending = true;
    host.changeProjections([], views, giversOf(before, this.serving));
    this.supervise([]);
    this.begin();
  }

  private progressOfServing(isWanted: (id: string) => boolean): Progress {
    const { projected, derived } = this.parts.host;
    return joinedProgress([
      ...projected.views.filter(({ definitions }) => isWanted(definitions[0].id)).map(progressOfProjection),
      ...[...derived.byName.values()]
        .filter(({ plans }) => isWanted(plans[0].id) && this.servedTables?.holdsUp(plans[0]) !== true)
        .map((versions) => progressOfDerived(versions, this.nowMs)),
    ]);
  }

  override servingProgress(): Progress {
    const { hosted } = this.parts.host;
    return this.lasting([
      this.servedTables?.afterSwitch() ?? DONE,
      this.progressOfServing((id) => this.changed.has(id)),
      ...hosted.indexing.map(({ source, content }) => progressOfIndexes(viewNameOf(source.view), [content.fields!])),
    ]);
  }

  override get needsFormerCode(): boolean {
    return this.parts.host.projected.views.some(({ definitions, older }) => older !== null && isStream(definitions[0]));
  }

  override discard(): void {
    this.next = null;
    this.unstage();
    super.discard();
  }

  private unstage(): void {
    const { host } = this.parts;
    host.memory.giveWay = null;
    host.derived.stage({ derived: new Map() });
    host.projected.stage([]);
    this.declared.building.next(null);
    this.supervise([]);
  }

  override discardVersions(versions: AssignedVersions): void {
    void this.parts.host.leftovers.discardAbandoned(
      (view, version) => Object.hasOwn(versions, view) && versions[view].version === version,
    );
  }

  /** An unchanged view runs on with the functions of the code that began it, so the boundaries are taken from the running views. */
  private supervise(next: readonly ViewBoundary[]): void {
    const { projected, derived } = this.parts.host;
    const running = [
      ...projected.views.flatMap(({ definitions }) => definitions),
      ...[...derived.byName.values()]
        .flatMap(({ plans }) => plans)
        .map(({ id, definition }) => ({ id, boundary: definition.result.boundary })),
    ].map(({ id, boundary }) => ({ id, boundary }));
    const staged = next.filter(({ id }) => !running.some((each) => each.id === id));
    this.parts.supervisor.follow({ views: running, staged, topics: this.serving.topics, hash: this.serving.hash });
  }
}
