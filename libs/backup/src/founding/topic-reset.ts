import type { TopicEntry } from '#cluster';
import { INTAKE_TOPIC, birthOf, isReservedName, ownerOfPartials, viewNameOf, viewOfStream } from '#kernel';
import type { GroupId, TimeReset } from '#kernel';
import { MapView, ViewState, retimeState, type MapViewOptions } from '#maps';
import type { OfflineLog } from '#replica';
import { dependsOnLogTime, retimeProjection } from '#views';
import {
  MARK_WRITER,
  batchIsControl,
  batchLastOffset,
  batchSourceTime,
  forEachBatch,
  retimedBatch,
  streamOfTurn,
} from '#wire';
import type { EntryToArchive, RecordInput } from '#wire';
import type { SnapshotFile } from '../format/manifest-v1.js';
import { retimedIntakeRecords } from './intake-reset.js';
import { MapReplay, loadSnapshot, mapOptionsOf } from './map-replay.js';
import type { PlannedPartition } from './restore-plan.js';
import { piecesOfSnapshot, type SnapshotFacts, type ViewHost, type ViewWriter } from './view-writer.js';

/** The partitions of the topic of `expiredTo` may be this far apart in the expiries that they have received. */
const FORWARDED_APART_MS = 60_000;

export interface OldLogs {
  with<T>(group: GroupId, work: (log: OfflineLog) => Promise<T>): Promise<T>;
  /** Returns the old log time of the last expiry of a partition that has reached the topic of its `expiredTo`, or 0. */
  forwardedUntil(source: GroupId, target: string): number;
}

export interface TopicResetParts {
  readonly host: ViewHost;
  readonly views: ViewWriter;
  readonly logs: OldLogs;
  readonly reset: TimeReset;
  /** Whether the topic's own log time is right, so that only other topics can have brought wrong times into it. */
  readonly isRight: boolean;
  readonly topic: TopicEntry;
  readonly partitions: readonly PlannedPartition[];
}

/** One partition of a map view as it really was, with the old times, and as a host would compute it from the log with the new times. */
interface Twins<T> {
  readonly real: T;
  readonly computed: T;
}

interface PartitionEnd {
  /** The time of the last mark that streams have appended. */
  readonly mark: number;
  /** The backup's snapshots from the end of the log, as far as they fit its restored part. */
  readonly snapshots: readonly SnapshotFile[];
}

const isStream = (view: string): boolean => view.startsWith(viewOfStream(''));

/** Writes the snapshots and archives of one topic for a reset of log time, and decides whether its views need snapshots. */
export class TopicReset {
  readonly name: string;
  readonly wasWhole: boolean;
  /** Whether every host must begin with the snapshots, because the log with its new times leads to other states. */
  needsSnapshots = false;
  /** The streams and projections whose last states the backup lacks, as far as it names them. */
  readonly recomputed = new Set<string>();
  /** Whether the backup has no snapshots from the end of some partition, so that further projections may be such. */
  lacksStates = false;
  /** The records that the topic's log must get after its end. */
  addedRecords: RecordInput[] = [];

  constructor(private readonly parts: TopicResetParts) {
    this.name = parts.topic.name;
    this.wasWhole = parts.partitions.every(({ files }) => files.base === null && files.snapshots.length === 0);
  }

  async run(): Promise<void> {
    const { partitions, views, reset, topic, isRight } = this.parts;
    const ends: PartitionEnd[] = [];
    for (const partition of partitions) ends.push(await this.endOf(partition));
    for (const partition of partitions)
      for (const file of partition.files.archive) await views.copyArchive(partition, file, reset.logTimeOf);
    if (isRight && ends.every(({ mark }) => mark <= reset.present)) return this.copyAsItIs();
    this.needsSnapshots = !this.wasWhole;
    for (const file of ends.flatMap(({ snapshots }) => snapshots))
      this.needsSnapshots ||= dependsOnLogTime(await this.load(file));
    for (const [at, partition] of partitions.entries())
      for (const file of partition.files.atEnd?.archive ?? [])
        if (ends[at].snapshots.some(({ view }) => view === file.view))
          await views.copyArchive(partition, file, reset.logTimeOf);
    if (topic.view.kind === 'map') await this.resetMap();
    for (const [at, partition] of partitions.entries()) await this.resetProjections(partition, ends[at].snapshots);
  }

