import { stableOffsetOf, type CommandLog, type ExternalTopic, type Target } from '#command-log';
import {
  TidelineError,
  asLogTime,
  asOffset,
  isTidelineError,
  toTidelineError,
  pause,
  shownViewOf,
  logTimeNow,
  type Clock,
  type ConcurrencyLimit,
  type Offset,
  type Scheduler,
  repeatWithin,
  type TurnBudget,
} from '#kernel';
import { MapView, ViewState, orderUses, type MapViewOptions } from '#maps';
import { NO_ARCHIVE, type ArchiveState, type SnapshotSource } from '#snapshots';
import { isLasting, lastingRefusal } from '#views';
import { isWrittenAfter, snapshotServiceV1 } from '#wire';
import type { PeerHosts, PeerSnapshot } from '../../other-hosts/peer-hosts.js';
import { loadSnapshot, type SnapshotBytes } from '../../snapshots/snapshot-loader.js';
import type { SnapshotEntry } from '../../snapshots/snapshot-list.js';
import type { SnapshotStore } from '../../snapshots/snapshot-store.js';
import type { StartRecords } from './start-records.js';
import { outdatedBy } from '../external-origin.js';
import { fastestFirst, type ChosenSnapshot } from './snapshot-choice.js';

const LOG_END_RETRY_MS = 200;
/** How long a start waits for connections to the other hosts, to learn of their snapshots. */
const PEERS_WAIT_MS = 1_000;
/** A damaged snapshot is read again only after this long, because it may be large, and a start is retried every few seconds. */
const DAMAGED_RETRY_MS = 30_000;

/** Constraints on the snapshot that a view is built from. */
export interface Wanted {
  /** The offset of the snapshot. */
  readonly offset?: Offset;
  /** Exclusive lower bound of the offset, because the log is trimmed up to there. */
  readonly after?: Offset;
  /** Upper bound, because later snapshots may contain a fault. With it, the whole log is preferred, then the oldest snapshot. */
  readonly notAfter?: Offset;
  /** Exclusive upper bound, because the view is to stop before that offset. */
  readonly below?: Offset;
  /** Returns how many cache files a start from this host's snapshot at `offset` can use. Such a start is preferred to a newer one. */
  readonly usesOf?: ((offset: Offset, newestOffset: number) => number) | undefined;
  /** True takes only a snapshot that has what a compacted topic needs. */
  readonly isConverted?: true;
}

/** A view of a partition as of some offset, to be fed from there. */
export interface Start {
  readonly view: MapView;
  /** The source's name in logs and in GET /v1/views. */
  readonly name: string;
  /** The state of this host's archive at that offset, as far as its snapshots' notes tell. */
  readonly archive?: ArchiveState;
  /** True for a view that was made at a fence, and so is in no snapshot yet. */
  readonly isShare?: true;
  /** True for another host's snapshot, which is not kept on this host's disk. */
  readonly isFetched?: boolean;
  /** True for a view that begins at its version's start record, and so is in no snapshot yet. */
  readonly isNew?: true;
}

/** The caller of a start, which receives its progress and may cancel it. */
export interface StartRequest {
  readonly cancelled: boolean;
  /** A snapshot is being read. */
  reading(name: string, offset: Offset): void;
  /** Reports the fraction of the snapshot read so far, 0 … 1. */
  read(part: number): void;
  /** Reports the end of the log. */
  logEnds(offset: Offset): void;
  /** Reports the open transaction that keeps the view from beginning, and null when it no longer does. */
  waitsBehind(open: TidelineError | null): void;
}

/** A snapshot here or on another host. */
interface Candidate extends ChosenSnapshot {
  readonly name: string;
  readonly own: SnapshotEntry | null;
  /**
   * Set while a view with an archive cannot begin here, because a note of this host cannot be read. Without the note the host would not
   * notice a loss in its archive, and its next snapshot would wipe out the evidence.
   */
  readonly unreadNote?: TidelineError | null;
  open(): SnapshotBytes;
}

interface TimedCandidate extends Candidate {
  readonly logTime: number;
}

/** A snapshot of records that the log does not have. */
interface Misfit extends Candidate {
  readonly why: string;
}

const candidateOf = ({ info: { offset, host, bytes }, open }: PeerSnapshot): Candidate => ({
  name: `snapshot at offset ${offset} on ${host}`,
  offset,
  host,
  bytes,
  own: null,
  open,
});

