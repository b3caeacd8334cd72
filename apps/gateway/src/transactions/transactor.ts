import { abilitiesOf, type CommandLog, type GroupCalls, type LogTopic } from '#command-log';
import {
  IDEMPOTENCY_KEY_MS,
  LEVEL_OF,
  TidelineError,
  asOffset,
  isTidelineError,
  partitionOf,
  toTidelineError,
  type Rng,
} from '#kernel';
import type { RangeCondition, ViewQuery } from '#views';
import { decodeOp, encodeTransactionRequest } from '#wire';
import type { User } from '../access/user.js';
import type { Groups } from '../groups/groups.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { GatewayLimits, GatewayTime } from '../service/gateway-options.js';
import { recordsOfCommand, recordsOfOtherKeys, type EntryCommand } from '../service/records/commands.js';
import type { SystemServices } from '../service/system-services.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { EXCEPTIONS, type Admission, type Admitted, type Allowed } from '../service/writes/admission.js';
import { AwaitedResults } from '../service/writes/awaited-results.js';
import type { LateCopies } from '../service/writes/late-copies.js';
import { randomIdempotencyKey } from '../service/writes/long-transactions.js';
import type { WritePath } from '../service/writes/write-path.js';
import { ConsumedRecords } from './consumed-records.js';
import { ANSWER_MARGIN_MS } from './round-decisions.js';
import { planOf, topicNamesOf } from './round-plan.js';
import { notRun } from './round-queue.js';
import { checkTransaction, commandFailed, withFailedKey } from './transaction-checks.js';
import type { TopicWrite, TransactionOutcome, TransactionRequest, WriteOutcome } from './transaction-request.js';
import { digestOf } from './request-names.js';

/** The transactor calls this interface when a request writes to a topic with constraints. */
export interface ConstrainedCommitter {
  /** Returns whether a constraint concerns one of the writes, so that the request must go through `commit`. */
  needRound(writes: readonly TopicWrite[]): boolean;
  /** Returns whether a condition only says which rows name parents of this user, and so needs no right to their whole topic. */
  isOfOwnParents(user: User, range: RangeCondition): boolean;
  /** Commits the request if it obeys the constraints. */
  commit(
    user: User,
    commit: {
      readonly request: TransactionRequest;
      readonly digest: string;
      readonly leftMs: () => number;
      readonly kind: 'transaction';
    },
  ): Promise<TransactionOutcome>;
}

export interface TransactorParts {
  readonly log: CommandLog;
  readonly views: ViewQuery;
  readonly topics: TopicDirectory;
  readonly system: SystemServices;
  readonly writes: WritePath;
  readonly groups: Pick<Groups, 'allow'>;
  readonly admission: Admission;
  readonly lateCopies: LateCopies;
  readonly commits: ConstrainedCommitter;
  readonly level: ClusterLevel;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
  readonly rng: Rng;
  /** The way to the coordinator. Undefined if the log is not a Tideline cluster. */
  readonly calls: GroupCalls | undefined;
}

const readsOf = ({ conditions, ranges }: TransactionRequest): readonly { readonly topic: string }[] =>
  ranges === undefined ? conditions : [...conditions, ...ranges];

/** Runs the transactions of all doors: in one batch if one partition has all their keys, and otherwise in a round of the coordinator. */
export class Transactor {
  private readonly awaited: AwaitedResults;
  private readonly consumed: ConsumedRecords;

  constructor(private readonly parts: TransactorParts) {
    this.awaited = new AwaitedResults(parts);
    this.consumed = new ConsumedRecords(parts.log);
  }

  /** @throws (rejects) `condition-failed`, then nothing is written · `transaction-open` · `request-too-large` · `forbidden` … */
  async run(user: User, request: TransactionRequest, timeoutMs = 0): Promise<TransactionOutcome> {
    const { limits, groups, admission, level, calls, time } = this.parts;
    const deadlineMs = time.clock.monotonicMs() + Math.min(timeoutMs || Infinity, limits.writeTimeoutMs);
    const leftMs = (): number => Math.max(1, Math.ceil(deadlineMs - time.clock.monotonicMs()));
    if (calls === undefined)
      throw new TidelineError(
        'method-not-allowed',
        "transactions across partitions need Tideline's own log, not a Kafka's",
      );
    level.assert(LEVEL_OF.transactions, 'transactions across partitions');
    if (request.allOrNothing) level.assert(LEVEL_OF.allOrNothing, 'transactions that a failing command rejects');
    if (request.ranges?.length) level.assert(LEVEL_OF.rangeConditions, 'queries in transactions');
    if (request.idempotencyKey !== null) this.parts.lateCopies.assertFresh();
    if (request.consumed !== null) groups.allow(user, request.consumed.group);
    const allowed = request.writes.map(({ topic, record }) =>
      admission.allow(user, topic, recordsOfCommand(record as EntryCommand), EXCEPTIONS.rounds),
    );
    checkTransaction(user, request, limits, (range) => this.parts.commits.isOfOwnParents(user, range));
    const topics = await this.topicsOf(request);
    if (mayTakeOneBatch(user, request, topics) && !this.parts.commits.needRound(request.writes))
      try {
        return await this.inOneBatch(user, request, leftMs());
      } catch (error) {
        if (!isTidelineError(error, 'cross-partition') || error.outcome !== 'rejected')
          throw withFailedKey(error, request.conditions);
      }
    if (request.consumed !== null && request.consumed.letterLog === undefined)
      await this.consumed.check(topics.get(request.consumed.topic)!, request.consumed);
    await this.drainIntakes(request, topics, leftMs());
    // The coordinator need not know why a request comes to it.
    return this.inRound(user, { ...request, joinsRound: false }, allowed, topics, { calls, leftMs });
  }

