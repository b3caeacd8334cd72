import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { hostname } from 'node:os';
import { isTidelineError, toTidelineError, type Clock } from '#kernel';
import { isObservable, lastValueFrom } from 'rxjs';
import { MEMBER_ID_ENDING, asEvent, gatewayServiceV1, type GroupAssignment } from '#wire';
import { EffectPositions, type RecordTransaction } from './effect-positions.js';
import { FailureReports } from './failure-reports.js';
import { HandlerFailures, pauseUnlessAborted, type Delivery, type FailureOptions } from './handler-failures.js';
import type { TailRecord } from './record-tail.js';
import { ReplayedLetters } from './replayed-letters.js';
import type { GatewayRouter } from './routing/gateway-router.js';
import type { TidelineClient } from './tideline-client.js';
import { inProcessSpan, inTraceOf } from './tracing.js';
import { RecordAttempt, type ConsumingTransaction } from './transactions/record-attempt.js';
import type { Transactions } from './transactions/transactions.js';

export interface ConsumeOptions extends FailureOptions {
  /** Consumers that name the same group share the partitions of the topic. Kafka's clients with the assignor `range` can join it too. */
  readonly group: string;
  /** The start position in a partition for which the group has no committed offset. Default `earliest`. */
  readonly from?: 'earliest' | 'latest';
  /** In place of each command, deliver a plain record with its result, as Kafka's consumers get it. Default false. */
  readonly effects?: boolean;
  /** Stops the consumer once its running handlers have finished. */
  readonly signal?: AbortSignal;
  /** Time without a heartbeat after which the group reassigns this consumer's partitions, ms. Default 10,000. */
  readonly sessionTimeoutMs?: number;
  /** Time that running handlers have to finish during a rebalance, ms. They keep their partitions meanwhile. Default 60,000. */
  readonly rebalanceTimeoutMs?: number;
}

export interface ConsumedRecord {
  readonly topic: string;
  /** Aborts on a rebalance or when the consumer stops. A handler may then throw, and the record is delivered again. */
  readonly signal: AbortSignal;
  /**
   * Applies changes exactly once, however often the record is delivered: those of a function to any topics ({@link ConsumingTransaction}),
   * or commands to one partition ({@link RecordTransaction}).
   */
  readonly transaction: ConsumingTransaction & RecordTransaction;
}

/**
 * Handles one record. A promise or an Observable that it returns is awaited. The records of one partition are handled in sequence, and
 * different partitions concurrently.
 */
export type RecordHandler = (record: TailRecord, context: ConsumedRecord) => unknown;

export interface ConsumerParts {
  readonly client: Pick<TidelineClient, 'tail' | 'get' | 'transaction' | 'endOffset' | 'append'>;
  readonly router: GatewayRouter;
  readonly transactions: Transactions;
  readonly clock: Clock;
  /** The client id that the group shows for this member. */
  readonly name: string;
}

type Partition = GroupAssignment['partitions'][number];

const COMMIT_EVERY_MS = 500;
/** Heartbeats per session timeout. */
const HEARTBEATS_PER_SESSION = 4;
/** Errors that mean that this member has lost its partitions. */
const PARTITIONS_LOST_CODES: readonly string[] = ['unknown-member', 'stale-generation', 'fenced-member'];

/** This member's work in one generation of the group, from a join to the next rebalance. */
interface Round {
  readonly generation: number;
  /** Stops the partition readers. */
  readonly ending: AbortController;
  /** Resolves once `ending` has aborted and the running handlers have finished. */
  readonly ended: Promise<unknown>;
  /** The next offset to commit, by partition. */
  readonly done: Map<number, number>;
}

/**
 * One member of a consumer group:
 *
 *     join ──► read its partitions, commit, heartbeat ──rebalance──► heartbeat until the handlers finish, commit ──► join …
 *
 * An offset is committed after its record has been handled. After a crash, records may be delivered again, but none is skipped.
 */
export class GroupConsumer {
  private readonly member = randomUUID() + MEMBER_ID_ENDING;
  private readonly positions: EffectPositions;
  private readonly reports: FailureReports;
  private readonly failures: HandlerFailures;
  /** Null without a dead-letter topic. */
  private readonly letters: ReplayedLetters | null;
  private failure: { readonly error: unknown } | null = null;