/** Returns the archive's state for a start from another host's snapshot. This host's own notes still tell what its database must have. */
const archiveBeside = (candidates: readonly Candidate[]): ArchiveState => {
  const [newest] = candidates.flatMap(({ own }) => own ?? []).toSorted((a, b) => b.offset - a.offset);
  const { archivedUntil, archiveGap } = newest ?? NO_ARCHIVE;
  return { archivedUntil, archiveGap, archiveIncomplete: true };
};

/** The way of a child to its share of its parent's view. Inheritance implements it. */
export interface ParentShare {
  readonly birth: { readonly fence: number };
  readonly isImminent: boolean;
  readonly isExpected: boolean;
  untilFenceIsStable(request: StartRequest): Promise<void>;
  awaited(request: StartRequest): Promise<ViewState | null>;
  computed(request: StartRequest, wanted?: Wanted): Promise<ViewState>;
}

export type PartitionHistory = Pick<StartSources, 'whole' | 'logHas' | 'snapshotElsewhere'>;

/** The place where a version without a snapshot begins. VersionBeginning implements it. */
export interface Beginning {
  readonly records: StartRecords;
  isRecordKnown: boolean;
  readonly beginsAtRecord: boolean;
  readonly wayOn: string;
  whole(history: PartitionHistory, wanted: Wanted, request: StartRequest): Promise<Start | null>;
  find(history: PartitionHistory, wanted: Wanted, request: StartRequest): Promise<Start | null>;
  /** Returns the start to take, given that of a snapshot. */
  insteadOf?(own: Start, history: PartitionHistory, request: StartRequest): Promise<Start>;
}

export interface StartSourcesOptions {
  readonly log: CommandLog;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly share: TurnBudget;
  readonly topic: string;
  /** Null for a topic of this cluster. */
  readonly external: ExternalTopic | null;
  readonly source: SnapshotSource;
  readonly mapOptions: MapViewOptions;
  /** Null: every start reads the log from its beginning. */
  readonly store: SnapshotStore | null;
  readonly peers: PeerHosts | null;
  /** Allows one snapshot load at a time over all partitions, because loading takes memory. */
  readonly loads: ConcurrencyLimit;
  readonly report: (error: TidelineError) => void;
  /** Present for a partition that a split has made. */
  readonly inheritance: ParentShare | null;
  /** Decides where a projection's version begins; null for a map view. */
  readonly version: Beginning | null;
}

/** Finds where a view of a partition can begin: at a snapshot on this host, at one on another, or in the log. */
export class StartSources {
  /** The first offset of the log, as it was when the log refused a tail. */
  private logStartOffset = asOffset(1);
  /** The own snapshot because of which the view is refused. New writes may take the log past it, but do not bring its records back. */
  private proofOfLoss: Misfit | null = null;

  constructor(private readonly options: StartSourcesOptions) {}

  get name(): string {
    const { view, partition } = this.options.source;
    return `view ${shownViewOf(view)}, partition ${partition}`;
  }

  empty(): Start {
    return { view: new MapView(this.options.mapOptions), name: 'the beginning of the log' };
  }

  get inheritance(): ParentShare | null {
    return this.options.inheritance;
  }

  get version(): Beginning | null {
    return this.options.version;
  }

  async ofShare(share: ViewState): Promise<Start> {
    return { view: await this.viewOf(share), name: 'the fence of a split', isShare: true };
  }

  private async viewOf(state: ViewState): Promise<MapView> {
    const { mapOptions, share } = this.options;
    const steps = orderUses(state, mapOptions);
    const step = (): boolean => steps.next().done === false;
    for (let isLeft = step(); isLeft;) isLeft = repeatWithin(await share.next(), step);
    return new MapView(mapOptions, state);
  }

  /** Returns an empty view, positioned just before the log's first offset. A child begins with its share instead. */
  private async beginning(wanted: Wanted, request: StartRequest): Promise<Start> {
    const { inheritance } = this;
    if (inheritance !== null) {
      await inheritance.untilFenceIsStable(request);
      const share = await inheritance.awaited(request);
      if (share === null && inheritance.isExpected && !request.cancelled) return this.best(wanted, request);
      return this.ofShare(share ?? (await inheritance.computed(request, wanted)));
    }
    const start = this.empty();
    if (this.options.external === null) return start;
    const { firstOffset } = await this.options.log.extent(this.target);
    this.logStartOffset = firstOffset;
    start.view.advance({ offset: asOffset(firstOffset - 1), logTime: asLogTime(0) }, null);
    return start;
  }

