import { NO_OFFSET, TidelineError, asLogTime, asOffset, birthOf, isTidelineError } from '#kernel';
import { pause, viewVersionOf, type Offset } from '#kernel';
import { comparePlaces, type MapView } from '#maps';
import {
  Projection,
  clockNoteOf,
  columnMover,
  formOfStatesIn,
  lastPlaceOf,
  lateEntriesOf,
  streamNoteOf,
  versionRejection,
  waitingEntriesOf,
  type StreamDefinition,
} from '#views';
import { NO_BOOKMARK, type HeldVersion, type StartRecord, type StreamTurn } from '#wire';
import { silently, type ReplayParts } from '../partition/starting/replay.js';
import type { PartitionHistory, Start, StartRequest, Wanted } from '../partition/starting/start-sources.js';
import { TopicBookmarks } from '../partition/sending/topic-bookmarks.js';
import { migratedView } from '../projections/state-migration.js';
import { BEGINS_LATER, VersionBeginning, countAt } from '../projections/version-beginning.js';
import type { VersionBeginningOptions } from '../projections/version-beginning.js';
import type { HostedStreams } from './hosted-streams.js';
import { StreamTurns } from './stream-turns.js';
import { assertStreamsLevel } from './version-turn.js';

const POLL_MS = 50;
/** After this many polls the wait for the version before is reported. */
const POLLS_MAX = 100;
const POLLS_PER_BARRIER = 20;
/** The longest time for which a new version lets the host's other views be built first. */
const OTHERS_FIRST_MS_MAX = 30_000;

/** The arguments of one search for a start. */
interface Search {
  readonly history: PartitionHistory;
  readonly wanted: Wanted;
  readonly request: StartRequest;
}

export interface StreamBeginningOptions extends VersionBeginningOptions {
  readonly replays: ReplayParts;
  readonly streams: Pick<HostedStreams, 'writerOf' | 'areOthersBuilding'>;
}

/**
 * Decides where a partition of a stream begins if it has no snapshot. The first version begins as a projection does. A later one begins
 * with a snapshot of the version before, after which that has sent nothing. So each event gives the records of exactly one version.
 *
 *     asked ─┬─ a host of the version before stops at that record, sends the rest, and takes a snapshot ──┬─► given ──► taken
 *            └─ no host runs that version, and its bookmarks are not beyond its newest snapshot ──────────┘
 */
export class StreamBeginning extends VersionBeginning {
  override readonly wayOn = 'only a stream with another name can go on, without the lost events';
  private readonly stream: StreamDefinition;
  private readonly turns: StreamTurns;

  constructor(protected override readonly options: StreamBeginningOptions) {
    super(options);
    this.stream = options.view.definition as StreamDefinition;
    this.turns = this.turnsOf(options.partition);
  }

  private turnsOf(partition: number): StreamTurns {
    return new StreamTurns(this.options.host, { ...this.target, partition }, this.stream.name);
  }

  /** Returns the first offset whose records this version sends: 0 if it is the partition's first. Null: it does not have the turn. */
  private firstOffsetBy(last: StreamTurn | null): Offset | null {
    if (last === null) return NO_OFFSET;
    return (last.stage === 'asked' ? last.from : last.version) === this.stream.version ? last.firstOffset : null;
  }

  /** A later version's states are not those of the whole history. */
  override async whole(history: PartitionHistory, wanted: Wanted, request: StartRequest): Promise<Start | null> {
    return this.firstOffsetBy(await this.turns.last()) === NO_OFFSET ? super.whole(history, wanted, request) : null;
  }

  override async find(history: PartitionHistory, wanted: Wanted, request: StartRequest): Promise<Start | null> {
    const { turns } = this;
    const { version } = this.stream;
    assertStreamsLevel(this.options.host, this.stream);
    for (let polls = 0; !request.cancelled; polls++) {
      const own = await turns.last();
      const last = own ?? (await this.inheritedTurn(this.target.partition));
      const firstOffset = this.firstOffsetBy(last);
      if (last === null || firstOffset === NO_OFFSET) return super.find(history, wanted, request);
      if (firstOffset !== null)
        return this.startAt(firstOffset, last.stage === 'asked' ? null : last.from, { history, wanted, request });
      if (last.version > version) throw this.errorAfter(last.version);
      if (wanted.below !== undefined) throw BEGINS_LATER;
      if (last.version < version) {
        if (last.stage === 'taken') await this.untilOthersAreBuilt(last.version, request);
        if (!request.cancelled) await turns.append(own, askedAfter(last, version));
      } else if (!(await this.isRunning(last.from)))
        await turns.append(last, { ...last, stage: 'given', firstOffset: await this.endOf(last.from, request) });
      else if (polls >= POLLS_MAX) throw this.waitsFor(last.from);
      else if (polls % POLLS_PER_BARRIER === 1) await this.untilAppendedIsStable(request);
      // A refused turn needs the pause too, since that of another host may not be committed yet.
      await pause(this.options.host.scheduler, POLL_MS);
    }
    return null;
  }

