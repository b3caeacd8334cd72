import type { ClusterDescription } from '#command-log';
import {
  INTAKE_TOPIC,
  NO_NODE,
  NO_OFFSET,
  TidelineError,
  isTidelineError,
  partitionsOfKey,
  toTidelineError,
  viewVersionOf,
  type Clock,
  type NodeId,
  type Rng,
  type Scheduler,
} from '#kernel';
import type { Position } from '#maps';
import { FirstAnswer, type ReconnectingPeer, type Transport } from '#net';
import { ViewDescriptions } from '#view-reads';
import { isBuildRefusal, lastingRefusal } from '#views';
import type {
  ArchivePage,
  ArchiveRequest,
  CopiedStates,
  CopiesRequest,
  PartitionPlace,
  ProjectionDescription,
  ReadCommandsRequest,
  ReadPoint,
  SnapshotInfo,
  ViewBackups,
  ViewQuery,
  ViewUpkeep,
  WatchChunk,
} from '#views';
import { viewBackupServiceV1, viewServiceV1, type OfferedSnapshot } from '#wire';
import { Observable, defer, of, retry, switchMap } from 'rxjs';
import { PeerMemory } from './peer-memory.js';
import {
  ANSWER_SLACK_MS,
  answerHere,
  askHere,
  askHost,
  watchAt,
  type LocalViews,
  type Name,
  type ReadName,
  type Request,
  type Response,
} from './host-calls.js';
import { FollowedHosts } from './followed-hosts.js';
import { HostFailures } from './host-failures.js';
import { mergeArchivePages, mergeProjections, mergeStats } from './merged-views.js';
import { ShownOffsets } from './shown-offsets.js';
import { ViewHosts } from './view-hosts.js';

export interface RoutingViewQueryOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  /** Emits the cluster's description now and after each change. */
  readonly changes: Observable<ClusterDescription>;
  readonly region?: string;
  /** Null if this process hosts no views. */
  readonly local: { readonly node: NodeId; readonly views: LocalViews } | null;
}

const INTAKE_CHANGE_TIMEOUT_MS = 15_000;
const STATS_TIMEOUT_MS = 2_000;
/** The catalog may be a remote database. */
const ARCHIVE_TIMEOUT_MS = 10_000;
/** A snapshot request writes or reads a whole view. */
const SNAPSHOT_TIMEOUT_MS = 120_000;
/**
 * If one host has used up a query's time, the others get this long together, in case they are current. It is less than the margin that the
 * client leaves for the answer, so the first host's reason still reaches the caller.
 */
const LAST_CHANCE_MS = 40;
/** The first pause is short, because a connection that is being opened is usually ready soon. */
const RETRY_PAUSE_MS_MIN = 2;
const RETRY_PAUSE_MS_MAX = 50;
/** How often a request to all partitions waits for a connection to the hosts that are still missing. */
const CONNECTION_WAITS_MAX = 4;

/** The failures of one host after which a query goes to the next. */
const PASSED_ON: readonly string[] = [
  'view-halted',
  'no-index',
  'pin-lost',
  'connection-lost',
  'not-ready',
  'overloaded',
  'shutting-down',
];

interface PartitionOfView {
  readonly view: string;
  readonly partition: number;
}
type PartitionRequest = PartitionOfView & { readonly timeoutMs: number; readonly at?: ReadPoint };

/** Another node, or this process. */
type Host = ReconnectingPeer | typeof HERE;
const HERE = 'here';

/** One pass over a partition's hosts: the hosts that failed, and the pause before the next pass. */
interface Round {
  readonly failedHosts: Set<Host>;
  pauseMs: number;
}
const firstRound = (): Round => ({ failedHosts: new Set(), pauseMs: RETRY_PAUSE_MS_MIN });

/** The answer of one host about some partitions. */
interface Answer<Value> {
  readonly places: readonly PartitionPlace[];
  readonly answer: Value;
}

