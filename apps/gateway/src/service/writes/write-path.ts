import { partsByPartition } from '#client/internal';
import {
  CONTENT_TYPE_HEADER,
  LEVEL_OF,
  REQUEST_BYTES_MAX,
  TidelineError,
  asOffset,
  partitionOf,
  toTidelineError,
  isHiddenKey,
  type LogTime,
  type Offset,
  type Rng,
} from '#kernel';
import { encodeErasure, type ApplyResult } from '#maps';
import {
  DEL_IF,
  IDEMPOTENCY_KEY_BYTES_MAX,
  PUT_IF,
  batchSessionHigh,
  decodeRecords,
  encodeConditionalOp,
  encodeGuard,
  isIdempotencyKey,
  partitionOfIdempotencyKey,
  type EntryCondition,
  type RecordInput,
} from '#wire';
import type { AppendResult, CommandLog, LogTopic, PartitionLeader, ProducerSessions, Target } from '#command-log';
import { KeyPlaces, isScattered, checkPartition, partitionOfKeys, partitionsOf } from '#view-reads';
import { encodeDiscard, encodeReplay, type DiscardCommand, type ViewQuery } from '#views';
import { EXCEPTIONS, type Admission, type Admitted, type Exception } from './admission.js';
import { AwaitedResults } from './awaited-results.js';
import type { ClientLog } from './bound-topics.js';
import { checkCommand, recordsOfCommand, rejectionOf, type EntryCommand } from '../records/commands.js';
import type { ClusterLevel } from '../cluster-level.js';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';
import type { GatewayProducer } from './gateway-producer.js';
import type { LateCopies } from './late-copies.js';
import { checkKey, checkRecordBytes, checkRecordKey } from '../records/record-json.js';
import { RecordAppends, allProduced, inRequestOrder, type ProducedPart } from './record-appends.js';
import { type TopicDirectory } from '../topic-directory.js';
import { recordsOfTransaction, type Transaction, type TransactionAnswer } from './transaction.js';
import type { User } from '../../access/user.js';

/**
 * none: answered without waiting · quorum: durable on a majority; `leader` means the same · applied: quorum plus the view's result.
 * A write with an Idempotency-Key always waits for the log.
 */
export type WriteAcks = 'none' | 'leader' | 'quorum' | 'applied';
export const WRITE_ACKS: readonly WriteAcks[] = ['none', 'leader', 'quorum', 'applied'];

export interface ProducedRecords {
  readonly partition: number;
  readonly firstOffset: Offset;
  readonly lastOffset: Offset;
  readonly logTime: LogTime;
}

export interface AppendedTogether extends ProducedRecords {
  /** The view's result for each record, or the error that kept the results from being fetched. */
  readonly results: readonly ApplyResult[] | TidelineError;
}

type AppendedBatch = AppendResult & PartitionLeader & { readonly results: readonly ApplyResult[] };

/** The outcome for the records of one request in one partition. */
export type PartitionAppend = ProducedRecords & PartitionLeader;

export interface AppendAnswer {
  readonly partitions: readonly PartitionAppend[];
  /** The result of each record of the request, in its order; only for acks `applied`. */
  readonly results: readonly ApplyResult[] | null;
}

/** An entry to be set. */
export interface EntryPut {
  readonly value: Buffer;
  readonly contentType: string | null;
  readonly ttlMs: number | null;
  readonly condition: EntryCondition | null;
}

export interface EntryWrite extends PartitionLeader {
  readonly partition: number;
  /** The offset of the record that was written. */
  readonly offset: Offset;
  /** The view's result, or null if it was not requested. */
  readonly result: ApplyResult | null;
}

/** One dead letter of a view, or with offset null all of a partition. */
export interface DeadLetters {
  readonly partition: number;
  readonly offset: Offset | null;
}

export const rowsStayListed = (view: string): TidelineError =>
  new TidelineError(
    'bad-request',
    `rows that view ${view} leaves out are neither replayed nor discarded, since it computes them from what its tables have now: ` +
      "correct or delete the row, or change the view's code",
  );

