import { Subject } from 'rxjs';
import {
  NO_NODE,
  RepeatWindow,
  TidelineError,
  errorOfCall,
  isRegionUnreachable,
  layoutOf,
  newCountIn,
  lastAttemptMsMin,
  retryDelayMs,
  spansRegions,
  toTidelineError,
  unknownTopic,
  type Clock,
  type Layout,
  type NodeId,
  type Rng,
  type Scheduler,
  type Term,
} from '#kernel';
import { FirstAnswer, ask, type Connection } from '#net';
import { isRejection } from '#views';
import {
  batchSessionHigh,
  batchSessionLow,
  gatewayServiceV1,
  isIdempotencyKey,
  type GatewayDescription,
  type GatewayAppendResponse,
  type RequestCall,
  type TopicDescriptionMessage,
} from '#wire';
import type { AppendPort, AppendTarget, BatchOptions } from '../producer/append-port.js';
import { FailedAttempts, NO_ANSWER } from './failed-attempts.js';
import type { Gateway, GatewayPool } from './gateway-pool.js';

/** Time for one attempt at a repeatable request, ms. After it another gateway is asked. */
export const ATTEMPT_TIMEOUT_MS = 4_000;
/** The slowest link for which a large request's attempt has time. */
const BYTES_PER_MS_MIN = 1_000;
/** A large request gets longer attempts, since a repeat would be as slow. They leave a quarter of the call's time to another gateway. */
export const attemptMsFor = (bytes: number, timeoutMs: number): number =>
  Math.max(ATTEMPT_TIMEOUT_MS, Math.floor(Math.min(ATTEMPT_TIMEOUT_MS + bytes / BYTES_PER_MS_MIN, 0.75 * timeoutMs)));
const LAG_MS_MAX = 10_000;
/** The time that a round trip to another continent, or a busy gateway's event loop, may add to an answer. */
const LATE_MS_MAX = 400;
/** The gateway gets a shorter timeout than the client, so that its answer, which names what it has waited for, arrives in time. */
const answerWithinMs = (waitMs: number): number => Math.max(1, Math.floor(waitMs - Math.min(LATE_MS_MAX, waitMs / 10)));

export interface RouterOptions {
  readonly pool: GatewayPool;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  readonly timeoutMs: number;
  readonly pollMs: number;
}

/** Whether a retriable error is not retried, because any other gateway would answer the same. */
const isFinal = (error: TidelineError): boolean =>
  error.code === 'storage-full' || error.code === 'too-old' || isRejection(error);

interface Call<Request, Response> {
  readonly call: RequestCall<Request, Response, never>;
  /** Builds the request from the time that the gateway may take, ms. */
  readonly request: (timeoutMs: number) => Request;
  /** Returns the preferred nodes, the best first. It is called before each attempt. */
  readonly prefer: () => readonly NodeId[];
  /** True if an attempt whose outcome is unknown may be repeated. */
  readonly repeatable: boolean;
  /** True for a write that is repeatable only while the cluster remembers its idempotency key. */
  readonly hasKey?: boolean | undefined;
  readonly timeoutMs: number;
  /** Time limit of one attempt, ms. */
  readonly attemptTimeoutMs?: number;
  /** Set for reads that may be hedged to a second gateway. Reads of one kind usually take equally long. */
  readonly kind?: string;
  /** Returns the only gateway that may answer. It is called before each attempt. */
  readonly only?: (() => Gateway | undefined) | undefined;
}

/**
 * Sends each request to the best gateway (for a partition, its leader's) and, when that fails, to another one. Gateways forward requests to
 * each other, so a wrong guess only costs an extra hop.
 */
export class GatewayRouter implements AppendPort<GatewayAppendResponse> {
  private known: GatewayDescription | null = null;
  private olderSinceMs: number | null = null;
  private readonly topics = new Map<string, TopicDescriptionMessage>();
  /** Leaders by topic and partition, learned from descriptions and append receipts. */
  private readonly leaders = new Map<string, { leader: NodeId; term: Term }[]>();
  /** Nodes of this client's own region, in order of preference. Empty if all nodes are in one region. */
  private near: readonly NodeId[] = [];
  private region: string | null = null;
  private readonly regionSeed: number;
  private readonly firstAnswer: FirstAnswer;
  private refreshing: Promise<void> | null = null;
  private stopPolling: (() => void) | null = null;
  private readonly sleepers = new Set<() => void>();
  private closed = false;
  readonly releasesBatches = true;
  /** Emits after each description of the cluster. */
  readonly described = new Subject<void>();