/**
 * Routes queries to the views of the whole cluster. Local partitions are answered in this process. Other queries go to a node that hosts
 * the partition, and to the next one if that is unreachable, starting or overloaded. Queries change nothing, so retries are safe.
 */
export class RoutingViewQuery implements ViewQuery {
  readonly memory: PeerMemory;
  private readonly hosts: ViewHosts;
  private readonly descriptions = ViewDescriptions.of(this);
  private readonly shown = new ShownOffsets((view) => this.options.local?.views.isExternal?.(view) === true);
  private readonly firstAnswer: FirstAnswer;
  private readonly followed = new FollowedHosts<Host>();
  private closed = false;

  constructor(private readonly options: RoutingViewQueryOptions) {
    this.hosts = new ViewHosts({ ...options, own: options.local?.node ?? NO_NODE });
    this.memory = new PeerMemory(this.hosts, options);
    this.firstAnswer = new FirstAnswer(options);
    options.changes.subscribe({
      next: (description) => {
        this.hosts.follow(description);
        this.shown.follow(description);
      },
      complete: () => this.close(),
    });
  }

  /** The partitions that have no reachable host. */
  get unreachable(): readonly PartitionPlace[] {
    return this.hosts.unreachable;
  }

  readonly get = this.read('get');
  readonly getOrRemoved = this.read('getOrRemoved');
  readonly getMany = this.read('getMany');
  readonly readCommands = this.read('readCommands');
  readonly tryWrites = this.read('tryWrites');
  readonly checkRanges = this.read('checkRanges');
  readonly page = this.read('page');
  readonly scanHashes = this.read('scanHashes');
  readonly results = this.read('results');
  readonly outcomes = this.read('outcomes');
  readonly compacted = this.read('compacted');
  readonly effects = this.read('effects');
  readonly nextExpiry = this.read('nextExpiry');
  readonly untilTtlChanged = this.read('untilTtlChanged');
  readonly parked = this.read('parked');

  readonly pin = (pin: Request<'pin'>): Promise<void> => this.tellAll('pin', pin);
  readonly endPins = (request: Request<'endPins'>): Promise<void> => this.tellAll('endPins', request);

  /** Resolves when every host has answered or failed. */
  private async tellAll<N extends 'pin' | 'endPins'>(name: N, request: Request<N>): Promise<void> {
    const { local } = this.options;
    const others = Array.from(this.hosts.allOthers().values(), (peer) =>
      askHost(peer, name, request, STATS_TIMEOUT_MS),
    );
    await Promise.allSettled([...others, local && answerHere(local.views, name, request)]);
  }

  getNow(request: Parameters<NonNullable<ViewQuery['getNow']>>[0]): ReturnType<NonNullable<ViewQuery['getNow']>> {
    const read = this.viewsFor(request)?.getNow?.(this.shown.atLeast(request)) ?? null;
    if (read !== null) this.shown.note(request, read.position);
    return read;
  }

  /** Only a standalone node has external topics, and it hosts all their partitions. */
  keyPlaces(request: Parameters<NonNullable<ViewQuery['keyPlaces']>>[0]): Promise<(key: Buffer) => number> {
    return this.options.local!.views.keyPlaces!(request);
  }

  readCommandsNow(request: ReadCommandsRequest): ReturnType<NonNullable<ViewQuery['readCommandsNow']>> {
    const read = this.viewsFor(request)?.readCommandsNow?.(this.shown.atLeast(request)) ?? null;
    if (read !== null) this.shown.note(request, read.position);
    return read;
  }

  copiesNow(request: CopiesRequest): CopiedStates | null {
    const read = this.viewsFor(request)?.copiesNow?.(this.shown.atLeast(request)) ?? null;
    if (read !== null) this.shown.note(request, read.position);
    return read;
  }

  /** Returns the local views, or null if they are behind and the read has no offset to wait for. */
  private viewsFor({ view, partition, at }: PartitionOfView & { readonly at: ReadPoint }): LocalViews | null {
    const views = this.options.local?.views ?? null;
    return at.offset === NO_OFFSET && views?.isReady(view, partition, at) === false ? null : views;
  }