export interface WriteOptions {
  readonly acks: WriteAcks;
  readonly idempotencyKey: string | null;
}

/** One write to a topic with constraints. */
export interface ConstrainedWrite<Result> {
  readonly user: User;
  readonly idempotencyKey: string | null;
  /** On the monotonic clock. */
  readonly deadlineMs: number;
  /** Appends the records without a round. It is called if no constraint concerns them. */
  readonly plain: () => Promise<Result>;
}

/** The write path calls this interface for topics with constraints. `ConstrainedAppends` implements it with transactions. */
export interface ConstrainedWriter {
  /** Returns whether the topic has constraints. */
  has(topic: string): boolean;
  /** Throws an error with this code if the topic has constraints, because such a topic takes no batches with a producer id. */
  refuseSession(topic: string, code: 'method-not-allowed' | 'session-expired'): void;
  /** Appends records of any partitions, all or none. */
  inParts(
    topic: string,
    records: readonly Admitted[],
    append: ConstrainedWrite<ProducedPart[]>,
  ): Promise<ProducedPart[]>;
  /** Appends records that stay together in one partition, as a guard and its records must. @throws (rejects) `cross-partition` … */
  step(
    topic: LogTopic,
    records: readonly Admitted[],
    append: ConstrainedWrite<ProducedRecords>,
  ): Promise<ProducedRecords>;
  /** Appends a native client's batch. `stated` is the count of partitions by which it was made, if it tells. */
  encoded(
    target: Target & { readonly stated: number | undefined },
    batch: Admitted<Buffer>,
    append: Omit<ConstrainedWrite<AppendResult>, 'idempotencyKey'>,
  ): Promise<AppendResult>;
}

export interface WritePathParts {
  readonly log: CommandLog;
  readonly clientLog: ClientLog;
  readonly sessions: ProducerSessions;
  readonly views: ViewQuery;
  readonly topics: TopicDirectory;
  readonly level: ClusterLevel;
  readonly producer: GatewayProducer;
  readonly admission: Admission;
  readonly lateCopies: LateCopies;
  readonly constrained: ConstrainedWriter;
  /** The exception for the transactions of this path. */
  readonly except?: Exception;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
  readonly rng: Rng;
}

/**
 * Every write of every protocol. admission.ts has the rules that it must pass.
 *
 *     records ─► partition by key ─► producer (shares batches) ───────────────► log ─► offsets
 *                     └ Idempotency-Key: a batch of its own per partition ─┘       └─ applied, conditions, commands: ─► view's results
 *
 * The records of a topic with constraints go through `constrained`, which gives them a round of the coordinator if they need one.
 *
 * Once a record is in the log an error is `unknown`, whatever its code says elsewhere: the write has taken or will take effect.
 */
export class WritePath {
  private nextPartition = 0;
  private readonly awaited: AwaitedResults;
  private readonly places: KeyPlaces;
  private readonly appends: RecordAppends;

  constructor(private readonly parts: WritePathParts) {
    this.awaited = new AwaitedResults(parts);
    this.places = new KeyPlaces(parts);
    this.appends = new RecordAppends(parts);
  }

  /** Bytes that the records of one step may have together. */
  get transactionBytesMax(): number {
    return this.appends.longTransactions.bytesMax;
  }

  /** Returns the bytes that are reserved for the result of a record whose command has a long result. */
  resultBytesOf(target: Target, record: RecordInput): number {
    return this.awaited.resultBytesOf(target, record);
  }

