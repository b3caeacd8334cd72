import type { LogExtent, Target } from '#command-log';
import {
  LEVEL_OF,
  THIS_PROGRAM,
  TidelineError,
  asLogTime,
  asOffset,
  assertLevel,
  birthOf,
  pause,
  viewNameOf,
  viewVersionOf,
  type Layout,
  type Offset,
  type Retention,
} from '#kernel';
import { MapView, ViewState, type MapViewOptions } from '#maps';
import {
  lastingRefusal,
  noteStart,
  startOf,
  versionRejection,
  mayForget,
  remedyForForgetting,
  remedyForGoingBack,
  type ProjectionDefinition,
} from '#views';
import type { HeldVersion, StartRecord } from '#wire';
import type { PartitionHost } from '../partition/hosted-partition.js';
import type { HostedView } from '../partition/hosted-view.js';
import type { HostedViews } from '../partition/hosted-views.js';
import type { Beginning, PartitionHistory, Start, StartRequest, Wanted } from '../partition/starting/start-sources.js';
import type { HeldVersions } from './held-versions.js';
import type { StateMigration } from './state-migration.js';
import { StartRecords, type LocatedStart } from '../partition/starting/start-records.js';
import { untilStable } from '../partition/transaction-watch.js';

const COMMIT_POLL_MS = 10;

/** The answer to a request for a view below an offset, if the version begins after that offset. */
export const BEGINS_LATER = lastingRefusal('the version begins later in the log');

export interface VersionBeginningOptions {
  readonly host: PartitionHost;
  readonly view: HostedView;
  readonly partition: number;
  readonly mapOptions: MapViewOptions;
  readonly views: HostedViews;
  readonly held: HeldVersions;
  /** Makes the first states of a version that has `migrate`; null for any other. */
  readonly migration: StateMigration | null;
}

/**
 * Decides where a partition of a projection begins if it has no snapshot. A version that can read the whole history just does. Otherwise
 * the log's start record decides, and the first host appends one.
 *
 * A record is replaced only if no host can go on from it, as when the log was trimmed before it was held. A host that has begun elsewhere
 * meets the record in the log, and begins again. So all hosts end up with the same states, whatever their own logs have kept.
 */
export class VersionBeginning implements Beginning {
  readonly records: StartRecords;
  /** Set once a view of this partition has met a start record, which a whole log does not make obsolete. */
  isRecordKnown = false;
  /** The advice for a partition that cannot be built. */
  readonly wayOn: string = "a higher version with from: 'retained' begins without the lost events";
  protected readonly definition: ProjectionDefinition;
  protected readonly target: Required<Target>;

  constructor(protected readonly options: VersionBeginningOptions) {
    const { host, view, partition } = options;
    this.definition = view.definition!;
    this.target = { topic: view.topic, id: view.topicId, partition };
    this.records = new StartRecords(host, this.target, this.definition.id);
  }

  /** Whether the version begins at its start record, whatever the log has kept. */
  get beginsAtRecord(): boolean {
    return this.definition.migration !== null || this.definition.from === 'latest';
  }

  protected get layout(): Layout {
    return this.options.host.log.topics.find(({ id }) => id === this.target.id) ?? this.options.view.layout;
  }

  /** Returns the start that needs no start record in this partition, if there is one. A child may inherit from a parent that has one. */
  async whole(history: PartitionHistory, wanted: Wanted, request: StartRequest): Promise<Start | null> {
    const isChild = birthOf(this.layout, this.target.partition) !== null;
    if (this.isRecordKnown || (this.beginsAtRecord && !isChild)) return null;
    return this.inherited(history, wanted, request);
  }

  protected inherited(history: PartitionHistory, wanted: Wanted, request: StartRequest): Promise<Start | null> {
    return history.whole(wanted, request).catch((error: unknown) => {
      if (error === BEGINS_LATER) return null;
      throw error;
    });
  }