  private endOf({ files }: PlannedPartition): Promise<PartitionEnd> {
    return this.parts.logs.with(files.group, async ({ bookmarks, baseOffset, lastOffset }) => ({
      mark: bookmarks.of(MARK_WRITER).time,
      snapshots: (files.atEnd?.snapshots ?? []).filter(({ offset }) => offset >= baseOffset && offset <= lastOffset),
    }));
  }

  /** No view of the topic has a wrong time. */
  private async copyAsItIs(): Promise<void> {
    const { partitions, views, host } = this.parts;
    for (const partition of partitions)
      for (const file of partition.files.snapshots)
        await views.writeSnapshot(partition, this.factsOf(file), piecesOfSnapshot(host.site, file));
  }

  /** Finds out first whether a whole log needs snapshots, since all partitions of a topic get them or none. */
  private async resetMap(): Promise<void> {
    const { topic, views, reset } = this.parts;
    if (!this.needsSnapshots)
      for await (const { real, computed } of this.replayMap()) {
        this.needsSnapshots = real.fingerprint() !== computed.fingerprint();
        if (topic.name === INTAKE_TOPIC) this.addedRecords = retimedIntakeRecords(real.state, reset);
        if (this.needsSnapshots) break;
      }
    if (!this.needsSnapshots) return;
    for await (const { real, partition } of this.replayMap({ archives: true })) {
      const facts = { view: topic.name, createdAt: reset.present, hasArchive: topic.view.archive };
      if (topic.name === INTAKE_TOPIC) this.addedRecords = retimedIntakeRecords(real.state, reset);
      await this.writeSnapshot(partition, facts, new MapView(mapOptionsOf(topic), real.state));
      await views.erase(partition, real.erasures);
    }
  }

  /** Yields each partition of the map view at the end of its log. Both twins then have the new times. */
  private async *replayMap({ archives = false } = {}): AsyncGenerator<
    Twins<MapReplay> & { readonly partition: PlannedPartition }
  > {
    const { partitions, logs, reset } = this.parts;
    const shares = new Map<number, Twins<ViewState>>();
    for (const partition of partitions) {
      const start = await this.startOf(partition, shares.get(partition.partition));
      shares.delete(partition.partition);
      if (start === null) continue;
      const { real, computed } = this.replaysOf(partition, start, { archives });
      await logs.with(partition.files.group, async (log) => {
        const retimed = { reset, lastOffset: log.lastOffset };
        for await (const run of log.readStable(real.state.offset)) {
          const batches: Buffer[] = [];
          forEachBatch(run, (at, length) => batches.push(retimedBatch(run.subarray(at, at + length), retimed)));
          await real.apply(run);
          await computed.apply(Buffer.concat(batches));
        }
      });
      await real.finish();
      // An expiry that the new times leave as it is was given as a point in time.
      retimeState(real.state, {
        timeOf: reset.logTimeOf,
        keepsExpiry: ({ key, ttlEnd }) => computed.state.read(key, computed.state.logTime)?.ttlEnd === ttlEnd,
      });
      for (const [child, share] of real.shares)
        shares.set(child, { real: share, computed: computed.shares.get(child)! });
      yield { partition, real, computed };
    }
  }

  /** Returns null if the backup has no start for the partition's view, which a plain restore could not build either. */
  private async startOf(
    { files, partition }: PlannedPartition,
    share: Twins<ViewState> | undefined,
  ): Promise<Twins<ViewState> | null> {
    const { topic, reset } = this.parts;
    const options = mapOptionsOf(topic);
    const file = files.snapshots.find(({ view }) => view === topic.name);
    if (file !== undefined) {
      const start = { real: await this.load(file, options), computed: await this.load(file, options) };
      retimeState(start.computed, { timeOf: reset.logTimeOf });
      return start;
    }
    if (birthOf(topic, partition) !== null) return share ?? null;
    return files.base === null ? { real: new ViewState(options), computed: new ViewState(options) } : null;
  }