  /** The start that gets a view to the end of the log soonest. Rejects `not-ready` when there is none. */
  async best(wanted: Wanted, request: StartRequest): Promise<Start> {
    const share =
      this.inheritance?.isImminent && wanted.after === undefined ? await this.inheritance.awaited(request) : null;
    if (share !== null) return this.ofShare(share);
    const { version } = this;
    if (wanted.notAfter !== undefined) {
      const whole = await (version?.whole(this, wanted, request) ?? this.whole(wanted, request));
      if (whole !== null) return whole;
    }
    const candidates = await this.candidates();
    const snapshot = await this.snapshot(wanted, request, candidates);
    if (snapshot !== null) return version?.insteadOf?.(snapshot, this, request) ?? snapshot;
    const failed = candidates.flatMap((candidate) => {
      if (candidate.unreadNote) return { ...candidate, reason: candidate.unreadNote.message, isLasting: false };
      const failure = candidate.own && this.options.store!.failureAt(candidate.own);
      return failure ? [{ ...candidate, ...failure }] : [];
    });
    const unread = failed.find(({ own, isLasting: isDamage }) => own !== null && !isDamage);
    const start = await (unread === undefined
      ? (version?.find(this, wanted, request) ?? this.whole(wanted, request))
      : this.insteadOfUnread(unread, candidates, wanted, request));
    // The view archives its entries again, but the database may be replaced before the host has recorded that.
    if (start !== null)
      return { archive: { ...NO_ARCHIVE, archivedUntil: archiveBeside(candidates).archivedUntil }, ...start };
    throw this.cannotBeBuilt(
      candidates,
      failed.map(({ name, reason }) => `the ${name} cannot be used, since ${reason}`),
    );
  }

  /**
   * Returns a start that has all that the unread snapshot has, which only a whole log gives. Any other start, such as a projection that begins
   * again at the retained events, would replace that snapshot because of an error that may pass.
   */
  private async insteadOfUnread(
    unread: Candidate & { readonly reason: string },
    all: readonly Candidate[],
    wanted: Wanted,
    request: StartRequest,
  ): Promise<Start> {
    const { version } = this;
    if (this.options.external === null) await this.isWithinLog({ ...unread, logTime: Infinity }, all, request);
    const hasOwnLog = version === null || this.options.external === null;
    const whole = hasOwnLog ? await (version?.whole(this, wanted, request) ?? this.whole(wanted, request)) : null;
    if (whole !== null) return whole;
    throw new TidelineError(
      'not-ready',
      `${this.name} waits, because the ${unread.name} cannot be read: ${unread.reason}. Nothing is lost, and the node tries again every few seconds`,
    );
  }

  async whole(wanted: Wanted, request: StartRequest): Promise<Start | null> {
    return (await this.isLogWhole(wanted)) ? this.beginning(wanted, request) : null;
  }

  /** Returns the start for a topic that has become compacted: the whole log, or the snapshot of a host that has read it. Null: neither. */
  async converted(request: StartRequest): Promise<Start | null> {
    const wanted = { isConverted: true } as const;
    const whole = await this.whole(wanted, request).catch((error: unknown) => {
      // A child's whole log includes those of its ancestors.
      if (!isLasting(toTidelineError(error))) throw error;
      return null;
    });
    if (whole !== null) return whole;
    const ofOthers = (await this.candidates()).filter(({ own }) => own === null);
    return this.snapshot(wanted, request, ofOthers);
  }

  /** Returns the newest snapshot of another host. Each takes one first, since an external log may not go on from its last one. */
  async snapshotElsewhere(wanted: Wanted, request: StartRequest): Promise<Start | null> {
    const { peers, source } = this.options;
    if (peers === null) return null;
    await peers.tried(PEERS_WAIT_MS);
    await peers.askAll(snapshotServiceV1.createSnapshots, source);
    return this.snapshot(wanted, request, (await peers.snapshots(source)).map(candidateOf));
  }