  /** Returns null if only a snapshot can help. @throws (rejects) TidelineError `not-ready`, also as a `versionRejection` */
  async find(history: PartitionHistory, wanted: Wanted, request: StartRequest): Promise<Start | null> {
    const { host } = this.options;
    const whole = await this.whole(history, wanted, request);
    if (whole !== null || request.cancelled) return whole;
    if (host.bookmarks === undefined) {
      if (this.beginsAtRecord) throw this.needsOwnLog();
      return null;
    }
    const cluster = host.cluster?.describe() ?? { level: THIS_PROGRAM.level, nodes: [] };
    assertLevel(cluster, LEVEL_OF.startRecords, `where view ${this.name} begins on a trimmed log or by an option`);
    let knownSequence: number | undefined;
    for (let hasAppended = false; !request.cancelled;) {
      const last = await this.records.last();
      // The answer may lack a record whose append has just succeeded, which would make the version seem to have no source.
      if (hasAppended && last?.sequence === knownSequence) {
        await pause(host.scheduler, COMMIT_POLL_MS);
        continue;
      }
      knownSequence = last?.sequence;
      const start = await this.follow(last, history, wanted, request);
      if (start !== null || hasAppended || request.cancelled) return start;
      const next = await this.nextRecord(last, history, request);
      if (next === null || request.cancelled) return null;
      hasAppended = await this.records.append(last, next);
      // A leader in this process refuses at once while the other record is not committed, and that commit needs the event loop.
      if (!hasAppended) await pause(host.scheduler, COMMIT_POLL_MS);
    }
    return null;
  }

  protected get name(): string {
    return viewNameOf(this.definition.id);
  }

  protected needsOwnLog(): TidelineError {
    const { migration, version, topic } = this.definition;
    const option = migration === null ? "from: 'latest'" : 'migrate';
    return versionRejection(
      `version ${version} has ${option}, which needs a start record, and topic ${topic} is of another Kafka, to which no node appends`,
    );
  }

  /** Returns the start that the record names, or null if it is out of reach. */
  private async follow(
    record: StartRecord | null,
    history: PartitionHistory,
    wanted: Wanted,
    request: StartRequest,
  ): Promise<Start | null> {
    const { below = Infinity, after = -1 } = wanted;
    if (record === null && this.beginsAtRecord && below < Infinity) throw BEGINS_LATER;
    if (record === null) return null;
    if (record.firstOffset === 1 && record.stage !== 'here')
      return this.noted(await this.inherited(history, wanted, request), record);
    if (record.stage === 'here') await this.untilAppendedIsStable(request);
    const located = await this.records.locate(record);
    if ((located ?? record).firstOffset > below) throw BEGINS_LATER;
    if (located === null || located.firstOffset - 1 <= after) return null;
    const view = record.migrates ? await this.options.migration?.at(located, request) : this.emptyAt(located);
    const name = record.migrates ? 'the states of the version before' : `the log from offset ${located.firstOffset}`;
    return view ? { view, name, isNew: true } : null;
  }

  /** A record that tells a version where to begin may lie behind an open transaction, and no host can read it then. */
  protected async untilAppendedIsStable(request: StartRequest): Promise<void> {
    const { host } = this.options;
    const { offset, held } = await host.log.barrier(this.target, { isUntimed: true });
    if (held !== undefined) await untilStable(host, { ...this.target, offset }, request);
  }

  /** Lets a view of the whole history pass the records that this one has replaced. */
  private noted(start: Start | null, { sequence }: StartRecord): Start | null {
    if (start !== null) noteStart(start.view, { ...startOf(start.view), sequence });
    return start;
  }

  protected emptyAt(start: LocatedStart): MapView {
    const { mapOptions } = this.options;
    const state = new ViewState({ ...mapOptions, partitions: start.partitions });
    state.isSplit = start.partitions > mapOptions.partitions!;
    const view = new MapView(mapOptions, state);
    view.advance({ offset: asOffset(start.firstOffset - 1), logTime: asLogTime(0) }, null);
    noteStart(view, { ...start, since: start.logTime });
    return view;
  }