  /**
   * Appends the records of one request. Records of one partition take consecutive offsets; records without a key share one partition.
   * @throws (rejects) `unknown-topic` · `unknown-view` (acks applied without view) · errors of the log and the view. If only some
   * partitions fail, details.partitions lists the successful ones and the outcome is unknown: a retry with the same Idempotency-Key
   * completes the write.
   */
  async append(
    user: User,
    topicName: string,
    given: readonly RecordInput[],
    options: WriteOptions,
  ): Promise<AppendAnswer> {
    const allowed = this.parts.admission.allow(user, topicName, given, EXCEPTIONS.rounds);
    const { acks, idempotencyKey } = options;
    if (idempotencyKey !== null) this.parts.lateCopies.assertFresh();
    const deadlineMs = this.deadlineMs();
    const topic =
      acks === 'applied' ? await this.parts.topics.view(topicName) : await this.parts.topics.topic(topicName);
    const placeOf = isScattered(topic) ? await this.places.in(topic.name, topic) : null;
    const turn = this.nextPartition++;
    const place = ({ key }: RecordInput, count: number): number => {
      if (count === 1) return 0;
      if (key) return placeOf?.(Buffer.from(key)) ?? partitionOf(key, count);
      return idempotencyKey === null ? turn % count : partitionOfIdempotencyKey(idempotencyKey, count);
    };
    const planned = partsByPartition(allowed, (record) => place(record, topic.partitions)).map((part) => ({
      ...part,
      records: part.records.map(this.parts.admission.into(user, topic, part.partition)),
    }));
    const targets = planned.map((part) => ({ topic: topic.name, ...part }));
    const checking = topic.view.kind === 'none' ? null : this.parts.admission.costs.check(targets);
    if (checking !== null) await checking;
    const plain = (): Promise<ProducedPart[]> =>
      idempotencyKey === null
        ? this.appends.inParts(topic.name, planned, acks)
        : this.appends.once(topic.name, inRequestOrder(planned), idempotencyKey, place);
    const { constrained } = this.parts;
    const write = async (): Promise<AppendAnswer> => {
      const parts = await (constrained.has(topic.name)
        ? constrained.inParts(topic.name, inRequestOrder(planned), { user, idempotencyKey, deadlineMs, plain })
        : plain());
      const partitions = allProduced(parts).map((part) => ({
        ...part,
        ...this.parts.topics.leaderOf({ topic: topic.name, partition: part.partition }),
      }));
      if (acks !== 'applied') return { partitions, results: null };
      const results: ApplyResult[] = [];
      await Promise.all(
        partitions.map(async (part, i) => {
          const ofPartition = await this.results(topic.name, part, deadlineMs);
          for (const [at, index] of parts[i].indexes.entries()) results[index] = ofPartition[at];
        }),
      );
      return { partitions, results };
    };
    return acks === 'applied' ? this.awaited.withRoom(targets, write) : write();
  }

  /** Sets an entry; with a condition the view decides when it applies the record. @throws (rejects) `condition-failed` … */
  async put(user: User, view: string, key: Buffer, entry: EntryPut, options: WriteOptions): Promise<EntryWrite> {
    const { value, contentType, ttlMs, condition } = entry;
    checkRecordKey({ key, value }, this.parts.limits);
    checkRecordBytes(key.length + value.length + (contentType?.length ?? 0), this.parts.limits);
    return this.writeEntry(
      user,
      view,
      {
        key,
        value,
        ...(contentType === null ? {} : { headers: [{ name: CONTENT_TYPE_HEADER, value: Buffer.from(contentType) }] }),
        ...(ttlMs === null ? {} : { ttlMs }),
        ...(condition === null ? {} : { op: encodeConditionalOp(PUT_IF, condition) }),
      },
      condition === null ? options : { ...options, acks: 'applied' },
    );
  }

  /** Removes an entry, which need not exist. @throws (rejects) `condition-failed` … */
  async delete(
    user: User,
    view: string,
    key: Buffer,
    condition: EntryCondition | null,
    options: WriteOptions,
  ): Promise<EntryWrite> {
    checkKey(key, this.parts.limits);
    if (condition === null) return this.writeEntry(user, view, { key, value: null }, options);
    const op = encodeConditionalOp(DEL_IF, condition);
    return this.writeEntry(user, view, { key, value: null, op }, { ...options, acks: 'applied' });
  }