  /** Watches one host. If the host is lost, the stream ends with a `retriable` error and must restart: its positions are that host's. */
  watch(request: Parameters<ViewQuery['watch']>[0]): Observable<WatchChunk> {
    const { local, clock } = this.options;
    const open = (host: Host): Observable<WatchChunk> => {
      const chunks = host === HERE ? local!.views.watch(request) : watchAt(host, request);
      return request.fields === undefined ? chunks : this.followed.follow(request, host, chunks);
    };
    return defer(() => {
      if (local?.views.isReady(request.view, request.partition)) return open(HERE);
      const [round, beganMs] = [firstRound(), clock.monotonicMs()];
      let refusal: TidelineError | null = null;
      const nextHost = (): Promise<Host> => {
        const waitMs = (refusal && request.from?.timeoutMs) ?? STATS_TIMEOUT_MS;
        return this.hostFor(request, round, beganMs + waitMs).catch((error: Error) => Promise.reject(refusal ?? error));
      };
      // A host that is building the view refuses before it has sent anything, so the next one can take its place.
      const goOn = (thrown: unknown): Observable<unknown> => {
        if (!isTidelineError(thrown) || !isBuildRefusal(thrown)) throw thrown;
        refusal = thrown;
        return of(null);
      };
      return defer(nextHost).pipe(
        switchMap((host) => {
          round.failedHosts.add(host);
          const own = host === HERE && local!.views.refusals?.of({ ...request, ...request.from });
          if (own) throw own;
          return open(host);
        }),
        retry({ delay: goOn }),
      );
    });
  }

  async stats(): ReturnType<ViewQuery['stats']> {
    const answers = await this.askAll('stats', () => undefined);
    return mergeStats(
      answers.map(({ answer, places }) =>
        answer.map((stats) => ({
          ...stats,
          partitions: stats.partitions.filter(({ partition }) => includes(places, stats.topic, partition)),
        })),
      ),
    );
  }

  async projections(): ReturnType<ViewQuery['projections']> {
    const answers = await this.askAll('projections', (places) => ({ places }));
    return mergeProjections(answers.map(({ answer }) => answer));
  }

  async archive(request: ArchiveRequest): Promise<ArchivePage> {
    const { view, key, newestFirst = false, limit, at, partition: only = null } = request;
    if (at !== undefined)
      return (await this.askPartitions('archive', { ...request, newestFirst, partition: only }, ARCHIVE_TIMEOUT_MS))[0];
    const layout = this.hosts.layoutOf(await this.topicOf(view));
    // Rows keep the partition that archived them.
    const partitions = key === null ? [null] : partitionsOfKey(layout, key);
    const asked = partitions.map((partition) =>
      this.askPartitions('archive', { ...request, newestFirst, partition }, ARCHIVE_TIMEOUT_MS),
    );
    const pages = (await Promise.all(asked)).flat();
    return pages.length === 1 ? pages[0] : mergeArchivePages(pages, { newestFirst, limit });
  }

  get kafkaWrites(): ViewQuery['kafkaWrites'] {
    return this.options.local?.views.kafkaWrites;
  }

  /** Any host sends these two on to the node that runs the intake. */
  drainIntake(request: Request<'drainIntake'>): Promise<Response<'drainIntake'>> {
    const part = { view: request.topic, partition: 0, timeoutMs: request.timeoutMs };
    return this.options.local?.views.drainIntake!(request) ?? this.ask('drainIntake', request, part);
  }

  async changeIntake(request: Request<'changeIntake'>): Promise<Response<'changeIntake'>> {
    const { local } = this.options;
    if (local !== null) return local.views.changeIntake!(request);
    const part = { view: INTAKE_TOPIC, partition: 0, timeoutMs: INTAKE_CHANGE_TIMEOUT_MS };
    return this.hosts.knows(INTAKE_TOPIC) ? this.ask('changeIntake', request, part) : [];
  }