  /** @throws (rejects) TidelineError `unknown-topic` · `unknown-view` · `bad-request` */
  private async topicsOf(request: TransactionRequest): Promise<ReadonlyMap<string, LogTopic>> {
    const { topics } = this.parts;
    const found = new Map<string, LogTopic>();
    for (const name of topicNamesOf(request)) {
      const hasCommands = request.writes.some(({ topic, record }) => topic === name && record.op);
      const needsView = hasCommands || readsOf(request).some(({ topic }) => topic === name);
      // A projection or a derived view is refused with its reason.
      const isComputed = topics.known(name) === null && topics.knownView(name) !== null;
      found.set(name, await (needsView || isComputed ? topics.view(name) : topics.topic(name)));
    }
    return found;
  }

  /**
   * An intake appends one transaction of its source to each partition by itself, so the caller may have read a part of one. After the drain,
   * the rest has arrived too, and fails the conditions on what was read without it.
   */
  private async drainIntakes(
    request: TransactionRequest,
    topics: ReadonlyMap<string, LogTopic>,
    timeoutMs: number,
  ): Promise<void> {
    const bound = readsOf(request).filter(({ topic }) => abilitiesOf(topics.get(topic)).needsDrain);
    const drains = [...new Set(bound.map(({ topic }) => topic))].map((topic) =>
      this.parts.views.drainIntake!({ topic, timeoutMs, isForwarded: false }),
    );
    await Promise.all(drains).catch((thrown: unknown) => Promise.reject(notRun(toTidelineError(thrown))));
  }

  private async inOneBatch(user: User, request: TransactionRequest, timeoutMs: number): Promise<TransactionOutcome> {
    const { conditions, writes, idempotencyKey } = request;
    const [{ topic }] = writes;
    const commands = writes.map(({ record }) => record as EntryCommand);
    const answer = await this.parts.writes.transaction(user, topic, { conditions, commands }, idempotencyKey, {
      timeoutMs,
    });
    if (request.allOrNothing && answer.results[0]?.ok === false) throw commandFailed(writes[0], answer.results[0]);
    let offset = answer.firstOffset - 1;
    const outcomes = commands.map(({ op }, i): WriteOutcome => {
      offset += 1 + (op ? recordsOfOtherKeys(decodeOp(op)).length : 0);
      return { topic, partition: answer.partition, offset: asOffset(offset), result: op ? answer.results[i] : null };
    });
    return { isSkipped: false, writes: outcomes };
  }

  private async inRound(
    user: User,
    given: TransactionRequest,
    allowed: readonly (readonly Allowed[])[],
    topics: ReadonlyMap<string, LogTopic>,
    { calls, leftMs }: { readonly calls: GroupCalls; readonly leftMs: () => number },
  ): Promise<TransactionOutcome> {
    const { admission, system, commits } = this.parts;
    const foreign = [...readsOf(given), ...given.writes].find(
      ({ topic }) => !abilitiesOf(topics.get(topic)).takesTransactions,
    );
    if (foreign !== undefined)
      throw new TidelineError(
        'cross-partition',
        `topic ${foreign.topic} is of another Kafka, and a transaction across partitions has only topics of this cluster`,
      );
    const planned: { topic: string; record: Allowed }[] = [];
    const places = given.writes.map(({ topic }, i) => {
      for (const record of allowed[i]) planned.push({ topic, record });
      return planned.length - 1;
    });
    const { digest, ...retries } = this.retriesOf(user, given);
    const { parts } = planOf({ ...given, writes: planned, ...retries }, (name) => topics.get(name)!);
    const writes: { topic: string; record: Admitted }[] = [];
    const targets = [...parts.values()].map(({ place: { topic, partition }, records, indexes }) => {
      const admit = admission.into(user, topics.get(topic)!, partition, { throughKafka: false });
      for (const index of indexes) writes[index] = { topic, record: admit(planned[index].record) };
      return { topic, partition, records };
    });
    await system.groups.open();
    const checking = admission.costs.check(targets);
    if (checking !== null) await checking;
    return this.awaited.withRoom(targets, async () => {
      const request = { ...given, writes, ...retries };
      const outcome = await (commits.needRound(writes)
        ? commits.commit(user, { request, digest, leftMs, kind: 'transaction' })
        : calls.runInRound({ request, digest }));
      if (outcome.isSkipped) return outcome;
      const results = await this.resultsOf(writes, outcome.writes, leftMs);
      return {
        isSkipped: false,
        writes: places.map((place) => ({ ...outcome.writes[place], result: results.get(place) ?? null })),
      };
    });
  }