  /** Returns the best snapshot; null: none is good. */
  async snapshot(wanted: Wanted, request: StartRequest, among?: readonly Candidate[]): Promise<Start | null> {
    const { offset: only, after = 0, notAfter = Infinity, below = Infinity } = wanted;
    const candidates = among ?? (await this.candidates());
    const fitting = candidates.filter(
      ({ offset }) => (only === undefined || offset === only) && offset > after && offset <= notAfter && offset < below,
    );
    const newestOffset = Math.max(...fitting.map(({ offset }) => offset));
    const usesOf = ({ own, offset }: Candidate): number => (own && wanted.usesOf?.(offset, newestOffset)) ?? 0;
    fitting.sort((a, b) => (wanted.notAfter === undefined ? usesOf(b) - usesOf(a) : a.offset - b.offset));
    for (const candidate of fitting) {
      if (candidate.unreadNote || !(await this.logHas(candidate.offset + 1))) continue;
      const view = await this.options.loads.take(() => this.read(candidate, request));
      if (view === null || (wanted.isConverted && !view.compacted.isConverted)) continue;
      // If the log was lost or replaced, older snapshots do not belong to it either.
      if (!(await this.isWithinLog({ ...candidate, logTime: view.logTime }, candidates, request))) return null;
      const { name, own } = candidate;
      return { view, name, archive: own ?? archiveBeside(candidates), isFetched: own === null };
    }
    return null;
  }

  private get target(): Target {
    const { topic, source } = this.options;
    return { topic, id: source.topicId, partition: source.partition };
  }

  /**
   * Whether a view can begin with the first record. It is called only when needed: with a trimmed log and an unreachable replica, the
   * answer takes a full request timeout, during which hosts may replace their snapshots.
   */
  private async isLogWhole({ after }: Wanted): Promise<boolean> {
    return (
      this.options.external !== null ||
      (after === undefined && (await this.logHas((this.inheritance?.birth.fence ?? 0) + 1)))
    );
  }

  /** Whether a tail may begin at this offset. A log that does not answer counts as yes. */
  async logHas(offset: number): Promise<boolean> {
    const error = await this.options.log
      .fetch(this.target, asOffset(offset), { maxBytes: 1, maxWaitMs: 0 })
      .then(() => null, toTidelineError);
    if (error?.code !== 'offset-out-of-range') return true;
    this.logStartOffset = error.details['logStartOffset'] as Offset;
    return false;
  }

  private cannotBeBuilt(candidates: readonly Candidate[], damage: readonly string[]): TidelineError {
    const { connected = 0, count = 0 } = this.options.peers ?? {};
    const intact = candidates.filter(({ own }) => own === null || this.options.store!.failureAt(own) === null);
    const newest = Math.max(0, ...intact.map(({ offset }) => offset));
    const none = damage.length === 0 ? 'there is no snapshot' : 'there is no intact snapshot';
    const best = intact.length === 0 ? none : `the newest snapshot is at offset ${newest}`;
    const message =
      `${this.name} cannot be built: its log begins at offset ${this.logStartOffset} and ${best}, here or on the ` +
      `${connected} of ${count} other hosts that answer; ${[...damage, 'a host with a newer snapshot makes it possible'].join('; ')}`;
    return lastingRefusal(this.version === null ? message : `${message}. If no host has one, ${this.version.wayOn}`);
  }

  /** Returns the snapshots that may be usable, cheapest first. */
  private async candidates(): Promise<Candidate[]> {
    const { store, peers, source, external, clock, mapOptions } = this.options;
    if (store === null) return [];
    // A map view can be loaded again, but a projection's snapshot may be all that is left of its events.
    const notBefore = this.version === null ? logTimeNow(clock) - (external?.snapshotAgeMsMax ?? Infinity) : -Infinity;
    const own = (await store.list(source)).filter(({ isWrong, createdAt }) => !isWrong && createdAt >= notBefore);
    // Each host reads an external topic independently, and uses another's snapshot only if Kafka lacks events.
    const others = external === null ? peers : null;
    await others?.tried(PEERS_WAIT_MS);
    const theirs = (await others?.snapshots(source)) ?? [];
    const [unreadNote = null] = mapOptions.archive ? own.flatMap(({ noteError }) => noteError ?? []) : [];
    return fastestFirst([
      ...own.map((entry): Candidate => ({
        name: `snapshot at offset ${entry.offset} on this host`,
        offset: entry.offset,
        host: null,
        bytes: entry.bytes,
        own: entry,
        unreadNote: entry.noteError && unreadNote,
        open: () => store.open(entry),
      })),
      ...theirs.map((snapshot) => ({ ...candidateOf(snapshot), unreadNote })),
    ]);
  }