  readonly upkeep: ViewUpkeep = {
    snapshots: async (request) => {
      const answers = await this.askAll('snapshots', () => request, request.view);
      // Hosts that share a partition also report each other's snapshots.
      const keyOf = ({ host, view, partition, offset }: SnapshotInfo): string =>
        `${host} ${view} ${partition} ${offset}`;
      const distinct = new Map(answers.flatMap(({ answer }) => answer.map((info) => [keyOf(info), info] as const)));
      return [...distinct.values()].sort(newestFirst);
    },
    createSnapshots: async (request) =>
      (await this.askPartitions('createSnapshots', request, SNAPSHOT_TIMEOUT_MS)).flat(),
    restoreSnapshots: async (request) =>
      (await this.askPartitions('restoreSnapshots', request, SNAPSHOT_TIMEOUT_MS)).flat(),
    piece: (request) => this.ask('piece', request, { ...request, timeoutMs: ARCHIVE_TIMEOUT_MS }),
    health: async (request) => {
      const answers = await this.askAll('health', () => request, request.view);
      // Versions of a projection are called totals@2.
      const nameOf = ({ view }: PartitionOfView): string => view.split('@')[0];
      // This gateway may not have needed the topic of a projection before.
      await Promise.all(answers.flatMap(({ answer }) => answer.map((each) => this.topicOf(nameOf(each)))));
      return answers.flatMap(({ answer, places }) =>
        answer.filter((each) => includes(places, this.knownTopicOf(nameOf(each)), each.partition)),
      );
    },
  };

  readonly backups: ViewBackups = {
    offerSnapshots: async (request) => {
      const part = partOfBackup(request, SNAPSHOT_TIMEOUT_MS);
      // The long timeout is for writing a snapshot. The backup decides how long it waits for a host.
      if (this.nextHost(part, request.topic, new Set()) === null) throw unreachable(part);
      const offered = await this.ask('offerSnapshots', request, part);
      return [...offered, ...(await this.offeredByOthers(request, offered))];
    },
    readSnapshot: (request) => this.ask('readSnapshot', request, partOfBackup(request, ARCHIVE_TIMEOUT_MS)),
    readArchive: (request) => this.ask('readArchive', request, partOfBackup(request, ARCHIVE_TIMEOUT_MS)),
  };

  /** Returns the snapshots of views and versions that other hosts of the partition have, and the host that was asked first does not. */
  private async offeredByOthers(
    request: Request<'offerSnapshots'>,
    first: readonly OfferedSnapshot[],
  ): Promise<OfferedSnapshot[]> {
    const { topic, partition } = request;
    const offered = [...first];
    const round = firstRound();
    const deadline = this.options.clock.monotonicMs() + STATS_TIMEOUT_MS;
    const askAt = <N extends Name>(host: Host, name: N, what: Request<N>): Promise<Response<N>> =>
      host === HERE
        ? answerHere(this.options.local!.views, name, what)
        : askHost(host, name, what, SNAPSHOT_TIMEOUT_MS);
    const next = (): Promise<Host | null> =>
      this.hostFor({ view: topic, partition }, round, deadline, -Infinity).catch(() => null);
    // The host of a rejected version may have the snapshots of any other.
    const isCovered = ({ view: name, version, state }: ProjectionDescription): boolean =>
      state !== 'rejected' &&
      offered.some(({ view }) => view.startsWith(`${name}@`) && viewVersionOf(view) === version);
    for (let host = await next(); host !== null; host = await next()) {
      round.failedHosts.add(host);
      const places = { places: [{ topic, partition }] };
      const described = await (
        host === HERE ? askAt(host, 'projections', places) : askHost(host, 'projections', places, STATS_TIMEOUT_MS)
      ).catch(() => []);
      if (described.every((each) => each.topic !== topic || each.derived || isCovered(each))) continue;
      const more = await askAt(host, 'offerSnapshots', request);
      offered.push(...more.filter(({ view }) => offered.every((each) => each.view !== view)));
    }
    return offered.slice(first.length);
  }