  /** A command of a data type; answers with its result. @throws (rejects) `unknown-command` · `bad-request` · `wrong-type` … */
  async command(user: User, view: string, key: Buffer, op: Buffer, idempotencyKey: string | null): Promise<EntryWrite> {
    checkCommand({ key, op }, this.parts.limits);
    const records = recordsOfCommand({ key, op });
    if (records.length > 1) return this.commandOnKeys(user, view, { key, op }, idempotencyKey);
    return this.writeEntry(user, view, { key, op }, { acks: 'applied', idempotencyKey });
  }

  private async commandOnKeys(
    user: User,
    view: string,
    command: EntryCommand,
    idempotencyKey: string | null,
  ): Promise<EntryWrite> {
    const answer = await this.transaction(user, view, { conditions: [], commands: [command] }, idempotencyKey);
    const [result] = answer.results;
    if (!result.ok) throw rejectionOf(result, answer.lastOffset);
    return { ...answer, offset: answer.lastOffset, result };
  }

  /**
   * Conditions and commands as one atomic batch, on keys of one partition. @throws (rejects) `condition-failed`, then no command has had an effect ·
   * `cross-partition` · as `command`
   */
  async transaction(
    user: User,
    viewName: string,
    transaction: Transaction,
    idempotencyKey: string | null,
    { usesReserve = false, timeoutMs = 0 } = {},
  ): Promise<TransactionAnswer> {
    const { topics, limits, admission, except, constrained, lateCopies } = this.parts;
    if (idempotencyKey !== null) lateCopies.assertFresh();
    const deadlineMs = this.deadlineMs(timeoutMs);
    const { conditions } = transaction;
    const { records, places } = recordsOfTransaction(transaction, limits);
    const allowed = admission.allow(user, viewName, records, EXCEPTIONS.transaction);
    const keyed = [...records, ...conditions];
    const topic = await topics.view(viewName);
    // A retry of a transaction from before a split gets its first answer, even if its keys are apart by now.
    const mayRepeat = idempotencyKey !== null && topic.splits !== undefined;
    const partition = partitionOfKeys(mayRepeat ? keyed.slice(0, 1) : keyed, topic.partitions);
    const admitted = allowed.map(admission.into(user, topic, partition, except));
    const target = { topic: topic.name, partition };
    const checking = admission.costs.check([{ ...target, records }]);
    if (checking !== null) await checking;
    const [appended, results] = await this.awaited.withRoom([{ ...target, records }], async () => {
      const plain = (): Promise<ProducedRecords> =>
        this.appends.step(target, admitted, { acks: 'applied', idempotencyKey, usesReserve });
      const written = await (constrained.has(topic.name)
        ? constrained.step(topic, admitted, { user, idempotencyKey, deadlineMs, plain })
        : plain());
      return [written, await this.results(topic.name, written, deadlineMs)] as const;
    });
    const guards = conditions.length > 0 ? 1 : 0;
    if (guards > 0 && !results[0].ok) throw rejectionOf(results[0], appended.firstOffset);
    return {
      partition: appended.partition,
      firstOffset: asOffset(appended.firstOffset + guards),
      lastOffset: appended.lastOffset,
      results: places.map((place) => results[place]),
      ...topics.leaderOf({ ...target, partition: appended.partition }),
    };
  }

  /** Removes every entry of a view: one record in each partition. */
  async clear(user: User, viewName: string): Promise<void> {
    user.allowAll('write', viewName);
    const { topics, producer, admission } = this.parts;
    // Partitions that the topic gains meanwhile may have taken their entries along.
    for (let cleared = 0; ;) {
      const topic = await topics.view(viewName);
      const record = admission.admitClear(user, topic);
      const partitions = partitionsOf(topic).slice(cleared);
      if (partitions.length === 0) return;
      await Promise.all(
        partitions.map((partition) => producer.append({ topic: topic.name, partition }, [record], 'quorum')),
      );
      cleared = topic.partitions;
    }
  }