  constructor(private readonly options: RouterOptions) {
    this.regionSeed = options.rng.nextU32();
    this.firstAnswer = new FirstAnswer(options);
  }

  get clock(): Clock {
    return this.options.clock;
  }

  get description(): GatewayDescription | null {
    return this.known;
  }

  /* ---- the cluster ---- */

  /** Fetches the description of the cluster. Rejects if no gateway answers in time. */
  async describe(timeoutMs = this.options.timeoutMs): Promise<GatewayDescription> {
    const { describe } = gatewayServiceV1;
    let from: Gateway | null = null;
    const description = await this.send(
      { call: describe, request: () => undefined, prefer: () => this.nearest([]), repeatable: true, timeoutMs },
      (gateway) => {
        from = gateway;
      },
    );
    return this.closed ? description : this.learn(description, from!);
  }

  private learn(description: GatewayDescription, from: Gateway): GatewayDescription {
    const { known } = this;
    const nowMs = this.clock.monotonicMs();
    // A gateway may lag behind another. Metadata that stay older were rolled back by a recovery.
    if (known?.clusterId === description.clusterId && description.metadataOffset < known.metadataOffset) {
      if (nowMs - (this.olderSinceMs ??= nowMs) < LAG_MS_MAX) return known;
    }
    this.olderSinceMs = null;
    this.known = description;
    this.options.pool.learn(description, from);
    this.learnRegion(description, from);
    this.forgetDeletedTopics(description);
    this.topics.clear();
    for (const topic of description.topics) {
      this.topics.set(topic.name, topic);
      for (const { partition, leader, term } of topic.partitions) {
        this.learnLeader({ topic: topic.name, partition }, leader, term);
      }
    }
    this.described.next();
    return description;
  }

  /** A new topic with a deleted one's name begins with lower terms, so the old leaders would otherwise win over its own. */
  private forgetDeletedTopics({ topics }: GatewayDescription): void {
    const groups = new Map(topics.map(({ name, partitions }) => [name, partitions[0]?.group]));
    for (const name of this.leaders.keys())
      if (!groups.has(name) || groups.get(name) !== this.topics.get(name)?.partitions[0]?.group)
        this.leaders.delete(name);
  }

  /** The client's own region is the region of the first seed address that describes the cluster. */
  private learnRegion({ node, nodes }: GatewayDescription, from: Gateway): void {
    const region = nodes.find(({ id }) => id === node)?.region;
    const isKnown = nodes.some((each) => each.region === this.region);
    if (this.options.pool.isSeed(from) && region !== undefined && !isKnown) this.region = region;
    const near = nodes.filter((each) => each.region === this.region && each.addresses['native'] !== undefined);
    const first = near.length === 0 ? 0 : this.regionSeed % near.length;
    this.near = spansRegions(nodes) ? [...near.slice(first), ...near.slice(0, first)].map(({ id }) => id) : [];
    this.connectElsewhere();
  }

  get hasSeveralRegions(): boolean {
    return this.near.length > 0;
  }

  /** Keeps a connection to another region, so that a read takes one round trip, not two or three, when the nearby nodes stall. */
  private connectElsewhere(): void {
    this.elsewhere()
      ?.connect()
      .catch(() => undefined);
  }

  /** Returns a gateway of another region, a connected one if possible, or null if none is known. */
  private elsewhere(): Gateway | null {
    const { near } = this;
    if (near.length === 0) return null;
    const gateway = this.options.pool.choose([], { has: ({ node }) => near.includes(node) });
    return near.includes(gateway.node) ? null : gateway;
  }

  /**
   * Orders the nodes to ask. `best` are the nodes that have the answer. Nodes of the client's own region come first in any case, because
   * they forward requests over connections that are already open.
   */
  private nearest(best: readonly NodeId[]): readonly NodeId[] {
    const { near } = this;
    return near.length === 0 ? best : [...best.filter((id) => near.includes(id)), ...near, ...best];
  }

  /** Refreshes the description every `pollMs`. Failures are ignored. */
  startPolling(): void {
    this.stopPolling = this.options.scheduler.after(this.options.pollMs, () => {
      void this.refresh();
      this.startPolling();
    });
  }