  close(): void {
    this.closed = true;
    this.memory.close();
    this.hosts.close();
  }

  /* ---- asking ---- */

  private read<N extends ReadName>(name: N) {
    return (asked: Request<N> & PartitionRequest): Promise<Response<N>> => {
      const { local, clock } = this.options;
      const request = this.shown.atLeast(asked);
      const note = (response: Response<N>): Response<N> => {
        this.shown.note(request, (response as { readonly position: Position }).position);
        return response;
      };
      if (!local?.views.isReady(request.view, request.partition, request.at))
        return this.ask(name, request, request).then(note);
      this.followed.noteAnswer(request, HERE);
      const beganMs = clock.monotonicMs();
      return answerHere(local.views, name, request).then(note, (thrown: unknown) => {
        const error = toTidelineError(thrown);
        if (!this.mayAskAnother(error, request)) throw thrown;
        return this.ask(name, request, request, { beganMs, error }).then(note);
      });
    };
  }

  /** `ofHere` is the attempt of this process, if that has failed already. Its time counts against the request's timeout. */
  private async ask<N extends Name>(
    name: N,
    request: Request<N>,
    part: PartitionRequest,
    ofHere?: { readonly beganMs: number; readonly error: TidelineError },
  ): Promise<Response<N>> {
    const { clock, local } = this.options;
    const deadline = (ofHere?.beganMs ?? clock.monotonicMs()) + part.timeoutMs;
    const round = firstRound();
    const failures = new HostFailures(clock, deadline);
    // A backup's calls are routed by their topic, so their `unknown-view` is not about the view of that name.
    const isOfView = !(name in viewBackupServiceV1);
    const explained = async (error: TidelineError): Promise<TidelineError> =>
      isOfView ? this.explained(error, part) : error;
    const noteFailure = (host: Host, error: TidelineError): void => {
      // A lost connection means an unknown outcome only for a write, so a query reports it as `not-ready`.
      failures.add(
        host,
        error.code === 'connection-lost' ? unreachable(part, error) : error,
        isOfView && this.hosts.knows(part.view),
      );
    };
    if (ofHere !== undefined) {
      noteFailure(HERE, ofHere.error);
      round.failedHosts.add(HERE);
    }
    for (;;) {
      const host = await this.hostFor(part, round, deadline, failures.retriesUntilMs).catch(async (error: unknown) => {
        throw await explained(failures.best ?? toTidelineError(error));
      });
      const leftMs = deadline - clock.monotonicMs();
      const isOverdue = leftMs <= 0;
      const sent = failures.best === null ? request : withinMs(request, leftMs + LAST_CHANCE_MS);
      try {
        const askOne = (each: ReconnectingPeer): Promise<Response<N>> =>
          askHost(each, name, sent, deadline - clock.monotonicMs() + ANSWER_SLACK_MS);
        const isHedged = this.hosts.hasSeveralRegions && (name === 'page' || name in viewServiceV1);
        if (host === HERE || !isHedged || this.followed.hostOf(part) !== null) {
          const response = await (host === HERE ? askHere(local!.views, name, sent) : askOne(host));
          this.followed.noteAnswer(part, host);
          return response;
        }
        const place = { topic: this.knownTopicOf(part.view), partition: part.partition };
        return await this.firstAnswer.ask({
          kind: name,
          first: host,
          second: () => this.hosts.choose(place, (peer) => peer !== host && !round.failedHosts.has(peer)),
          ask: askOne,
        });
      } catch (thrown) {
        const error = toTidelineError(thrown);
        // An earlier host has used up the time, and has said why.
        if (isOverdue && error.code === 'timeout') throw await explained(failures.best ?? error);
        if (!this.mayAskAnother(error, part)) throw await explained(error);
        // A host that had almost no time says less than the one that has used it up.
        if (!isOverdue || failures.best === null) noteFailure(host, error);
        round.failedHosts.add(host);
      }
    }
  }