  /** Appends a batch that a native client has encoded. @throws (rejects) `malformed-batch` · `key-too-large` … */
  async appendBatch(
    user: User,
    target: Target,
    batch: Buffer,
    options: { readonly acks: WriteAcks; readonly timeoutMs: number; readonly partitions?: number },
  ): Promise<AppendedBatch> {
    const { topics, admission, constrained } = this.parts;
    const applied = options.acks === 'applied';
    const admitted = await admission.admitBatch(user, target, batch, applied);
    if (isIdempotencyKey(batchSessionHigh(admitted))) this.parts.lateCopies.assertFresh();
    const deadlineMs = this.deadlineMs(options.timeoutMs);
    const partitions = options.partitions || undefined;
    const plain = (): Promise<AppendResult> =>
      this.appends.encoded(target, admitted, () => ({ timeoutMs: this.remainingMs(deadlineMs), partitions }));
    const append = constrained.has(target.topic)
      ? () => constrained.encoded({ ...target, stated: partitions }, admitted, { user, deadlineMs, plain })
      : plain;
    const answerOf = (appended: AppendResult, results: readonly ApplyResult[]): AppendedBatch => {
      const { firstOffset, lastOffset, logTime, duplicate } = appended;
      const { term, node } = topics.leaderOf(target);
      return { firstOffset, lastOffset, logTime, duplicate, term, node, results };
    };
    if (!applied) return answerOf(await append(), []);
    const place = { ...target, records: decodeRecords(batch) };
    return this.awaited.withRoom(
      [place],
      async () => {
        const appended = await append();
        const results = await this.results(target.topic, { partition: target.partition, ...appended }, deadlineMs);
        return answerOf(appended, results);
      },
      REQUEST_BYTES_MAX,
    );
  }

  /** Appends a record that makes a projection retry one dead letter, or all of a partition. Returns that record's offset. */
  replay(user: User, viewName: string, { partition, offset }: DeadLetters): Promise<EntryWrite> {
    return this.commandDeadLetters(user, viewName, partition, (view) => encodeReplay({ view, offset }));
  }

  /** Appends a record that makes the view's versions up to `version` forget dead letters. @throws (rejects) `unsupported-version` … */
  discard(user: User, viewName: string, { partition, offset }: DeadLetters, version: number): Promise<EntryWrite> {
    return this.commandDeadLetters(user, viewName, partition, (view, topic) => {
      this.parts.level.assert(LEVEL_OF.discards, 'the discarding of skipped events');
      return encodeDiscard({ topic, view, version, offset });
    });
  }

  /**
   * Appends the record that erases a key from a topic's views. With `ifPresent`, a key that has an entry is refused with that error.
   * @throws (rejects) `forbidden` · `unknown-topic` · `unsupported-version` …
   */
  async erase(
    user: User,
    name: string,
    key: Buffer,
    ifPresent?: TidelineError,
  ): Promise<{ readonly partition: number; readonly offset: Offset }> {
    const { topics, level, limits, admission, constrained } = this.parts;
    user.allowAll('admin', name);
    checkKey(key, limits);
    if (isHiddenKey(key)) throw new TidelineError('bad-request', 'a hidden key cannot be erased');
    level.assert(LEVEL_OF.erasures, 'the erasing of keys');
    const topic = await topics.topic(name);
    const own = isScattered(topic) ? (await this.places.in(name, topic))(key) : partitionOf(key, topic.partitions);
    const guards = ifPresent ? [{ key, op: encodeGuard([{ key, condition: { kind: 'absent' } }], 1) }] : [];
    const allowed = admission.allow(user, name, [...guards, encodeErasure(name, key)], EXCEPTIONS.erasure);
    const admitted = allowed.map(admission.into(user, topic, own, EXCEPTIONS.erasure));
    if (ifPresent) {
      const { partition, lastOffset, results } = await this.appendTo(
        user,
        { topic: name, partition: own },
        admitted,
        true,
      );
      if (results instanceof TidelineError) throw results;
      if (!results[0].ok) throw ifPresent;
      return { partition, offset: lastOffset };
    }
    const plain = (): Promise<ProducedRecords> => this.appends.own({ topic: name, partition: own }, admitted);
    const append = { user, idempotencyKey: null, deadlineMs: this.deadlineMs(), plain };
    const { partition, lastOffset } = await (constrained.has(name)
      ? constrained.step(topic, admitted, append)
      : plain());
    return { partition, offset: lastOffset };
  }