  /** Refreshes the description. Concurrent callers share one request. It never rejects. */
  refresh(): Promise<void> {
    if (this.closed) return Promise.resolve();
    this.refreshing ??= this.describe(ATTEMPT_TIMEOUT_MS)
      .then(
        () => undefined,
        () => undefined,
      )
      .finally(() => {
        this.refreshing = null;
      });
    return this.refreshing;
  }

  /** Returns the topic from the last description, without I/O. */
  topicIfKnown(name: string): TopicDescriptionMessage | undefined {
    return this.topics.get(name);
  }

  /** Returns the topic, refreshing the description if needed. Errors: `unknown-topic` · `forbidden` (the user may not do `action`) */
  async topic(name: string, action: 'read' | 'write' = 'read'): Promise<TopicDescriptionMessage> {
    if (!this.topics.has(name)) await this.describe();
    if (!this.topics.has(name)) {
      // Descriptions omit topics that the user may not see. A request for such a name is `forbidden`, whether or not the topic exists.
      const target = { topic: name, partition: 0 };
      if (action === 'write') await this.ask(gatewayServiceV1.openSession, target, null);
      else await this.ask(gatewayServiceV1.barrier, target, null);
      await this.describe();
    }
    const found = this.topics.get(name);
    if (found) return found;
    throw unknownTopic(name);
  }

  /**
   * Returns the topic like `topic`, but describes it again if it lacks the partition, which a split may have added since. The caller must
   * still check that the partition exists. Errors: as `topic` · `not-ready`
   */
  async topicWith(name: string, partition: number): Promise<TopicDescriptionMessage> {
    if (partition >= (this.topics.get(name)?.partitions.length ?? Infinity)) await this.describe();
    const topic = await this.topic(name);
    // Another gateway may have learned of the new count first.
    const isBeingAdded = partition >= topic.partitions.length && partition < (topic.nextPartitions ?? 0);
    if (!isBeingAdded) return topic;
    await this.untilPartitions(name, partition + 1);
    return this.topic(name);
  }

  layoutOf(name: string): Layout | undefined {
    const topic = this.topics.get(name);
    return topic && layoutOf(topic);
  }

  /** Resolves when the topic is known to have this many partitions. Errors: `not-ready` · `unknown-topic` */
  async untilPartitions(name: string, partitions: number): Promise<void> {
    const { clock, rng, timeoutMs } = this.options;
    const deadline = clock.monotonicMs() + timeoutMs;
    for (let attempt = 0; ; attempt++) {
      const known = this.topics.get(name)?.partitions.length;
      if (known === undefined) throw unknownTopic(name);
      if (known >= partitions) return;
      if (this.closed || clock.monotonicMs() >= deadline)
        throw new TidelineError('not-ready', `topic ${name} is being split`);
      if (attempt > 0) await this.sleep(retryDelayMs(attempt - 1, { rng }));
      await this.refresh();
    }
  }

  leaderOf(target: AppendTarget): NodeId {
    return this.leaders.get(target.topic)?.[target.partition]?.leader ?? NO_NODE;
  }

  /** Nodes that host the views of the partition. */
  private hostsOf({ topic, partition }: AppendTarget): readonly NodeId[] {
    return this.topics.get(topic)?.partitions[partition]?.hosts ?? [];
  }

  private learnLeader(target: AppendTarget, leader: NodeId, term: Term): void {
    let leaders = this.leaders.get(target.topic);
    if (leaders === undefined) this.leaders.set(target.topic, (leaders = []));
    const known = leaders[target.partition];
    if (known === undefined) leaders[target.partition] = { leader, term };
    else if (term >= known.term && (leader !== NO_NODE || term > known.term)) {
      known.leader = leader;
      known.term = term;
    }
  }

  /**
   * An election that the client has missed seldom comes alone, so it asks for the other partitions' leaders too. Otherwise it would write
   * through their former leaders until its next poll, and a stall of such a node would delay the events of a healthy partition.
   */
  private learnFromAppend(target: AppendTarget, { node, term }: GatewayAppendResponse): void {
    const knownTerm = this.leaders.get(target.topic)?.[target.partition]?.term ?? 0;
    this.learnLeader(target, node, term);
    if (knownTerm > 0 && term > knownTerm) void this.refresh();
  }

  /* ---- requests ---- */