  constructor(
    private readonly parts: ConsumerParts,
    private readonly topic: string,
    private readonly options: ConsumeOptions,
    private readonly handle: RecordHandler,
  ) {
    this.positions = new EffectPositions(parts, options.group);
    this.reports = new FailureReports(parts.router);
    this.failures = new HandlerFailures({ ...parts, reports: this.reports }, topic, options);
    const { group, deadLetterTopic, logger = console } = options;
    this.letters =
      deadLetterTopic === undefined
        ? null
        : new ReplayedLetters(parts.router, { group, topic, deadLetterTopic }, logger);
  }

  /** Resolves when the signal aborts or the client is closed. Rejects with the handler's error, or with a non-retriable error. */
  async run(): Promise<void> {
    if (this.isOver) return;
    let round: Round | null = null;
    try {
      while (!this.isOver) {
        const { generation, partitions, hasEarlierMembers } = await this.join();
        this.positions.hasEarlierMembers = hasEarlierMembers;
        round = this.begin(generation, partitions);
        const ownsPartitions = await this.commitAndHeartbeat(round);
        round.ending.abort();
        await round.ended;
        if (ownsPartitions) await this.commit(round).catch((error: unknown) => this.throwIfPermanent(error));
        round = null;
      }
    } finally {
      round?.ending.abort();
      await round?.ended;
      await this.reports.close();
      if (!this.parts.router.isClosed) await this.leave();
    }
    if (this.failure) throw this.failure.error;
  }

  private get isOver(): boolean {
    return this.failure !== null || this.options.signal?.aborted === true || this.parts.router.isClosed;
  }

  private async join(): Promise<GroupAssignment> {
    const { group, sessionTimeoutMs = 10_000, rebalanceTimeoutMs = 60_000 } = this.options;
    const request = {
      group,
      member: this.member,
      clientId: this.parts.name,
      clientHost: hostname(),
      topics: [this.topic],
      sessionTimeoutMs,
      rebalanceTimeoutMs,
      startsAtEnd: this.options.from === 'latest',
      effects: this.options.effects ?? false,
    };
    for (;;) {
      try {
        return await this.parts.router.ask(gatewayServiceV1.joinGroup, request, null);
      } catch (thrown) {
        const error = toTidelineError(thrown);
        // The join is retried while other members are still joining or the group has no coordinator.
        if (this.isOver) return { generation: 0, partitions: [], hasEarlierMembers: true };
        if (error.code !== 'rebalancing' && !error.retriable) throw error;
      }
    }
  }

  private begin(generation: number, partitions: readonly Partition[]): Round {
    const ending = new AbortController();
    const done = new Map<number, number>();
    const stop = (): void => ending.abort();
    this.options.signal?.addEventListener('abort', stop, { once: true });
    const failed = (error: unknown): void => {
      // A handler that throws after its signal has aborted has not failed.
      if (!ending.signal.aborted) this.failure ??= { error };
      ending.abort();
    };
    const own = partitions.map(({ partition }) => partition);
    const replay = this.letters?.run(own, ending.signal, (delivery) => this.settle(delivery, ending.signal), failed);
    const readers = partitions.map((partition) => this.read(partition, ending.signal, done).catch(failed));
    const ended = Promise.all([...readers, replay, once(ending.signal, 'abort')]).finally(() =>
      this.options.signal?.removeEventListener('abort', stop),
    );
    return { generation, ending, ended, done };
  }

  private async read({ partition, offset }: Partition, signal: AbortSignal, done: Map<number, number>): Promise<void> {
    const { client } = this.parts;
    const { topic } = this;
    let from: number | 'earliest' = offset ?? 'earliest';
    if (offset === null && this.options.from === 'latest') {
      // The start is committed. Otherwise the partition's next owner would start at a later end and skip records.
      done.set(partition, (from = await client.endOffset(topic, partition)));
    }
    for (;;) {
      try {
        for await (const record of client.tail(topic, { partition, from, signal, effects: this.options.effects })) {
          const settle = (): Promise<boolean> =>
            this.settle({ record: asEvent(record), letter: null, applied: new Set() }, signal);
          if (!(await (this.letters?.inTurn(partition, signal, settle) ?? settle()))) return;
          done.set(partition, (from = record.offset + 1));
          if (signal.aborted) return;
        }
        return;
      } catch (error) {
        const start = isTidelineError(error, 'offset-out-of-range') ? error.details['logStartOffset'] : null;
        // Retention has removed unread records, so the consumer continues with the oldest record.
        if (typeof start !== 'number' || typeof from !== 'number' || start <= from) throw error;
        const { group, logger = console } = this.options;
        logger.error(
          `group ${group} has missed offsets ${from} to ${start - 1} of topic ${topic}, partition ${partition}: they were trimmed before it read them`,
        );
        from = start;
      }
    }
  }