  /** Appends a record that makes a projection, which may be a hidden one of the view, skip a call that was stopped. */
  async skip(user: User, viewName: string, partition: number, skip: Required<DiscardCommand>): Promise<void> {
    user.allowAll('admin', viewName);
    this.parts.level.assert(LEVEL_OF.boundary, 'the skipping of a record');
    await this.appendCommand(user, await this.parts.topics.topic(skip.topic), partition, encodeDiscard(skip));
  }

  private async commandDeadLetters(
    user: User,
    viewName: string,
    number: number,
    recordFor: (projection: string, topic: string) => RecordInput,
  ): Promise<EntryWrite> {
    user.allowAll('admin', viewName);
    const places = await this.parts.topics.deadLetterPlaces(viewName);
    checkPartition({ ...places[0].topic, partitions: places.length }, number);
    const { view, topic, partition } = places[number];
    if (topic.derived) throw rowsStayListed(view);
    const offset = await this.appendCommand(user, topic, partition, recordFor(view, topic.name));
    return { partition: number, offset, ...this.parts.topics.leaderOf({ topic: topic.name, partition }), result: null };
  }

  private async appendCommand(user: User, topic: LogTopic, partition: number, record: RecordInput): Promise<Offset> {
    const { admission } = this.parts;
    const allowed = admission.allow(user, topic.name, [record], EXCEPTIONS.deadLetters);
    const admitted = allowed.map(admission.into(user, topic, partition, EXCEPTIONS.deadLetters));
    return (await this.appends.own({ topic: topic.name, partition }, admitted)).lastOffset;
  }

  /**
   * Appends records to one partition in one step. It also fetches the view's result for each if `wantsResults` is set. The records
   * may be those of many commands, so the caller admits each on its own.
   * @throws (rejects) `cross-partition` if a split has parted their keys …
   */
  async appendTo(
    user: User,
    target: Target,
    records: readonly Admitted[],
    wantsResults: boolean,
  ): Promise<AppendedTogether> {
    const topic = this.parts.topics.known(target.topic);
    if (topic !== null && isScattered(topic)) {
      // Such a topic takes only plain records, and each goes to the partition that has its key.
      const options = { acks: wantsResults ? 'applied' : 'quorum', idempotencyKey: null } as const;
      const { partitions, results } = await this.append(user, topic.name, records, options);
      return { ...partitions[0], results: results ?? [] };
    }
    // A projection or a derived view refuses the write with its reason.
    if (topic === null && this.parts.topics.knownView(target.topic) !== null)
      await this.parts.topics.view(target.topic);
    const append = (): Promise<ProducedRecords> =>
      this.appends.step(target, records, { acks: 'quorum', idempotencyKey: null });
    if (!wantsResults) {
      const { partition, firstOffset, lastOffset, logTime } = await append();
      return { partition, firstOffset, lastOffset, logTime, results: [] };
    }
    return this.awaited.withRoom([{ ...target, records }], async () => {
      const appended = await append();
      const results = await this.results(target.topic, appended, this.deadlineMs()).catch(toTidelineError);
      return { ...appended, results };
    });
  }

  /** Admits the changes of scripts, whose rights the caller has checked, and appends them like `appendTo`. */
  async appendAllowed(user: User, target: Target, records: readonly RecordInput[]): Promise<AppendedTogether> {
    const { topics, admission } = this.parts;
    const allowed = admission.allow(user, target.topic, records, EXCEPTIONS.script);
    const topic = topics.known(target.topic) ?? (await topics.view(target.topic));
    const admitted = allowed.map(admission.into(user, topic, target.partition, EXCEPTIONS.script));
    return this.appendTo(user, target, admitted, true);
  }