  /** A view that other nodes run is not unknown, and a 404 would be taken for a missing entry. */
  private async explained(error: TidelineError, { view, partition }: PartitionOfView): Promise<TidelineError> {
    if (error.code !== 'unknown-view' || this.descriptions.get(view) === undefined) return error;
    await this.descriptions.refresh();
    if (this.descriptions.get(view) === undefined) return error;
    return lastingRefusal(
      `the hosts of partition ${partition} were started without view ${view}: give all nodes the same --views`,
    );
  }

  /** Whether another host may succeed: this one is unreachable, starting or overloaded, does not know the topic yet, or runs other code. */
  private mayAskAnother(error: TidelineError, { view, partition }: PartitionOfView): boolean {
    if (isBuildRefusal(error)) return true;
    const { code } = error;
    const topic = this.knownTopicOf(view);
    // The host has not learned of a split yet.
    if (code === 'unknown-partition') return this.hosts.isChild({ topic, partition });
    if (this.hosts.othersOf({ topic, partition }).length === 0) return false;
    if (code === 'unknown-view') return this.hosts.knows(topic);
    return PASSED_ON.includes(code);
  }

  /** Resolves with the next host. After all have failed, it pauses, and starts over until `retriesUntil`. Then it rejects with `not-ready`. */
  private async hostFor(part: PartitionOfView, round: Round, deadline: number, retriesUntil = deadline): Promise<Host> {
    const { clock } = this.options;
    const topic = await this.topicOf(part.view);
    if (this.hosts.knows(topic) && !this.hosts.has({ topic, partition: part.partition })) {
      const { view, partition } = part;
      const details = { view, partition };
      throw new TidelineError('unknown-partition', `view ${view} has no partition ${partition}`, { details });
    }
    for (;;) {
      const host = this.nextHost(part, topic, round.failedHosts);
      if (host !== null) return host;
      const leftMs = deadline - clock.monotonicMs();
      const startsOver = clock.monotonicMs() < retriesUntil;
      const isConnecting = this.hosts.isConnecting({ topic, partition: part.partition });
      if (leftMs <= 0 || this.closed || !(startsOver || isConnecting)) throw unreachable(part);
      await this.pause(Math.min(leftMs, round.pauseMs));
      if (startsOver) round.failedHosts.clear();
      round.pauseMs = Math.min(2 * round.pauseMs, RETRY_PAUSE_MS_MAX);
    }
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.options.scheduler.after(ms, resolve);
    });
  }

  /** Prefers this process if it is not behind, then another node, then this process even though it is behind. */
  private nextHost({ view, partition }: PartitionOfView, topic: string, failedHosts: ReadonlySet<Host>): Host | null {
    const { local } = this.options;
    const place = { topic, partition };
    const isHere = local !== null && !failedHosts.has(HERE) && (this.hosts.isHere(place) || !this.hosts.knows(topic));
    if (isHere && local.views.isReady(view, partition)) return HERE;
    const isWanted = (peer: ReconnectingPeer): boolean => !failedHosts.has(peer);
    const followed = this.followed.hostOf({ view, partition });
    return (
      (followed && this.hosts.choose(place, (peer) => peer === followed && isWanted(peer))) ??
      this.hosts.choose(place, (peer) => isWanted(peer) && !this.firstAnswer.isSlow(peer)) ??
      this.hosts.choose(place, isWanted) ??
      (isHere ? HERE : null)
    );
  }

  /** Sends the request for one partition or all. One request suffices if the same hosts have all partitions. */
  private async askPartitions<N extends 'archive' | 'createSnapshots' | 'restoreSnapshots'>(
    name: N,
    request: Request<N> & { readonly view: string; readonly partition: number | null },
    timeoutMs: number,
  ): Promise<Response<N>[]> {
    const { view, partition } = request;
    const places = this.hosts.places(await this.topicOf(view));
    if (partition !== null || this.hosts.areTogether(places)) {
      return [await this.ask(name, request, { view, partition: partition ?? 0, timeoutMs })];
    }
    return Promise.all(
      places.map((place) =>
        this.ask(name, { ...request, partition: place.partition }, { view, partition: place.partition, timeoutMs }),
      ),
    );
  }

  /** Asks few hosts that together cover all partitions, this process first. Partitions without an answering host are left out. */
  private async askAll<N extends Name>(
    name: N,
    requestFor: (places: readonly PartitionPlace[]) => Request<N>,
    view: string | null = null,
  ): Promise<Answer<Response<N>>[]> {
    const { local } = this.options;
    const failedHosts = new Set<Host>();
    const answers: Answer<Response<N>>[] = [];
    let left = this.hosts.places(view === null ? undefined : await this.topicOf(view));
    if (local !== null) {
      // The local host is asked even if it has no partition, because it may know of views that cannot be hosted.
      const places = left.filter((place) => this.hosts.isHere(place));
      answers.push({ places, answer: await answerHere(local.views, name, requestFor(places)) });
      left = left.filter((place) => !this.hosts.isHere(place));
    }
    for (let waits = 0; left.length > 0 && waits < CONNECTION_WAITS_MAX && !this.closed;) {
      const asked = new Map<ReconnectingPeer, PartitionPlace[]>();
      for (const place of left) {
        const host =
          this.hosts.choose(place, (peer) => asked.has(peer)) ??
          this.hosts.choose(place, (peer) => !failedHosts.has(peer));
        if (host !== null) asked.set(host, [...(asked.get(host) ?? []), place]);
      }
      await Promise.all(
        [...asked].map(async ([host, places]) => {
          try {
            answers.push({ places, answer: await askHost(host, name, requestFor(places), STATS_TIMEOUT_MS) });
            left = left.filter((place) => !places.includes(place));
          } catch {
            failedHosts.add(host);
          }
        }),
      );
      if (asked.size > 0) continue;
      await this.pause(RETRY_PAUSE_MS_MAX);
      waits++;
    }
    if (answers.length === 0) throw new TidelineError('not-ready', 'no host of views can be reached');
    return answers;
  }

  /* ---- topics of views ---- */

  /** A map view has the name of its topic. */
  private knownTopicOf(view: string): string {
    return this.descriptions.get(view)?.topic ?? view;
  }

  private async topicOf(view: string): Promise<string> {
    if (!this.hosts.knows(view) && this.descriptions.get(view) === undefined && this.hosts.places().length > 0)
      await this.descriptions.refresh();
    return this.knownTopicOf(view);
  }
}

/** Returns the request with a timeout of at most this time, if it has one. */
const withinMs = <Sent>(request: Sent, ms: number): Sent => {
  const { timeoutMs = 0 } = (request ?? {}) as { readonly timeoutMs?: number };
  return timeoutMs > ms ? { ...request, timeoutMs: Math.max(1, Math.floor(ms)) } : request;
};

const partOfBackup = ({ topic, partition }: PartitionPlace, timeoutMs: number): PartitionRequest => ({
  view: topic,
  partition,
  timeoutMs,
});

const includes = (places: readonly PartitionPlace[], topic: string, partition: number): boolean =>
  places.some((place) => place.topic === topic && place.partition === partition);

const unreachable = ({ view, partition }: PartitionOfView, cause?: TidelineError): TidelineError =>
  new TidelineError('not-ready', `no host of view ${view}, partition ${partition} can be reached`, { cause });

const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

/** Sorts by view and partition, and the snapshots of each by offset, the newest first. */
const newestFirst = (a: SnapshotInfo, b: SnapshotInfo): number =>
  compare(a.view, b.view) || a.partition - b.partition || b.offset - a.offset || compare(a.host, b.host);