  /**
   * The stream stands still from `asked` to `taken`. Those steps take a starting host much longer, because they queue behind its other
   * views. So the version before goes on until these are built.
   */
  private async untilOthersAreBuilt(before: number, request: StartRequest): Promise<void> {
    const { host, streams } = this.options;
    const untilMs = host.clock.monotonicMs() + OTHERS_FIRST_MS_MAX;
    const mayWait = (): boolean =>
      streams.areOthersBuilding && !request.cancelled && host.clock.monotonicMs() < untilMs;
    while (mayWait() && (await this.isRunning(before))) await pause(host.scheduler, 10 * POLL_MS);
  }

  /**
   * Returns a turn for a child in which no version has run: that of the version which has passed its parent's fence. Returns null if that
   * is this version, or if there is none.
   */
  private async inheritedTurn(partition: number): Promise<StreamTurn | null> {
    const birth = birthOf(this.layout, partition);
    const last = birth && ((await this.turnsOf(birth.parent).last()) ?? (await this.inheritedTurn(birth.parent)));
    if (last === null) return null;
    const { version } = this.stream;
    if (last.stage === 'asked' && last.from === version) return null;
    if (last.stage === 'asked' || last.version < version)
      throw this.waitsFor(last.stage === 'asked' ? last.from : last.version);
    const passing = last.firstOffset > birth!.fence ? last.from : last.version;
    return passing === version ? null : { ...last, stage: 'taken', version: passing, from: 0, firstOffset: NO_OFFSET };
  }

  /** A rejection closes all partitions of this version. Beside a later one it must stay open, since that may need it in another partition. */
  private errorAfter(later: number): TidelineError {
    const text = `version ${this.stream.version} was replaced by version ${later}`;
    return this.versionsHere.some((version) => version >= later)
      ? new TidelineError('not-ready', `view ${this.stream.name}, partition ${this.target.partition}: ${text}`)
      : versionRejection(`${text}. To go back to this code, release it as version ${later + 1}`);
  }

  private get versionsHere(): number[] {
    return [...this.options.views.values()].flatMap(({ definition }) =>
      definition?.name === this.stream.name ? [definition.version] : [],
    );
  }

  private waitsFor(version: number): TidelineError {
    const { id } = this.stream;
    return new TidelineError(
      'not-ready',
      `view ${id}, partition ${this.target.partition} waits until version ${version} has sent its records`,
    );
  }

  /** Returns what the hosts have of a version. Null stands for all versions before this one. */
  private async heldOf(version: number | null, needed: 'most' | 'all'): Promise<HeldVersion[]> {
    const { id: topicId, partition } = this.target;
    const all = await this.options.held.anywhere({ topicId, view: this.stream.name, partition }, needed);
    return all.filter(({ id }) =>
      version === null ? viewVersionOf(id) < this.stream.version : viewVersionOf(id) === version,
    );
  }

  /** Whether a host applies this partition with that version, or this host is about to. */
  private async isRunning(version: number): Promise<boolean> {
    const isAmong = async (needed: 'most' | 'all'): Promise<boolean> =>
      (await this.heldOf(version, needed)).some(({ hasSnapshots }) => !hasSnapshots);
    return this.versionsHere.includes(version) || (await isAmong('most')) || isAmong('all');
  }

  /** Returns the offset after the newest snapshot of a version that runs nowhere. @throws a `versionRejection` if it has sent more */
  private async endOf(version: number, request: StartRequest): Promise<Offset> {
    const { partition } = this.target;
    const held = await this.heldOf(version, 'all');
    const offset = asOffset(Math.max(0, ...held.map((each) => each.offset)));
    const old = await this.snapshotOf(held, offset, request);
    // The version may have passed a fence, and have sent records from the children.
    const hasFenceAhead = (this.layout.splits ?? []).some(({ fences }) => (fences.at(partition) ?? 0) > offset);
    if (old !== null && !hasFenceAhead && !(await this.hasSentAfter(old.view, version))) return asOffset(offset + 1);
    throw versionRejection(
      `version ${this.stream.version} cannot tell where version ${version} has stopped in partition ${partition}, because that may have sent records after its last snapshot. ` +
        `Nothing is lost. Register version ${version} beside it until it has taken over`,
    );
  }