  /** Returns null if the request was cancelled, or if the snapshot is unusable, which is reported. */
  private async read(candidate: Candidate, request: StartRequest): Promise<MapView | null> {
    const { store, report, mapOptions, external, source, topic, clock } = this.options;
    const failure = candidate.own && store!.failureAt(candidate.own);
    if (request.cancelled || (failure?.isLasting && clock.monotonicMs() - failure.atMs < DAMAGED_RETRY_MS)) return null;
    request.reading(candidate.name, candidate.offset);
    let from: SnapshotBytes | null = null;
    try {
      from = candidate.open();
      const view = await this.viewOf(await loadSnapshot(from, mapOptions, request));
      if (view.offset !== candidate.offset) throw new TidelineError('storage-damaged', 'it is of another offset');
      // A projection keeps its snapshots, because they may hold the effects of records that Kafka has deleted since.
      const outdated =
        external !== null && source.view === topic ? outdatedBy(view, mapOptions.defaultTtlMs ?? null) : null;
      if (outdated !== null) throw new TidelineError('unsupported-version', outdated);
      if (candidate.own) store!.noteRead(candidate.own);
      return view;
    } catch (error) {
      if (request.cancelled) return null;
      if (candidate.own) store!.noteFailure(candidate.own, error);
      else
        report(
          new TidelineError('storage-damaged', `${candidate.name}: it is skipped: ${toTidelineError(error).message}`),
        );
      return null;
    } finally {
      from?.close();
    }
  }

  /**
   * Whether the log has the records that the chosen snapshot was made of. This host's newest one is checked too, because it proves a loss
   * whichever is chosen. Only the leader knows the log's end, so it is asked until it answers.
   * @throws (rejects) TidelineError `not-ready` if the log has lost acknowledged writes that a snapshot of this host has
   */
  private async isWithinLog(
    chosen: TimedCandidate,
    all: readonly Candidate[],
    request: StartRequest,
  ): Promise<boolean> {
    const { log, scheduler, report, store, source, external } = this.options;
    const newer = all.filter(
      ({ own, offset }) => external === null && own && !own.failure?.isLasting && offset > chosen.offset,
    );
    // The name of a snapshot that cannot be read still tells its offset.
    const checked = [...newer.map((each) => ({ ...each, logTime: each.own!.logTime || Infinity })), chosen];
    let misfit: Misfit | null | undefined;
    let mayLoseWrites = true;
    while (misfit === undefined && !request.cancelled) {
      try {
        const barrier = await log.barrier(this.target);
        // A node must get ready while a transaction is open.
        request.logEnds(stableOffsetOf(barrier));
        const found = await this.firstMisfit(checked, barrier.offset);
        if (found?.own && external === null) mayLoseWrites = (await log.extent(this.target)).isUnsynced === true;
        misfit = found;
      } catch {
        await pause(scheduler, LOG_END_RETRY_MS);
      }
    }
    if (!misfit || request.cancelled) return !request.cancelled;
    const { name, own, offset, why } = misfit;
    if (!mayLoseWrites) {
      this.proofOfLoss = misfit;
      throw lastingRefusal(
        `${this.name} is not served, because its log has lost writes: the ${name} ${why}. Put the log's newest files back and start this node again, or ` +
          `run tideline salvage, which takes the view from a snapshot that is ahead of its log. To go on without the lost writes, delete ${own!.path}`,
      );
    }
    report(new TidelineError('storage-damaged', `the ${name} ${why}`));
    // A power failure may shorten a log that is not synced, and its next records must not be taken for those of the snapshot.
    if (own && external === null)
      await store!.rejectAfter(source, asOffset(offset - 1), 'the log has lost its records');
    return false;
  }

  private async firstMisfit(snapshots: readonly TimedCandidate[], logEnd: Offset): Promise<Misfit | null> {
    const { log, external, source } = this.options;
    for (const snapshot of snapshots) {
      if (snapshot.own && snapshot.offset === this.proofOfLoss?.offset) return this.proofOfLoss;
      if (snapshot.offset > logEnd) return { ...snapshot, why: `is ahead of the log, which ends at ${logEnd}` };
      if (external !== null) continue;
      const page = await log
        .fetch(this.target, snapshot.offset, { maxBytes: 1, maxWaitMs: 0 })
        .catch((error: unknown) => {
          // A batch that is trimmed or damaged proves nothing.
          if (isTidelineError(error, 'offset-out-of-range') || isTidelineError(error, 'storage-damaged')) return null;
          throw error;
        });
      if (page !== null && isWrittenAfter(page.batches, { ...snapshot, view: source.view }))
        return { ...snapshot, why: 'is older than the records that the log now has at that offset' };
    }
    return null;
  }
}