  append(target: AppendTarget, batch: Buffer, options: BatchOptions): Promise<GatewayAppendResponse> {
    const { acks, partitions = 0 } = options;
    return this.send(
      {
        call: gatewayServiceV1.append,
        request: (timeoutMs) => ({ ...target, acks, timeoutMs, partitions, batch }),
        prefer: () => this.nearest([this.leaderOf(target)]),
        repeatable: batchSessionLow(batch) !== 0 || batchSessionHigh(batch) !== 0,
        // A log refuses the batch of a producer id that it has forgotten, so only a key limits the repeats.
        hasKey: isIdempotencyKey(batchSessionHigh(batch)),
        timeoutMs: options.timeoutMs,
      },
      (_gateway, attempt) => {
        // The answering gateway has received the whole batch. After a retry, the socket of an earlier attempt may still hold it.
        if (attempt === 0) options.released?.();
      },
    ).then(
      (response) => {
        if (!response.duplicate) this.learnFromAppend(target, response);
        return response;
      },
      async (error: unknown) => {
        const count = newCountIn(error);
        if (count !== null) await this.untilPartitions(target.topic, count);
        throw error;
      },
    );
  }

  openSession(target: AppendTarget): Promise<number> {
    return this.ask(gatewayServiceV1.openSession, { topic: target.topic, partition: target.partition }, target);
  }

  /** Sends a request. Unless `repeatable` is false, it must be idempotent, and is retried until it is answered or times out. */
  ask<Request, Response>(
    call: RequestCall<Request, Response, never>,
    request: Request | ((timeoutMs: number) => Request),
    near: AppendTarget | null,
    options: {
      readonly timeoutMs?: number;
      readonly attemptTimeoutMs?: number;
      readonly repeatable?: boolean;
      readonly hasKey?: boolean;
      readonly kind?: string;
    } = {},
    only?: () => Gateway | undefined,
  ): Promise<Response> {
    return this.send({
      call,
      request: typeof request === 'function' ? (request as (timeoutMs: number) => Request) : () => request,
      prefer: () => this.nearest(near ? [this.leaderOf(near), ...this.hostsOf(near)] : []),
      repeatable: options.repeatable ?? true,
      hasKey: options.hasKey,
      timeoutMs: options.timeoutMs ?? this.options.timeoutMs,
      ...(options.attemptTimeoutMs !== undefined && { attemptTimeoutMs: options.attemptTimeoutMs }),
      ...(options.kind !== undefined && only === undefined && { kind: options.kind }),
      only,
    });
  }

  private async send<Request, Response>(
    call: Call<Request, Response>,
    answeredBy?: (gateway: Gateway, attempt: number) => void,
  ): Promise<Response> {
    const { clock, rng } = this.options;
    const deadline = clock.monotonicMs() + call.timeoutMs;
    const avoided = new Set<Gateway>();
    const window = call.hasKey === true ? new RepeatWindow(clock, call.timeoutMs) : null;
    let inDoubt = false;
    let detour: Gateway | null = null;
    const failures = new FailedAttempts();
    for (let attempt = 0; ; attempt++) {
      const beganMs = clock.monotonicMs();
      const gateway: Gateway = call.only?.() ?? (detour?.isOpen ? detour : this.chooseFor(call, avoided));
      let error: TidelineError;
      try {
        const { kind } = call;
        if (kind === undefined || this.near.length === 0) {
          const response = await this.askOnce(gateway, call, deadline, window);
          answeredBy?.(gateway, attempt);
          return response;
        }
        return await this.firstAnswer.ask({
          kind,
          first: gateway,
          second: () => {
            const other = this.chooseFor(call, { has: (each) => each === gateway || avoided.has(each) });
            return other === gateway ? null : other;
          },
          ask: (each) => this.askOnce(each, call, deadline, window),
        });
      } catch (thrown) {
        error = toTidelineError(thrown);
      }
      if (error.outcome === 'unknown') inDoubt = true;
      window?.noteFailure(error);
      const last = failures.add(error, clock.monotonicMs() - beganMs);
      // A request that is not repeatable is retried only if the attempt certainly had no effect.
      const mayRepeat = error.retriable && !isFinal(error) && (call.repeatable || error.outcome === 'rejected');
      if (!mayRepeat) throw errorOfCall(error, inDoubt, false);
      if (isRegionUnreachable(error) && error.details['region'] !== this.region) {
        // The nearby nodes are cut off from the partition's home. This client is too, unless it has a connection of its own to another region.
        detour = this.elsewhere();
        if (!detour?.isOpen || detour === gateway) throw errorOfCall(error, inDoubt, false);
      }
      if (clock.monotonicMs() >= deadline) throw errorOfCall(last, inDoubt, true);
      window?.assertOpen();
      this.learnFromError(error, gateway, avoided);
      const [pauseMs, leftMs] = [retryDelayMs(attempt, { rng }), Math.max(0, deadline - clock.monotonicMs())];
      const isTooLate = !inDoubt && leftMs - pauseMs < lastAttemptMsMin(call.timeoutMs);
      await this.sleep(isTooLate ? leftMs : Math.min(pauseMs, leftMs));
      if (this.closed) throw errorOfCall(new TidelineError('shutting-down', 'the client is closed'), inDoubt, false);
      if (isTooLate || clock.monotonicMs() >= deadline) throw errorOfCall(last, inDoubt, true);
    }
  }