  private async hasSentAfter(old: MapView, version: number): Promise<boolean> {
    const { target, lateTo } = streamNoteOf(old)!;
    return (
      (await this.hasSentTo(target, old, version)) || (lateTo !== undefined && this.hasSentTo(lateTo, old, version))
    );
  }

  private async hasSentTo(name: string, old: MapView, version: number): Promise<boolean> {
    const { host } = this.options;
    const topic = await host.log.topic(name).catch((error: unknown) => {
      if (isTidelineError(error, 'unknown-topic')) return null;
      throw error;
    });
    const writer = this.options.streams.writerOf({ name: this.stream.name, version }, this.target);
    const bookmarks = topic === null ? [] : await new TopicBookmarks(host, topic, writer).all();
    const last = clockNoteOf(old)?.place ?? lastPlaceOf(old);
    return bookmarks.some((bookmark) => comparePlaces(bookmark, last) > 0);
  }

  /** Loads the snapshot at this offset of one of these versions, from any host. */
  private async snapshotOf(
    held: readonly HeldVersion[],
    offset: Offset,
    request: StartRequest,
  ): Promise<{ readonly view: MapView; readonly version: number } | null> {
    const { host, view, partition, replays } = this.options;
    for (const name of new Set(held.map(({ id }) => id))) {
      const sources = replays.unserved({ ...view, name, starts: new Map(), shares: new Map() }, partition, host);
      const start = await sources.snapshot({ offset }, silently(request));
      if (start !== null) return { view: start.view, version: viewVersionOf(name) };
    }
    return null;
  }

  /** Returns the start of a version that has been given its turn, or null if only a snapshot of its own can help. */
  private async startAt(firstOffset: Offset, from: number | null, search: Search): Promise<Start | null> {
    const { stream, options } = this;
    const { below = Infinity, after = -1 } = search.wanted;
    const partitions = countAt(this.layout, this.target.partition, firstOffset);
    const start = { sequence: NO_BOOKMARK.sequence, stage: 'named', firstOffset, partitions, migrates: true } as const;
    const end = asOffset(firstOffset - 1);
    if (firstOffset > below) throw BEGINS_LATER;
    if (end <= after) return null;
    const whole = stream.recomputes ? await this.inherited(search.history, search.wanted, search.request) : null;
    if (whole !== null) return whole;
    const found = await this.snapshotOf(await this.heldOf(from, 'most'), end, search.request);
    if (found === null) return this.recomputed(start, from, search);
    const { view: old, version: fromVersion } = found;
    const hasStates =
      new Projection(stream, old, options.partition).entries > waitingEntriesOf(old) + lateEntriesOf(old);
    const form = formOfStatesIn(old);
    const taken = stream.takeOver(fromVersion, form);
    if (typeof taken === 'string' && hasStates) throw versionRejection(`version ${stream.version} ${taken}`);
    const reshape = taken === null || typeof taken === 'string' ? undefined : columnMover(taken);
    const forms = stream.formsAfter({ hasOwnTime: form.isKnownToAll === true });
    const view = await migratedView({ ...options, fromVersion, old, start, reshape, forms }, search.request);
    return view && { view, name: `the states of version ${fromVersion}`, isNew: true };
  }

  /**
   * Begins without the snapshot of the version before, if no host has that or one of this version. The states are computed from the whole
   * log, and VersionTurn keeps the earlier events from giving records. A start record may overrule that, and would do so at each attempt.
   * So after meeting one, a stream without states begins at its turn, and one with states needs a snapshot.
   */
  private async recomputed(start: StartRecord, from: number | null, search: Search): Promise<Start | null> {
    const { stream } = this;
    const { history, wanted, request } = search;
    const [earlier, own] = [await this.heldOf(from, 'all'), await this.heldOf(stream.version, 'all')];
    const isOnSomeHost =
      earlier.some(({ offset, hasSnapshots }) => hasSnapshots && offset === start.firstOffset - 1) ||
      own.some(
        ({ id, offset, hasSnapshots }) =>
          hasSnapshots && id === stream.id && offset > 0 && offset < (wanted.below ?? Infinity),
      );
    if (request.cancelled || isOnSomeHost) return null;
    const whole = this.isRecordKnown ? null : await this.inherited(history, wanted, request);
    if (whole !== null || !stream.isStateless || !(await history.logHas(start.firstOffset))) return whole;
    const view = this.emptyAt({ ...start, logTime: asLogTime(0) });
    return { view, name: `the log from offset ${start.firstOffset}`, isNew: true };
  }
}

/** A version that has been given a turn and has not taken it has sent nothing, so its place is simply passed on. */
const askedAfter = (last: StreamTurn, version: number): Omit<StreamTurn, 'sequence'> =>
  last.stage === 'taken' ? { ...last, stage: 'asked', version, from: last.version } : { ...last, version };