  /** Returns the record by which the version begins, or begins again. Returns null if it has begun for good. */
  private async nextRecord(
    last: StartRecord | null,
    history: PartitionHistory,
    request: StartRequest,
  ): Promise<Omit<StartRecord, 'sequence'> | null> {
    const { definition, target } = this;
    const { host, view, views, held, migration } = this.options;
    const versions = await held.anywhere({ topicId: target.id, view: this.name, partition: target.partition });
    const own = versions.filter(({ id }) => id === definition.id);
    const predecessors = this.predecessorsAmong(versions);
    for (const { offset } of own) {
      if (!(await history.logHas(offset + 1))) continue;
      // The host that has carried the states over stores them at once. A refusal until then would end a sound release.
      if (migration !== null && views.isStaged(view) && !view.partitions[target.partition])
        throw new TidelineError('not-ready', `view ${definition.id} waits for the first snapshot of another host`);
      return null;
    }
    const hasSnapshots = own.some((each) => each.hasSnapshots);
    if (last?.stage === 'final' || (!mayForget(this.definition) && hasSnapshots)) {
      const later = predecessors.map(viewVersionOf).find((version) => version > definition.version);
      if (later !== undefined) throw this.replacedBy(later);
      return null;
    }
    await migration?.prepare(request);
    const extent = await host.log.extent(target);
    const { layout } = this;
    if (this.beginsAtRecord) {
      const firstOffset = asOffset(extent.lastOffset + 1);
      return { stage: 'here', firstOffset, partitions: layout.partitions, migrates: migration !== null };
    }
    const birth = birthOf(layout, target.partition);
    const ownStart = (birth?.fence ?? 0) + 1;
    // Code that no longer has its `migrate` or `from` reads the whole history, if the log has that.
    const readsAll = last !== null && last.firstOffset > ownStart && extent.firstOffset <= ownStart;
    const firstOffset = asOffset(readsAll ? 1 : Math.max(extent.firstOffset, ownStart));
    const hasMigrated = last?.migrates === true;
    if (!hasMigrated && firstOffset === (last?.firstOffset ?? 1)) return null;
    if (!mayForget(this.definition) && !readsAll) {
      for (const id of predecessors)
        if (await this.hasCountedMore(id, extent, birth !== null)) throw this.wouldForget(id, firstOffset);
      // Without its predecessor, nothing tells which events the migrated states had counted.
      if (hasMigrated && predecessors.length === 0) return null;
    }
    return { stage: 'named', firstOffset, partitions: countAt(layout, target.partition, firstOffset), migrates: false };
  }

  /** Returns the ids of the version that was served last. @throws a `versionRejection` if this one is not needed any more */
  protected predecessorsAmong(versions: readonly HeldVersion[]): string[] {
    const { id: ownId, name, version } = this.definition;
    const isLater = (id: string): boolean => viewNameOf(id) === this.name && viewVersionOf(id) > version;
    const hasSuccessor = [...this.options.views.keys()].some(isLater);
    if (hasSuccessor && versions.some(({ id, hasSnapshots }) => hasSnapshots && isLater(id)))
      throw versionRejection(`version ${version} has given way to a later one`);
    const isOther = (id: string): boolean =>
      viewVersionOf(id) < version ||
      // Aggregates of one version differ in their names, and the shapes of one aggregate only in their ids.
      (isLater(id) ? !hasSuccessor : id !== ownId && id.startsWith(`${name}@`));
    const ids = [...new Set(versions.map(({ id }) => id))].filter(isOther);
    const newest = Math.max(...ids.map(viewVersionOf));
    return ids.filter((id) => viewVersionOf(id) === newest);
  }

  /** Whether the version with this id has counted events that the log no longer has. */
  private async hasCountedMore(id: string, extent: LogExtent, isChild: boolean): Promise<boolean> {
    const record = await new StartRecords(this.options.host, this.target, id).last();
    const { firstOffset = 1, migrates = false } = record ?? {};
    return migrates || (isChild && firstOffset === 1) || firstOffset < (extent.trimmedRecordsEnd ?? extent.firstOffset);
  }

  private replacedBy(later: number): TidelineError {
    const { version, topic } = this.definition;
    return versionRejection(
      `version ${version} was replaced by version ${later}, and topic ${topic} is trimmed. Deploying version ${later} again restores service. ` +
        remedyForGoingBack(this.definition, later),
    );
  }

  private wouldForget(predecessor: string, firstOffset: Offset): TidelineError {
    const { version, topic } = this.definition;
    const retention = this.options.host.cluster?.describe().topics.find(({ name }) => name === topic)?.retention;
    const before = viewVersionOf(predecessor);
    if (before > version) return this.replacedBy(before);
    const earlier = before === version ? 'its earlier code' : `version ${before}`;
    return versionRejection(
      `version ${version} would forget what ${earlier} has counted, because topic ${topic} ` +
        `(retention: ${retentionText(retention)}) is trimmed up to offset ${firstOffset} of partition ${this.target.partition}. ` +
        `Nothing is lost yet, and ${earlier} goes on serving if --views exports it too. ${remedyForForgetting(this.definition, before)}`,
    );
  }
}

/** Returns the topic's count of partitions that holds at this offset of a partition. */
export const countAt = ({ partitions, splits = [] }: Layout, partition: number, offset: Offset): number =>
  splits.find(({ from, fences }) => partition < from && offset <= fences[partition])?.from ?? partitions;

const retentionText = (retention: Retention | undefined): string => {
  if (retention === undefined || retention === 'state') return retention ?? 'unknown';
  const { ms, bytes } = retention;
  return (
    [ms === null ? [] : `${ms} ms`, bytes === null ? [] : `${bytes} bytes`].flat().join(' and ') || 'unlimited now'
  );
};
