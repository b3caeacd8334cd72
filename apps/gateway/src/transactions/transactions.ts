import { abilitiesOf, type GroupCalls, type LogPorts, type PlacedTransaction } from '#command-log';
import {
  CoordinatorTerms,
  PRODUCER_LIMITS,
  ProducerCoordinator,
  type ProducerAt,
  type TermLeadership,
  type TransactionPlace,
} from '#groups';
import { LEVEL_OF, TidelineError } from '#kernel';
import type { ViewQuery } from '#views';
import type { User } from '../access/user.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { GatewayLimits, GatewayTime } from '../service/gateway-options.js';
import { assertClientHolds } from '../service/streams/intake-hold.js';
import type { SystemServices } from '../service/system-services.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { limitRefusalOf } from './limit-refusal.js';
import { LogPartitions } from './log-partitions.js';
import { PinHolds } from './pin-holds.js';
import { Pins } from './pins.js';
import { topicNamesOf } from './round-plan.js';
import { Rounds, type RoundsParts } from './rounds.js';
import { withCheckedQueries, withTerms } from './transaction-request.js';
import { ViewTransactionStore } from './view-transaction-store.js';
import { WriteHolds } from './write-holds.js';

/** The most views for which one call holds writes. */
const HELD_VIEWS_MAX = 256;
const HOLD_ID_CHARS_MAX = 64;

export interface TransactionsParts
  extends
    Pick<LogPorts, 'log' | 'cluster' | 'transactions' | 'holds'>,
    Omit<RoundsParts, 'terms' | 'pinHolds' | 'log' | 'views'> {
  readonly views: ViewQuery;
  readonly topics: TopicDirectory;
  readonly system: SystemServices;
  readonly level: ClusterLevel;
  readonly leadership: TermLeadership;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
  /** The way to the coordinator. Undefined if the log is not a Tideline cluster. */
  readonly calls: GroupCalls | undefined;
  /** Counts the time in which a topic's writes were held, by the cluster for a pin or by a client of 0.6.0. */
  readonly heldSeconds?:
    | { inc(labels: { topic: string; by: 'cluster' | 'client' }, seconds: number): void }
    | undefined;
}

/** Transactions across partitions. The gateway that coordinates the groups coordinates them too. Callers check the user's rights. */
export class Transactions {
  readonly terms: CoordinatorTerms;
  readonly partitions: LogPartitions;
  /** Kafka's transactions. Only the coordinator answers, except for `pendingOffsets`. */
  readonly producers: ProducerCoordinator;
  readonly pins: Pins;
  private readonly rounds: Rounds;
  private readonly pinHolds: PinHolds;
  private readonly holds: WriteHolds;
  /** The coordinator's side of the calls that other gateways send it. */
  readonly served = {
    addPartitions: (request) =>
      this.producers.addPartitions(request).catch((error: unknown) => Promise.reject(limitRefusalOf(error) ?? error)),
    abortTransaction: async ({ transactionalId }) => ({ wasOpen: await this.producers.abort(transactionalId) }),
    runInRound: ({ request, digest, ...terms }) => {
      const checked = withTerms(withCheckedQueries(request), terms);
      return this.holds.pass(topicNamesOf(checked), () => this.rounds.run(checked, digest));
    },
    holdWrites: async ({ id, topics, isHeld }) => (isHeld ? this.holds.hold(id, topics) : this.holds.release(id)),
    pin: (request) => this.pinHolds.pin(request),
  } satisfies Partial<GroupCalls>;