  /** Opens the session in which a native client numbers its batches. */
  async openSession(user: User, target: Target): Promise<number> {
    user.allowSome('write', target.topic);
    checkPartition(await this.parts.topics.topic(target.topic), target.partition);
    this.parts.constrained.refuseSession(target.topic, 'method-not-allowed');
    return this.parts.clientLog.openSession(target);
  }

  private async writeEntry(
    user: User,
    viewName: string,
    given: RecordInput,
    options: WriteOptions,
  ): Promise<EntryWrite> {
    const { topics, producer, admission, constrained } = this.parts;
    const [allowed] = admission.allow(user, viewName, [given], EXCEPTIONS.rounds);
    const { idempotencyKey } = options;
    if (idempotencyKey !== null) this.parts.lateCopies.assertFresh();
    const deadlineMs = this.deadlineMs();
    const known = topics.known(viewName);
    const topic = known !== null && known.view.kind !== 'none' ? known : await topics.view(viewName);
    const partition = isScattered(topic)
      ? (await this.places.in(topic.name, topic))(Buffer.from(given.key!))
      : partitionOf(given.key!, topic.partitions);
    const target = { topic: topic.name, partition };
    const record = admission.into(user, topic, partition)(allowed);
    const plain = (): Promise<ProducedRecords> =>
      idempotencyKey === null
        ? producer.append(target, [record], options.acks)
        : this.appends.step(target, [record], options);
    const append = constrained.has(topic.name)
      ? () => constrained.step(topic, [record], { user, idempotencyKey, deadlineMs, plain })
      : plain;
    const answerOf = (
      { partition: given, lastOffset: offset }: ProducedRecords,
      result: ApplyResult | null,
    ): EntryWrite => ({
      partition: given,
      offset,
      ...topics.leaderOf(given === partition ? target : { ...target, partition: given }),
      result,
    });
    if (options.acks !== 'applied') return answerOf(await append(), null);
    return this.awaited.withRoom([{ ...target, records: [record] }], async () => {
      const appended = await append();
      const [result] = await this.results(topic.name, appended, deadlineMs);
      if (!result.ok) throw rejectionOf(result, appended.lastOffset);
      return answerOf(appended, result);
    });
  }

  /** Returns the deadline of the whole write, including its result, on the monotonic clock. */
  private deadlineMs(timeoutMs?: number): number {
    const { writeTimeoutMs } = this.parts.limits;
    return this.parts.time.clock.monotonicMs() + Math.min(timeoutMs || writeTimeoutMs, writeTimeoutMs);
  }

  private remainingMs(deadlineMs: number): number {
    return Math.max(1, Math.ceil(deadlineMs - this.parts.time.clock.monotonicMs()));
  }

  private async results(
    view: string,
    { partition, firstOffset, lastOffset }: { partition: number; firstOffset: Offset; lastOffset: Offset },
    deadlineMs: number,
  ): Promise<readonly ApplyResult[]> {
    try {
      return await this.awaited.results({ view, partition, firstOffset, lastOffset }, () =>
        this.remainingMs(deadlineMs),
      );
    } catch (thrown) {
      const error = toTidelineError(thrown);
      throw new TidelineError(error.code, `the write is committed, its result is not known: ${error.message}`, {
        outcome: 'unknown',
        cause: error,
        details: { ...error.details, partition, firstOffset, lastOffset },
      });
    }
  }
}

/** @throws TidelineError `bad-request` */
export const checkIdempotencyKey = (key: unknown, name: string): string | null => {
  if (key === undefined || key === null) return null;
  if (typeof key === 'string' && key !== '' && Buffer.byteLength(key) <= IDEMPOTENCY_KEY_BYTES_MAX) return key;
  throw new TidelineError('bad-request', `${name} has 1 to ${IDEMPOTENCY_KEY_BYTES_MAX} bytes`, {
    details: { parameter: name },
  });
};