  private replaysOf(
    planned: PlannedPartition,
    start: Twins<ViewState>,
    { archives }: { readonly archives: boolean },
  ): Twins<MapReplay> {
    const { topic, views, reset } = this.parts;
    const archive = (entries: readonly EntryToArchive[]): Promise<void> =>
      views.archive(
        { ...planned, view: topic.name },
        entries.map(({ contentType, expiresAt, ...entry }) => ({
          ...entry,
          expiresAt: expiresAt!,
          ...(contentType !== null && { contentType }),
        })),
        reset.logTimeOf,
      );
    const place = { topic, partition: planned.partition };
    const real = { timeOf: reset.logTimeOf, keptSince: this.unforwardedSince(planned), ...(archives && { archive }) };
    return { real: new MapReplay({ ...place, ...real }, start.real), computed: new MapReplay(place, start.computed) };
  }

  /**
   * Returns the log time from which expiries may not have reached the topic of `expiredTo`. Those that the leap has caused all get one time,
   * and so another order, in which the bookmark could not tell that they have arrived.
   */
  private unforwardedSince({ files }: PlannedPartition): number {
    const { topic, logs, reset } = this.parts;
    if (!topic.expiredTo) return Infinity;
    const until = logs.forwardedUntil(files.group, topic.expiredTo);
    return Math.max(topic.expiredSince ?? 0, until - FORWARDED_APART_MS, Math.min(until + 1, reset.gap.until));
  }

  private async resetProjections(partition: PlannedPartition, atEnd: readonly SnapshotFile[]): Promise<void> {
    const { files } = partition;
    const { streams, lastEvent } = await this.readStreams(partition);
    const older = files.snapshots.filter(({ view }) => view !== this.name && atEnd.every((end) => end.view !== view));
    for (const file of [...atEnd, ...older]) {
      const name = viewNameOf(file.view);
      const isKnown = streams.delete(name) || isStream(name);
      if (!this.needsSnapshots) continue;
      const state = await this.load(file);
      const isOutdated = older.includes(file) || (isKnown && file.offset < lastEvent);
      if (isOutdated && ownerOfPartials(file.view) === null && dependsOnLogTime(state)) this.recomputed.add(name);
      retimeProjection(file.view, state, this.parts.reset);
      await this.writeSnapshot(partition, this.factsOf(file), new MapView({}, state));
    }
    // A stream that has no snapshot at the end of a run with such snapshots is no longer in `--views`.
    if (files.atEnd !== undefined && files.atEnd.snapshots.length === atEnd.length) return;
    for (const stream of streams) this.recomputed.add(stream);
    this.lacksStates ||= !isReservedName(this.name);
  }

  /** Returns the streams that the log names, and the last offset that a producer has written. */
  private readStreams({ files }: PlannedPartition): Promise<{ streams: Set<string>; lastEvent: number }> {
    return this.parts.logs.with(files.group, async (log) => {
      const found = { streams: new Set<string>(), lastEvent: 0 };
      for await (const run of log.bookmarks.hasStreams ? log.read() : [])
        forEachBatch(run, (at) => {
          const stream = streamOfTurn(run, at);
          if (stream !== null) found.streams.add(stream);
          if (!batchIsControl(run, at) && batchSourceTime(run.subarray(at)) === null)
            found.lastEvent = batchLastOffset(run, at);
        });
      return found;
    });
  }

  private factsOf(file: SnapshotFile): SnapshotFacts {
    return { ...file, createdAt: Math.min(file.createdAt, this.parts.reset.present) };
  }

  private load(file: SnapshotFile, options?: MapViewOptions): Promise<ViewState> {
    return loadSnapshot(this.parts.host.site, file, options);
  }

  private async writeSnapshot(
    partition: PlannedPartition,
    facts: Omit<SnapshotFacts, 'offset' | 'logTime'>,
    view: MapView,
  ): Promise<void> {
    const { offset, logTime } = view;
    if (offset > 0)
      await this.parts.views.writeSnapshot(partition, { ...facts, offset, logTime }, copiesOf(view.freeze()));
  }
}

/** A snapshot's next block reuses the memory of the last one, which may still be on its way to the disk. */
function* copiesOf(blocks: Iterable<Buffer>): Generator<Buffer> {
  for (const block of blocks) yield Buffer.from(block);
}