  private settle(delivery: Delivery, signal: AbortSignal): Promise<boolean> {
    const { record } = delivery;
    const source = { topic: this.topic, group: this.options.group };
    const attempt = (): Promise<void> => inProcessSpan(source, record, () => this.attempt(delivery, signal));
    return inTraceOf(record, () => this.failures.settle(delivery, signal, attempt));
  }

  /** Calls the handler, and waits for its transaction even if the handler has not. */
  private async attempt({ record, letter, applied }: Delivery, signal: AbortSignal): Promise<void> {
    const { topic, handle } = this;
    const place = { group: this.options.group, topic, partition: record.partition, offset: record.offset };
    // The group is past a dead letter's record, so the letters have positions of their own.
    const consumed = letter === null ? place : { ...place, offset: letter.offset, letterLog: letter.log };
    const positions = letter === null ? this.positions : this.positions.ofLetters(letter.log);
    const attempt = new RecordAttempt(
      this.parts.transactions,
      consumed,
      positions.transactionOf(consumed, topic, applied),
      applied,
    );
    try {
      const result = await handle(record, { topic, signal, transaction: attempt.transaction });
      if (isObservable(result)) await lastValueFrom(result, { defaultValue: undefined });
    } catch (error) {
      await attempt.end()?.catch(() => undefined);
      throw error;
    }
    const running = attempt.end();
    if (running !== null) await running;
  }

  /** Commits and sends heartbeats until the round has ended. Resolves with whether this consumer still owns its partitions. */
  private async commitAndHeartbeat(round: Round): Promise<boolean> {
    const { clock, router } = this.parts;
    const { group, sessionTimeoutMs = 10_000 } = this.options;
    const finished = new AbortController();
    void round.ended.then(() => finished.abort());
    const heartbeat = { group, member: this.member, generation: round.generation };
    let confirmedMs = clock.monotonicMs();
    let committed = new Map<number, number>();
    for (let heartbeatMs = confirmedMs; !router.isClosed;) {
      if (this.isOver) round.ending.abort();
      await pauseUnlessAborted(router, COMMIT_EVERY_MS, finished.signal);
      if (finished.signal.aborted) break;
      const nowMs = clock.monotonicMs();
      try {
        if ([...round.done].some(([partition, offset]) => committed.get(partition) !== offset)) {
          const next = new Map(round.done);
          await this.commit(round);
          committed = next;
          confirmedMs = nowMs;
        }
        // Commits do not replace heartbeats: only a heartbeat's answer announces a rebalance.
        if (nowMs - heartbeatMs < sessionTimeoutMs / HEARTBEATS_PER_SESSION) continue;
        await router.ask(gatewayServiceV1.groupHeartbeat, heartbeat, null, { timeoutMs: sessionTimeoutMs });
        heartbeatMs = confirmedMs = nowMs;
      } catch (thrown) {
        const error = toTidelineError(thrown);
        if (error.code === 'rebalancing') {
          // The group waits for this member's handlers only while it sends heartbeats.
          round.ending.abort();
          heartbeatMs = confirmedMs = nowMs;
          continue;
        }
        if (PARTITIONS_LOST_CODES.includes(error.code)) return false;
        if (!error.retriable) throw error;
        // The session has expired, so other members own the partitions by now.
        if (clock.monotonicMs() - confirmedMs >= sessionTimeoutMs) return false;
      }
    }
    return true;
  }

  private async commit({ generation, done }: Round): Promise<void> {
    if (done.size === 0) return;
    const { group } = this.options;
    const offsets = [...done].map(([partition, offset]) => ({ topic: this.topic, partition, offset }));
    const request = { group, member: this.member, generation, offsets };
    await this.parts.router.ask(gatewayServiceV1.commitOffsets, request, null);
  }

  /** The final commit of a round may fail: the records since the previous commit are then delivered again. */
  private throwIfPermanent(thrown: unknown): void {
    const { code, retriable } = toTidelineError(thrown);
    if (!retriable && code !== 'rebalancing' && !PARTITIONS_LOST_CODES.includes(code)) throw thrown;
  }

  /** Leaves the group, so that it rebalances without waiting for the session timeout. */
  private async leave(): Promise<void> {
    const request = { group: this.options.group, member: this.member };
    await this.parts.router.ask(gatewayServiceV1.leaveGroup, request, null).catch(() => undefined);
  }
}