  constructor(private readonly parts: TransactionsParts) {
    const { system, level, leadership, limits, time, cluster } = parts;
    const store = new ViewTransactionStore(system, level);
    this.partitions = new LogPartitions(parts);
    this.terms = new CoordinatorTerms({ store, partitions: this.partitions, leadership, time });
    this.producers = new ProducerCoordinator({
      terms: this.terms,
      store,
      time,
      limits: { ...PRODUCER_LIMITS, timeoutMsMax: limits.transactionTimeoutMsMax },
      cluster: {
        get id() {
          return cluster?.describe().clusterId ?? '';
        },
      },
    });
    this.terms.register(this.producers);
    const noteHeldBy =
      (by: 'cluster' | 'client') =>
      (topics: Iterable<string>, heldMs: number): void => {
        for (const topic of topics) parts.heldSeconds?.inc({ topic, by }, heldMs / 1000);
      };
    const { terms, producers } = this;
    this.pins = new Pins(parts);
    this.pinHolds = new PinHolds({ ...parts, terms, producers, noteHeld: noteHeldBy('cluster') });
    this.rounds = new Rounds({ ...parts, terms, pinHolds: this.pinHolds });
    this.terms.register(this.rounds);
    this.holds = new WriteHolds({ ...parts, noteHeld: noteHeldBy('client') });
    if (parts.calls !== undefined) this.terms.start();
  }

  /** `producers.addPartitions`, from any gateway. */
  async addPartitions(request: ProducerAt & { readonly partitions: readonly TransactionPlace[] }): Promise<void> {
    await (await this.coordinator()).addPartitions(request);
  }

  /** `producers.abort`, from any gateway. */
  async abort(transactionalId: string): Promise<boolean> {
    return (await (await this.coordinator()).abortTransaction({ transactionalId })).wasOpen;
  }

  /**
   * Serves a client of 0.6.0: asks the coordinator to hold the writes that change these views, or to end that hold. The topics of other systems are left out, because
   * a read of a followed topic waits for the very appends that would be held. PostgreSQL's intake has holds of its own (intake-hold.ts).
   * @throws (rejects) TidelineError `forbidden` · `bad-request` · `unsupported-version` · `overloaded`
   */
  async holdWrites(
    user: User,
    { id, views, isHeld }: { readonly id: string; readonly views: readonly string[]; readonly isHeld: boolean },
  ): Promise<void> {
    const { calls, level, system, topics: directory } = this.parts;
    if (views.length > HELD_VIEWS_MAX || id.length > HOLD_ID_CHARS_MAX)
      throw new TidelineError(
        'bad-request',
        `a hold has at most ${HELD_VIEWS_MAX} views, and an id of ${HOLD_ID_CHARS_MAX} characters`,
      );
    user.enter();
    assertClientHolds(this.parts.limits);
    for (const view of views) user.allowSome('read', view);
    this.assertOffered();
    level.assert(LEVEL_OF.liveMoments, 'holds for live queries');
    const topics = views
      .flatMap((view) => directory.topicsBehind(view))
      .filter((topic) => topic.external === undefined && !abilitiesOf(topic).needsDrain);
    if (topics.length === 0) return;
    await system.groups.open();
    await calls!.holdWrites({ id: `${user.name} ${id}`, topics: topics.map(({ name }) => name), isHeld });
  }

  /** Returns what the logs have open. Nodes that do not answer are left out. */
  async openInLogs(): Promise<readonly PlacedTransaction[]> {
    return (await this.parts.transactions?.openTransactions()) ?? [];
  }

  get isOffered(): boolean {
    return this.parts.calls !== undefined && this.parts.level.has(LEVEL_OF.transactions);
  }

  /** @throws TidelineError `method-not-allowed` · as `ClusterLevel.assert` */
  assertOffered(): void {
    const { calls, level } = this.parts;
    if (calls === undefined) throw new TidelineError('method-not-allowed', 'this log has no transactions');
    level.assert(LEVEL_OF.transactions, 'transactions across partitions');
  }

  close(): void {
    this.terms.close();
    this.holds.close();
    this.pinHolds.close();
  }

  private async coordinator(): Promise<GroupCalls> {
    const { calls, system } = this.parts;
    this.assertOffered();
    if (await system.groups.exists()) return calls!;
    throw new TidelineError('unknown-transaction', 'the cluster has had no transactional producer');
  }
}