  /** Gateways that recently lost a hedged read come last. */
  private chooseFor(
    { prefer, kind }: Pick<Call<unknown, unknown>, 'prefer' | 'kind'>,
    avoided: Pick<ReadonlySet<Gateway>, 'has'>,
  ): Gateway {
    const { pool } = this.options;
    if (this.near.length === 0) return pool.choose(prefer(), avoided);
    // Outside the own region, a read takes any connected gateway, because a new connection costs a round trip.
    const preferred = kind === undefined ? prefer() : prefer().filter((id) => this.near.includes(id));
    return pool.choose(preferred, { has: (each) => avoided.has(each) || this.firstAnswer.isSlow(each) });
  }

  private async askOnce<Request, Response>(
    gateway: Gateway,
    call: Call<Request, Response>,
    deadline: number,
    window: RepeatWindow | null,
  ): Promise<Response> {
    const { clock } = this.options;
    const connection = gateway.isOpen
      ? gateway.connection!
      : await this.within(deadline - clock.monotonicMs(), gateway.connect(), 'rejected');
    // Connecting has taken some of the time.
    window?.beginAttempt();
    const remainingMs = deadline - clock.monotonicMs();
    const waitMs = call.repeatable ? Math.min(remainingMs, call.attemptTimeoutMs ?? ATTEMPT_TIMEOUT_MS) : remainingMs;
    return ask(connection, call.call, call.request(answerWithinMs(waitMs)), Math.max(1, waitMs));
  }

  /** Chooses from an error which gateways to avoid, and whether to refresh the description. */
  private learnFromError(error: TidelineError, gateway: Gateway, avoided: Set<Gateway>): void {
    if (error.code === 'connection-lost' || error.code === 'timeout' || error.code === 'shutting-down') {
      gateway.avoid();
      avoided.add(gateway);
      // A refresh chooses its own gateway, so it works even if the lost gateway sent the last description.
      if (error.code !== 'timeout') void this.refresh();
      return;
    }
    avoided.clear();
    if (error.code === 'overloaded' || error.code === 'sequence-gap') return;
    avoided.add(gateway);
    void this.refresh();
  }

  /** Returns a connection for a stream, to a gateway outside `avoided` if there is one. */
  async streamFrom(
    avoided: ReadonlySet<Gateway>,
  ): Promise<{ readonly gateway: Gateway; readonly connection: Connection }> {
    const gateway = this.options.pool.choose(this.nearest([]), avoided);
    try {
      return { gateway, connection: await gateway.connect() };
    } catch (thrown) {
      void this.refresh();
      throw thrown;
    }
  }

  /** Settles like `answer`, or rejects with `timeout` and the given outcome after `timeoutMs`. */
  within<T>(timeoutMs: number, answer: Promise<T>, outcome: 'rejected' | 'unknown'): Promise<T> {
    return new Promise((resolve, reject) => {
      const cancel = this.options.scheduler.after(Math.max(0, timeoutMs), () =>
        reject(new TidelineError('timeout', NO_ANSWER, { outcome })),
      );
      answer.then(resolve, reject).finally(cancel);
    });
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        this.sleepers.delete(wake);
        resolve();
      };
      const cancel = this.options.scheduler.after(ms, wake);
      this.sleepers.add(wake);
    });
  }

  get isClosed(): boolean {
    return this.closed;
  }

  close(): void {
    this.closed = true;
    this.stopPolling?.();
    for (const wake of this.sleepers) wake();
    this.options.pool.close();
  }
}