  /** The way to the coordinator repeats a call whose outcome is unknown, so every request that writes gets a key. Each user has own keys. */
  private retriesOf(
    user: User,
    request: TransactionRequest,
  ): Pick<TransactionRequest, 'idempotencyKey' | 'retryForMs'> & { readonly digest: string } {
    const { rng, limits } = this.parts;
    const { idempotencyKey: key, retryForMs, writes, consumed } = request;
    if (writes.length === 0 && consumed === null) return { idempotencyKey: null, retryForMs: null, digest: '' };
    if (key === null)
      return { idempotencyKey: randomIdempotencyKey(rng), retryForMs: limits.writeTimeoutMs, digest: '' };
    const digest = digestOf(encodeTransactionRequest({ ...request, retryForMs: null, ranges: [] }));
    // This gateway goes on repeating the caller's last attempt for its own timeout, of which the answer's margin covers only the default.
    const beyondMarginMs = Math.max(0, limits.writeTimeoutMs - ANSWER_MARGIN_MS);
    const repeatedMs = retryForMs === null ? null : Math.min(retryForMs + beyondMarginMs, IDEMPOTENCY_KEY_MS);
    return { idempotencyKey: digestOf(`${user.name}\0${key}`), retryForMs: repeatedMs, digest };
  }

  /** Returns the results of the commands by their index among the writes. A request's records are adjacent in each partition. */
  private async resultsOf(
    writes: readonly TopicWrite[],
    outcomes: readonly WriteOutcome[],
    leftMs: () => number,
  ): Promise<ReadonlyMap<number, WriteOutcome['result']>> {
    const commands = new Map<string, number[]>();
    for (const [index, { topic, partition }] of outcomes.entries()) {
      if (writes[index].record.op === undefined) continue;
      const name = `${topic}/${partition}`;
      if (!commands.get(name)?.push(index)) commands.set(name, [index]);
    }
    const results = new Map<number, WriteOutcome['result']>();
    const fetchResults = async (indexes: readonly number[]): Promise<void> => {
      const { topic: view, partition, offset: firstOffset } = outcomes[indexes[0]];
      const range = { view, partition, firstOffset, lastOffset: outcomes[indexes.at(-1)!].offset };
      const found = await this.awaited.results(range, leftMs);
      for (const index of indexes) results.set(index, found[outcomes[index].offset - firstOffset]);
    };
    await Promise.all([...commands.values()].map(fetchResults)).catch((thrown: unknown) => {
      const { code, message, details } = toTidelineError(thrown);
      throw new TidelineError(code, `the transaction is committed, its results are not known: ${message}`, {
        outcome: 'unknown',
        cause: thrown,
        details: { ...details, committed: true },
      });
    });
    return results;
  }
}

/**
 * A batch needs the rights to read and write each of its keys. A topic's keys only ever move apart, so a repeat of a request first asks the
 * partition that an earlier attempt may have taken, and never misses that attempt's answer.
 */
const mayTakeOneBatch = (user: User, request: TransactionRequest, topics: ReadonlyMap<string, LogTopic>): boolean => {
  const { conditions, writes, consumed, idempotencyKey } = request;
  if (request.joinsRound) return false;
  if (topics.size > 1 || writes.length === 0 || consumed !== null || request.ranges?.length) return false;
  // A batch cannot take back its other records when a command fails.
  if (request.allOrNothing && writes.length > 1 && writes.some(({ record }) => record.op)) return false;
  const [{ name, view, partitions, splits }] = topics.values();
  const keys = [...conditions.map(({ key }) => key), ...writes.map(({ record }) => record.key)];
  if (view.kind === 'none' || !keys.every((key) => key) || !user.mayWriteAnything(name)) return false;
  const first = partitionOf(keys[0]!, partitions);
  return (
    (idempotencyKey !== null && splits !== undefined) || keys.every((key) => partitionOf(key!, partitions) === first)
  );
};
