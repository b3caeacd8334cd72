import { randomInt } from 'node:crypto';
import {
  SeededRng,
  LEVEL_OF,
  TidelineError,
  assertLevel,
  asLogTime,
  asOffset,
  assert,
  emptyKey,
  isTidelineError,
  pause,
  systemClock,
  systemScheduler,
  timeMsOf,
  topicSettingsOf,
  unknownTopic,
  type Clock,
  type Rng,
  type GivenTopicChanges,
  type GivenTopicSettings,
  type Scheduler,
} from '#kernel';
import { isReadCommand } from '#maps';
import type { ItemStream } from '#net';
import { RowDates, deletionQueryOf, isDeclaredTopic, isDerivedView, isView, nameOfView } from '#views';
import type { DeclaredTopic, EventSchemas, EventTopic, Fold, OnDelete, ValueTopic, ViewType } from '#views';
import {
  REMOVING_COMMANDS,
  decodeFrom,
  encodeOp,
  gatewayServiceV1,
  type ArchiveResponse,
  type GatewayDescription,
  type GatewayAppendResponse,
  type RecordInput,
  type TopicDescriptionMessage,
  type ViewStatsMessage,
} from '#wire';
import type { Observable } from 'rxjs';
import type { ProducerAcks } from './producer/append-port.js';
import { BatchingProducer } from './producer/batching-producer.js';
import { atCaller, atCallerOf, atCallerWith } from './caller-errors.js';
import type { TidelineClientOptions } from './client-options.js';
import type {
  AppendOptions,
  AppendedRange,
  ArchiveOptions,
  ArgumentInput,
  CommandResult,
  DeleteOptions,
  ReadOptions,
  RecordToAppend,
  ScanOptions,
  ScanPage,
  SentCallback,
  SetOptions,
  Transaction,
  TransactionResult,
  ViewDescription,
  Written,
} from './client-requests.js';
import { credentialsOf, transportOf } from './connection-options.js';
import type { RecordNeeds } from './record-needs.js';
import { deleteInSteps, type DeleteManyOptions, type DeletedMany } from './delete-many.js';
import { RecordWriter, asCommandResult } from './record-writer.js';
import type { FindOptions, Found } from './finds.js';
import { NO_READ_OPTIONS, ViewReader } from './view-reader.js';
import { GroupConsumer, type ConsumeOptions, type RecordHandler } from './group-consumer.js';
import { checkFailureOptions } from './handler-failures.js';
import { readLateEvents, type ListedLateEvent } from './late-events.js';
import type { ViewReads } from './live/followed-reads.js';
import { LiveQueries, type LiveOptions } from './live/live-queries.js';
import { currentRun, refuseInLive } from './live/current-run.js';
import { LiveWarnings } from './live/live-warnings.js';
import { OneMoment, type AtOneMomentOptions } from './live/one-moment.js';
import { Pins } from './live/pins.js';
import { SharedWatches } from './live/shared-watches.js';
import { checkOperatorsOption, refuseUnmarked } from './marked-operators.js';
import { GatewayPool } from './routing/gateway-pool.js';
import { GatewayRouter } from './routing/gateway-router.js';
import { unreachable } from './routing/unreachable.js';
import {
  NO_OPTIONS,
  argumentBytes,
  deleteRecord,
  isConditional,
  recordInput,
  setRecord,
  toBuffer,
} from './record-inputs.js';
import { RecordTail, tailBatches, type TailBatches, type TailOptions, type TailRecord } from './record-tail.js';
import { FoldedStates } from './rounds/decide.js';
import { KeyRounds } from './rounds/key-rounds.js';
import { inFindSpan, sendSpan } from './tracing.js';
import type { TransactionFunction, TransactionOptions } from './transactions/transaction-scope.js';
import { Transactions } from './transactions/transactions.js';
import { TypedEvents, TypedValues } from './typed-topic.js';
import { ComputedView, TypedView, type ViewOfRows } from './typed-view.js';
import { ArchivedViewEntry, ViewEntry, keyBytes, type KeyInput, type ValueInput } from './values.js';
import { watchView, type ViewWatchEvent, type WatchOptions } from './view-watch.js';

const SPLIT_POLL_MS = 100;
const LEVEL_POLL_MS = 100;
/** A split that no gateway has described for this long was cancelled. */
const SPLIT_UNSEEN_MS = 5_000;

/** Time that `connect` tries to reach a node before it checks whether anything listens, ms. */
const FAIL_FAST_AFTER_MS = 100;
const ARCHIVE_PAGE = 1000;
/** The longest time that a fetch may wait on the server. */
const FETCH_WAIT_MS_MAX = 60_000;

/**
 * A client of a Tideline cluster over the native protocol. Any number of calls may run concurrently, and that is the fast way to use it:
 * writes made in one turn of the event loop share a batch.
 * ¶ The error of a failed write has an `outcome`: a `rejected` write never takes effect, and an `unknown` one may. Writes with acks
 * `quorum` or `applied` are retried across leader changes and lost connections, and take effect once.
 */
export class TidelineClient {
  private readonly producer: BatchingProducer<GatewayAppendResponse>;
  private readonly router: GatewayRouter;
  private readonly pool: GatewayPool;
  private readonly writer: RecordWriter;
  private readonly reader: ViewReader;
  private readonly watches: SharedWatches;
  private readonly liveQueries: LiveQueries;
  private readonly oneMoment: OneMoment;
  private readonly rounds: KeyRounds;
  private readonly transactions: Transactions;
  private readonly clock: Clock;
  private readonly scheduler: Scheduler;
  private readonly rng: Rng;
  private readonly timeoutMs: number;
  private readonly name: string;
  /** Refuses the operators of a query that the option `operators` does not allow. */
  private readonly checkOperators: (query: unknown) => void;
  private closing: Promise<void> | null = null;

  private constructor(options: TidelineClientOptions) {
    this.clock = options.clock ?? systemClock;
    this.scheduler = options.scheduler ?? systemScheduler;
    this.rng = options.rng ?? new SeededRng(randomInt(2 ** 32));
    this.timeoutMs = options.timeoutMs ?? 10_000;
    this.name = options.name ?? 'tideline-client';
    this.checkOperators = options.operators === 'marked' ? refuseUnmarked : () => undefined;
    const { clock, scheduler, rng, timeoutMs, checkOperators } = this;
    this.pool = new GatewayPool({
      seeds: options.addresses,
      transport: options.transport ?? transportOf(options),
      hello: {
        nodeId: 0,
        clusterId: options.clusterId ?? '',
        service: 'gateway',
        software: this.name,
        addresses: {},
      },
      credentials: credentialsOf(options),
      clock,
      rng,
      connectTimeoutMs: options.connectTimeoutMs ?? 2_000,
    });
    this.router = new GatewayRouter({
      pool: this.pool,
      clock,
      scheduler,
      rng,
      timeoutMs,
      pollMs: options.pollMs ?? 5_000,
    });
    this.producer = new BatchingProducer(this.router, { ...options.producer, timeoutMs, clock, scheduler });
    this.writer = new RecordWriter({
      producer: this.producer,
      router: this.router,
      pool: this.pool,
      clock,
      timeoutMs,
      onWrite: (topic, key) => this.transactions.noteBypass(topic, key),
    });
    this.reader = new ViewReader(this.router, this.writer, { clock, scheduler, timeoutMs });
    const warnings = new LiveWarnings();
    const pins = new Pins(this.router, this.pool, scheduler);
    this.watches = new SharedWatches({ router: this.router, rng, reader: this.reader, warnings, pins });
    this.liveQueries = new LiveQueries({ clock, scheduler, rng, warnings });
    const needLevel = async (level: number, what: string): Promise<void> =>
      this.cluster.level >= level ? undefined : this.untilLevel(level, what);
    const parts = { client: this, router: this.router, writer: this.writer, clock, rng, timeoutMs, needLevel };
    const level = (): number => this.cluster.level;
    this.transactions = new Transactions({ ...parts, scheduler, reader: this.reader, level, checkOperators });
    this.oneMoment = new OneMoment(this.watches, this.liveQueries, this.transactions, rng);
    this.rounds = new KeyRounds({ ...parts, beforeWrite: (topic, key) => this.transactions.refuseBypass(topic, key) });
  }

  /**
   * Connects to a cluster. Resolves as soon as one of the addresses answers. If nothing listens at any address, it fails within a second,
   * unless `timeoutMs` is set: then it waits that long for a node to start.
   * Errors: `bad-option` · `connection-lost` (no node answered in time) · `cluster-mismatch`
   */
  static async connect(options: TidelineClientOptions): Promise<TidelineClient> {
    if (!Array.isArray(options?.addresses))
      throw new TidelineError(
        'bad-option',
        "addresses: connect takes a list, such as { addresses: ['127.0.0.1:7401'] }",
      );
    if (options.addresses.length === 0) throw new TidelineError('bad-option', 'addresses: at least one is needed');
    checkOperatorsOption(options);
    const client = new TidelineClient(options);
    try {
      await client.reach(options.timeoutMs === undefined);
    } catch (error) {
      client.router.close();
      if (isTidelineError(error, 'connection-lost') || isTidelineError(error, 'unsupported-version'))
        throw unreachable(options.addresses, error);
      if (!isTidelineError(error, 'timeout')) throw error;
      const message = `no answer within ${client.timeoutMs} ms from ${options.addresses.join(', ')}`;
      throw new TidelineError('connection-lost', message, { outcome: 'rejected', cause: error });
    }
    client.router.startPolling();
    return client;
  }

  /** Waits for the first description of the cluster. With `failFast`, it rejects early if nothing listens at any address. */
  private async reach(failFast: boolean): Promise<void> {
    const deadlineMs = this.clock.monotonicMs() + this.timeoutMs;
    if (failFast) {
      try {
        await this.router.describe(Math.min(FAIL_FAST_AFTER_MS, this.timeoutMs));
        return;
      } catch (error) {
        if (!(error as TidelineError).retriable) throw error;
        const refusal = await this.pool.errorIfNothingListens();
        if (refusal !== null) throw refusal;
      }
    }
    await this.router.describe(deadlineMs - this.clock.monotonicMs());
  }

  /* ---- writing ---- */

  /**
   * Appends records and resolves with one range per partition, in ascending order. The records of one partition stay together, in order.
   * More than 16 MiB for one partition are sent as consecutive batches, each with its own range, or rejected if there is an idempotency
   * key.
   * The call fails if any partition or batch fails, although other batches may have been appended.
   * Errors: `unknown-topic` · `unknown-partition` · `record-too-large` · `key-too-large` · `request-too-large` · `overloaded` (the queue is
   * full: slow down) · `no-leader` · `timeout` (outcome unknown) …
   */
  append(
    topic: string,
    records: RecordToAppend | RecordInput | readonly (RecordToAppend | RecordInput)[],
    options: AppendOptions = {},
  ): Promise<readonly AppendedRange[]> {
    refuseInLive('write');
    const span = sendSpan(topic, Array.isArray(records) ? records.length : 1);
    const appended = this.writer.append(topic, records, options, span);
    return (span?.until(appended) ?? appended).catch(atCallerWith(options?.idempotencyKey));
  }

  /**
   * Has the node check records against the schemas of a declared topic, and appends nothing. Resolves with the errors of the first invalid
   * records by their indexes, or with null if the node does not check this topic. Errors: `forbidden` · `record-too-large`
   */
  validate(topic: string, records: readonly RecordToAppend[]): Promise<ReadonlyMap<number, TidelineError> | null> {
    return this.writer.validate(topic, records);
  }

  /**
   * Tells what the `unique` and `belongsTo` of a topic ask of each of up to 4,096 records, and appends nothing. `tideline import` checks and
   * orders a file by this. It needs the right to write the records.
   * Errors: `invalid-value` · `forbidden` · `bad-request` for a topic without constraints · `unsupported-version` before 0.6.0
   * @deprecated Only `tideline import` needs this. It stays because 0.6.0 had it.
   */
  needsOf(topic: string, records: readonly RecordToAppend[]): Promise<readonly RecordNeeds[]> {
    return this.writer.needsOf(topic, records);
  }

  /**
   * Appends up to 4,096 records in one transaction, whatever their partitions, so that constraints judge only their end state. A repeat with
   * the same key and records within five minutes gets the first answer, even a refusal.
   * Errors: as `append` · `request-too-large` · `not-unique` · `missing-parent`
   * @deprecated Only `tideline import` needs this. It stays because 0.6.0 had it.
   */
  async appendAtomically(
    topic: string,
    records: readonly (RecordToAppend | RecordInput)[],
    { idempotencyKey }: { readonly idempotencyKey: string },
  ): Promise<void> {
    refuseInLive('write');
    return this.writer.appendAtomically(topic, records, idempotencyKey);
  }

  /** Describes the schemas of a declared topic, or resolves with null. With constraints, `recordsMax` records fit in one `append`.
   * Nodes from 0.6.0 on also describe the `constraints`. A parent that the user may not know is null, and such a child is left out.
   * Errors: `forbidden` · `unsupported-version` */
  async declaration(topic: string): Promise<{
    isChecked: boolean;
    schemas: { type: string | null; jsonSchema: object }[];
    recordsMax?: number;
    constraints?: {
      unique: { fields: string[]; where?: object }[];
      belongsTo: { field: string; topic: string | null; onDelete: OnDelete }[];
      referencedBy: { topic: string; field: string; onDelete: OnDelete }[];
    };
  } | null> {
    return JSON.parse(await this.router.ask(gatewayServiceV1.declaration, { topic }, null)) as never;
  }

  /**
   * Appends one record with a callback instead of a promise, for high-volume loops; see also `flush` and `pendingRecords`. `done` is called
   * once, after this returns. The topic must be known from `connect`, `createTopic` or `describeTopic`.
   * @throws TidelineError as `append`, if the record is rejected before it is queued; `done` is then not called
   */
  send(
    topic: string,
    record: RecordToAppend | RecordInput,
    options: { readonly acks?: ProducerAcks; readonly partition?: number },
    done: SentCallback,
  ): void {
    refuseInLive('write');
    this.writer.send(topic, recordInput(record), options, done);
  }

  /** Number of records that are queued or in flight. */
  get pendingRecords(): number {
    return this.producer.pendingRecords;
  }

  /** Resolves when no record is pending. It never rejects: each write reports its own error. */
  flush(): Promise<void> {
    return this.producer.flush();
  }

  /**
   * Sets an entry of a map view. Resolves when the write is committed or, if it has a condition, applied.
   * Errors: as `append` · `condition-failed` (`details.offset` is the entry's offset, 0 if there is no entry) · `wrong-type`
   */
  set(view: string, key: KeyInput, value: ValueInput, options: SetOptions = NO_OPTIONS): Promise<Written> {
    refuseInLive('write');
    const acks = isConditional(options) ? 'applied' : (options.acks ?? 'quorum');
    return this.writer.submit(view, acks, () => setRecord(key, value, options), asWritten).catch(atCallerOf(view, key));
  }

  /** Deletes an entry. Without a condition, it also succeeds if there is no entry. Errors: as `set` */
  del(view: string, key: KeyInput, options: DeleteOptions = {}): Promise<Written> {
    refuseInLive('write');
    const acks = isConditional(options) ? 'applied' : (options.acks ?? 'quorum');
    return this.writer.submit(view, acks, () => deleteRecord(key, options), asWritten).catch(atCallerOf(view, key));
  }

  /** Deletes the entries that match a query like `TypedValues.deleteMany`, without types. */
  async deleteMany(topic: string, options: DeleteManyOptions): Promise<DeletedMany> {
    refuseInLive('write');
    const { router, writer, clock, rng, timeoutMs } = this;
    this.checkOperators(options);
    const query = deletionQueryOf(options);
    this.transactions.warnOfDeleteMany(topic);
    if (this.cluster.level < LEVEL_OF.deleteMany) await this.untilLevel(LEVEL_OF.deleteMany, 'deleteMany');
    const span = sendSpan(topic);
    const deleted = deleteInSteps({ router, writer, clock, rng, timeoutMs }, { topic, query }, span);
    return await (span?.until(deleted) ?? deleted).catch(atCaller);
  }

  /**
   * Runs a command of a data type (`incrby`, `hset` …) on an entry, and resolves with its result. Arguments are values or numbers,
   * which are sent as decimal text. Only read-only commands take `options`. `Result` is the command's documented result type.
   * Errors: as `append` · `unknown-command` · `wrong-type` · `bad-request` · the data type's own, such as `not-an-integer`
   */
  async command<Result = unknown>(
    view: string,
    key: KeyInput,
    name: string,
    args: readonly ArgumentInput[] = [],
    options: ReadOptions = NO_READ_OPTIONS,
  ): Promise<CommandResult<Result>> {
    const bytes = argumentBytes(args);
    if (isReadCommand(name))
      return await this.reads
        .readCommand<Result>(view, { key: toBuffer(keyBytes(key)), name, args: bytes }, options)
        .catch(atCallerOf(view, key));
    refuseInLive('write');
    if (options !== NO_READ_OPTIONS) throw new TidelineError('bad-request', `${name} writes: it takes no options`);
    if (keyBytes(key).length === 0 && !REMOVING_COMMANDS.has(name)) throw emptyKey();
    const record = { key: keyBytes(key), op: encodeOp(name, bytes) };
    return await this.writer
      .submit(view, 'applied', () => record, asCommandResult<Result>)
      .catch(atCallerOf(view, key));
  }

  /**
   * Runs a function whose reads and writes, in any topics, take effect at one moment, and resolves with its result. The function runs again
   * if what it has read has changed. If it throws or a command fails, nothing is written, and the call rejects with that error.
   *
   * A call within another transaction's function of this client joins that transaction: it resolves when its own function has returned,
   * and its writes commit with the outer one's. If it throws, only its own writes are dropped. Inner functions run one after another, and
   * the outer one's `tx.get` and commit wait for them, each for `timeoutMs` at most. All other writes of a client commit by themselves. So
   * `update` and `decide` change an entry that the transaction has read in one run at most, and other writes to one end it after four.
   *
   * A run may see entries of different moments, but its writes, result and error count only if all its reads held at one moment.
   * Transactions of one client that compete for a key take turns after their first run, so a busy key gets one commit at a time; a
   * `tx.command` such as `incrby` reads nothing, and needs no turn. An unanswered commit is repeated, and takes effect once. A plain write
   * that is sent during the commit may be ordered after it, although a later one in another partition is ordered before it. At most 10,000
   * transactions, with 64 MiB, wait in a cluster. Those within one partition each take one of its idempotency keys, so it sustains about
   * 3,300 a second.
   *
   * A transaction within one partition usually costs one replicated write, and one across partitions costs three. So does one that has both a
   * command and other writes, since the node must first try the command. A client with many transactions in flight may also choose the slower
   * way for a partition, so that the cluster commits them together.
   *
   * Errors: as `append` · `timeout` (outcome `rejected`: other writers have kept changing its reads) · `transaction-open`
   */
  transaction<Result>(work: TransactionFunction<Result>, options?: TransactionOptions): Promise<Result>;
  /**
   * Applies several commands in one partition at one moment, if all conditions hold. As in Redis's `MULTI`, a command that fails has
   * `ok: false` and leaves the others. It joins no other transaction.
   * Errors: as `append` · `condition-failed` (nothing has taken effect) · `cross-partition` (the keys are in different partitions)
   */
  transaction(view: string, transaction: Transaction): Promise<TransactionResult>;
  transaction(first: string | TransactionFunction<unknown>, second?: object): Promise<unknown> {
    refuseInLive('run a transaction');
    if (typeof first === 'function') return this.transactions.run(first, second);
    const transaction = second as Transaction;
    const span = sendSpan(first, transaction?.commands?.length);
    const written = this.writer.transaction(first, transaction, span);
    return (span?.until(written) ?? written).catch(atCallerWith(transaction?.idempotencyKey));
  }

  /* ---- reading ---- */

  private get reads(): ViewReads {
    return currentRun()?.readsOf(this.watches) ?? this.reader;
  }

  /**
   * Resolves with the entry under a key, or null if there is none or it has expired. Gets made in one turn of the event loop share a
   * request, unless they are `bounded` or have `minOffset` or `timeoutMs`.
   * Errors: `unknown-view` · `no-leader` · `timeout` (the view did not catch up in time) …
   */
  get(view: string, key: KeyInput, options: ReadOptions = NO_READ_OPTIONS): Promise<ViewEntry | null> {
    return this.reads.get(view, key, options).catch(atCaller);
  }

  /** Reads one page of entries in key order. While `more` is true, pass the last key as `after` for the next page. Errors: as `get` */
  scan(view: string, options: ScanOptions = {}): Promise<ScanPage> {
    return this.reads.scan(view, options).catch(atCaller);
  }

  /** Runs a query like `TypedView.find`, without types. */
  find(view: string, options: FindOptions = {}): Promise<Found<ViewEntry>> {
    return inFindSpan(view, async () => {
      this.checkOperators(options);
      return await this.reads.find(view, options);
    }).catch(atCaller);
  }

  /**
   * Runs a function that reads, and runs it again whenever something that it has read changes. The stream has the first result, and then
   * each that differs from the last in its enumerable fields or `toJSON`. It is an Observable, which Nest's `@Sse` takes, and serves `for await`.
   *
   *     client.live(() => client.topic(articles).find({ where: { author }, limit: 20 })).subscribe(show)
   *
   * - `get`, `entry`, `find`, `first` and read commands are followed exactly. A scan or page runs again after any change under its prefix,
   *   and a `lookup` or `range` after any change of its view. Other inputs, such as a cache or the time, are not followed.
   * - The reads are linearizable, whatever their options say. A result or an error counts only if all reads of its run held at one moment;
   *   otherwise the function runs again. A read that a run repeats gets the same answer.
   * - The proof costs one request for each view, which the client's queries share, and none for a single read of one partition. Once writers
   *   overtake a run, the next ones read as `atOneMoment` does. If that has failed for five seconds, the process gets a warning.
   * - Writes, transactions, reads of the log or the archive, streams and another `live` are refused within the function.
   * - Each subscription has its own runs, one at a time and in the subscriber's async context. Changes that come meanwhile share one run.
   * - The live queries of a client share one watch of each view, and the answers to equal reads. After a failover, a split or a new version
   *   they all run again, 100 at a time.
   * - The stream waits while the cluster or a followed database cannot be reached, or a view is halted, and a run whose read fails for such
   *   a reason is repeated. It ends when the client is closed, and with the error when the function throws.
   *
   * Errors: the function's own · `bad-request` (the result contains a promise) · `unknown-view`, also once the topic is deleted ·
   * `forbidden`, also once the right is revoked · `not-ready` (the hosts refuse the view) · `unsupported-version` · `overloaded` (every node
   * has `--tail-subscribers-max` watches)
   */
  live<Result>(read: () => Result, options: LiveOptions = {}): ItemStream<Awaited<Result>> {
    return this.liveQueries.stream(read, options);
  }

  /**
   * Runs a function whose reads of topics, projections and derived views all see one moment after this call, with whole transactions.
   * Resolves with its result, or rejects with its error.
   *
   *     const [page, total] = await client.atOneMoment(() => Promise.all([lots.find({ where }), totals.get(id)]))
   *
   * - The function has five seconds for its reads. It may run more than once, so it should have no other effects, and the calls that `live`
   *   refuses are refused here too. Within `live` or another `atOneMoment`, this only calls the function.
   * - The cluster must know the views beforehand. The client takes those that the function reads first, and those that functions with the same
   *   text have read in the last minute. A run that reads a further view is repeated, which the option `views` saves.
   * - On busy topics the call waits for its turn at a short hold of their writes. No write waits for the function.
   * - If a view comes from another Kafka, the function reads with several clients, or a node is older than 0.7.0, the call proves its result
   *   as `live` does. It fails if the data keep changing.
   *
   * Errors: the function's own · `timeout` (the message says why no moment was found) · `pin-lost` (the function has read too late) ·
   * `bad-request` within a transaction · `bad-option` · as `get`
   */
  atOneMoment<Result>(read: () => Result, options: AtOneMomentOptions = {}): Promise<Awaited<Result>> {
    return this.oneMoment.run(read, options);
  }

  /** Returns the typed handle of a declared topic, without I/O: `client.topic(tenants).get('acme')`. */
  topic<Topic extends ValueTopic>(declared: Topic): TypedValues<Topic>;
  topic<Topic extends EventTopic>(declared: Topic): TypedEvents<Topic>;
  topic(declared: DeclaredTopic): TypedValues<ValueTopic> | TypedEvents<EventTopic> {
    if (!isDeclaredTopic(declared))
      throw new TidelineError('bad-request', 'topic takes what topic(name, { … }) has declared; view takes a name');
    return declared.kind === 'values' ? new TypedValues(this, declared, this.rounds) : new TypedEvents(this, declared);
  }

  /** Returns a typed handle on a view of JSON values, without I/O: `client.view(revenue).get('ann')`, `client.view<Order>('orders')`. */
  view<State, Events extends EventSchemas, Lookups extends string = string, Sorted extends string = string>(
    folded: Fold<State, Events, Lookups, Sorted>,
  ): FoldedStates<State, Events, Lookups, Sorted>;
  view<Value = unknown, Lookups extends string = string, Sorted extends string = string>(
    view: ViewOfRows<Value, Lookups, Sorted> | ViewType,
  ): ComputedView<Value, Lookups, Sorted>;
  view<Value = unknown>(view: string | ViewOfRows<Value> | ViewType): TypedView<Value>;
  view(view: string | ViewOfRows<unknown> | ViewType | Fold): TypedView<unknown> {
    if (isDeclaredTopic(view)) throw new TidelineError('bad-request', `${view.name} is a topic: call topic, not view`);
    if (isView(view))
      return 'initial' in view ? new FoldedStates(this, view, this.rounds) : new ComputedView(this, nameOfView(view));
    if (!isDerivedView(view))
      return new TypedView(this, view as string, undefined, () => this.reads.uniqueOf(view as string).catch(atCaller));
    const dates = new RowDates(view.step);
    return new ComputedView(this, view.step.options.name, (entry) =>
      dates.read(entry.keyText(), entry.value.toString(), () => entry.json()),
    );
  }

  /** Lists the views with their position and size on one host. A projection also has its version and the progress of its next version. */
  async views(): Promise<readonly ViewDescription[]> {
    const [stats, projections] = await Promise.all([
      this.router.ask(gatewayServiceV1.views, () => undefined, null, {}),
      this.router.ask(gatewayServiceV1.projections, () => undefined, null, {}),
    ]);
    const statsOf = (view: string, kind: string): ViewStatsMessage | null =>
      stats.find((each) => each.view === view && each.kind === kind && !each.isWithheld) ?? null;
    return [
      ...stats
        .filter(({ kind }) => kind === 'map')
        .map(({ view, topic, kind }) => ({ view, topic, kind, stats: statsOf(view, kind), projection: null })),
      ...projections.map((projection) => {
        const { view, topic } = projection;
        return { view, topic, kind: 'projection' as const, stats: statsOf(view, 'projection'), projection };
      }),
    ];
  }

  /**
   * Iterates over the expired and evicted entries in a view's archive, in the order of their removal. A view without an archive yields
   * nothing. Errors: as `get` · errors of the archive's database
   */
  async *archive(view: string, options: ArchiveOptions = {}): AsyncGenerator<ArchivedViewEntry, void, undefined> {
    refuseInLive('read the archive');
    const { key, from, to, newestFirst = false } = options;
    let left = options.limit ?? Number.POSITIVE_INFINITY;
    for (let cursor: string | null = null; ;) {
      const page: ArchiveResponse = await this.router.ask(
        gatewayServiceV1.archive,
        () => ({
          view,
          partition: null,
          key: key === undefined ? null : toBuffer(keyBytes(key)),
          from: from === undefined ? null : asLogTime(timeMsOf(from, 'from')),
          to: to === undefined ? null : asLogTime(timeMsOf(to, 'to')),
          newestFirst,
          limit: Math.min(left, ARCHIVE_PAGE),
          cursor,
        }),
        null,
        options,
      );
      for (const entry of page.entries) yield new ArchivedViewEntry(entry);
      left -= page.entries.length;
      ({ cursor } = page);
      if (cursor === null || left <= 0) return;
    }
  }

  /** Iterates over all matching entries in key order, fetching page by page. Concurrent writes may or may not be included. */
  async *entries(view: string, options: ScanOptions = {}): AsyncGenerator<ViewEntry, void, undefined> {
    let { after } = options;
    for (;;) {
      const page = await this.scan(view, { ...options, ...(after !== undefined && { after }) });
      yield* page.entries;
      if (!page.more || page.entries.length === 0) return;
      after = page.place ?? page.entries.at(-1)!.key;
    }
  }

  /**
   * Reads the records of one partition from offset `from`, where 0 means the start of the log. Waits up to `maxWaitMs` for the first record
   * (default 0, at most 60,000). Any replica may answer, so the page can lack the newest records: go on from its `nextOffset`.
   * Errors: `unknown-topic` · `offset-out-of-range`
   */
  async fetch(
    topic: string,
    options: {
      readonly from: number;
      readonly partition?: number;
      /** Default 1 MiB. At least one batch is returned, whatever its size. */
      readonly maxBytes?: number;
      readonly maxWaitMs?: number;
      /** Also returns guards and rejected writes, and the outcome of each write under a condition. Default false. */
      readonly raw?: boolean;
      /** Returns a plain record with each command's result in place of the command. Default false. */
      readonly effects?: boolean;
    },
  ): Promise<{
    readonly records: readonly TailRecord[];
    readonly nextOffset: number;
    readonly commitOffset: number;
    readonly logStartOffset: number;
  }> {
    refuseInLive('read the log');
    const partition = options.partition ?? 0;
    const target = { topic, partition };
    const maxWaitMs = Math.min(options.maxWaitMs ?? 0, FETCH_WAIT_MS_MAX);
    const timeoutMs = this.timeoutMs + maxWaitMs;
    const deadline = this.clock.monotonicMs() + timeoutMs;
    const fetchFrom = (from: number) =>
      this.router.ask(
        gatewayServiceV1.fetch,
        {
          ...target,
          from: asOffset(from),
          maxBytes: options.maxBytes ?? 1024 * 1024,
          maxWaitMs,
          raw: options.raw ?? false,
          effects: options.effects,
        },
        target,
        { timeoutMs: deadline - this.clock.monotonicMs(), attemptTimeoutMs: timeoutMs },
      );
    const { batches, nextOffset, commitOffset, logStartOffset } = await fetchFrom(Math.max(1, options.from)).catch(
      (error: TidelineError) => {
        const start = error.details['logStartOffset'];
        if (options.from !== 0 || error.code !== 'offset-out-of-range' || typeof start !== 'number') throw error;
        return fetchFrom(start);
      },
    );
    const records = [...decodeFrom(batches, options.from, { partition })].flat();
    return { records, nextOffset, commitOffset, logStartOffset };
  }

  /** Streams records as they are committed: see {@link RecordTail}. Nothing is requested until the tail is subscribed to or iterated. */
  tail(topic: string, options: TailOptions = {}): RecordTail {
    refuseInLive('read the log');
    return new RecordTail((given) => this.tailBatches(topic, given), options);
  }

  /**
   * Consumes a topic as a member of a consumer group, with at-least-once delivery. Resolves when the signal aborts or the client is closed.
   * If the handler throws, the record is logged. Without `retries` and `deadLetterTopic` the call then rejects with that error, and the
   * record is delivered again to the partition's next consumer.
   * Errors: `unknown-topic` · `forbidden` · `inconsistent-protocol` · `overloaded` (every node has `--tail-subscribers-max` tails)
   */
  async consume(topic: string, options: ConsumeOptions, handler: RecordHandler): Promise<void> {
    if (typeof options?.group !== 'string' || typeof handler !== 'function')
      throw new TidelineError('bad-option', 'consume takes (topic, { group }, handler); `tail` reads without a group');
    refuseInLive('read the log');
    checkFailureOptions(topic, options);
    await this.router.topic(topic);
    if (options.deadLetterTopic !== undefined)
      await this.router.topic(options.deadLetterTopic).catch(({ code, message, details }: TidelineError) => {
        throw new TidelineError(code, `deadLetterTopic: ${message}`, { details });
      });
    const { router, transactions, clock, name } = this;
    const consumer = new GroupConsumer({ client: this, router, transactions, clock, name }, topic, options, handler);
    await transactions.outside(() => consumer.run());
  }

  /** Like `tail`, but emits encoded batches, for callers that forward or decode the bytes themselves. Each item must be released. */
  tailBatches(topic: string, options: TailOptions = {}): Observable<TailBatches> {
    refuseInLive('read the log');
    return tailBatches({ router: this.router, rng: this.rng }, topic, options);
  }

  /**
   * Streams a view's entries, then a `live` event for each partition, then the changes, as an Observable and for `for await`. After a
   * disconnect it emits `restart` and sends the entries again. It ends when the client is closed. Only permanent errors are reported:
   * `unknown-view` · `overloaded` (every node has `--tail-subscribers-max` watches)
   */
  watch(view: string, options: WatchOptions = {}): ItemStream<ViewWatchEvent> {
    refuseInLive('watch');
    return watchView({ router: this.router, rng: this.rng }, view, options);
  }

  /**
   * Resolves with an offset beyond all committed records of a partition. The offset before it need not be that of a record, because the log
   * uses offsets for its own entries too. So a reader that waits for a record at `endOffset - 1` may wait for ever.
   */
  async endOffset(topic: string, partition = 0): Promise<number> {
    refuseInLive('read the log');
    const target = { topic, partition };
    return (await this.router.ask(gatewayServiceV1.barrier, target, target)).offset + 1;
  }

  /** Resolves with the first offset whose log time is at or after `time`, a Date, ms since the epoch, or text such as `2h ago`. */
  async offsetAtTime(topic: string, time: Date | number | string, partition = 0): Promise<number> {
    refuseInLive('read the log');
    const target = { topic, partition };
    return this.router.ask(
      gatewayServiceV1.offsetAtTime,
      { ...target, time: asLogTime(timeMsOf(time, 'time')) },
      target,
    );
  }

  /**
   * Creates a topic, and resolves when it accepts writes. It also succeeds if the topic exists with the same settings.
   * Errors: `topic-exists` (with other settings) · `bad-request`
   */
  async createTopic(name: string, given: GivenTopicSettings = {}): Promise<TopicDescriptionMessage> {
    const settings = topicSettingsOf(given);
    if (typeof settings === 'string') throw new TidelineError('bad-request', settings);
    if (settings.expiredTo !== undefined) await this.untilLevel(LEVEL_OF.expiredTo, 'expiredTo');
    if (settings.compact) await this.untilLevel(LEVEL_OF.compaction, 'compacted topics');
    await this.router.ask(gatewayServiceV1.createTopic, { name, ...settings }, null);
    return this.describeTopic(name);
  }

  /**
   * Changes a topic's settings. A setting that is left out keeps its value. A retention replaces the whole old one: `{ ms }` removes a limit
   * of bytes. With `partitions` it resolves when the topic has them, however long that takes.
   * Errors: `unknown-topic` · `bad-request` · `no-room`
   */
  async alterTopic(name: string, changes: GivenTopicChanges): Promise<TopicDescriptionMessage> {
    const { copies = null, regions = null, spread = null, reads = null } = changes;
    const given = changes.retention ? topicSettingsOf({ retention: changes.retention }) : null;
    if (typeof given === 'string') throw new TidelineError('bad-request', given);
    const retention = given?.retention ?? null;
    if (changes.compact) await this.untilLevel(LEVEL_OF.compaction, 'compacted topics');
    if (changes.expiredTo) await this.untilLevel(LEVEL_OF.expiredTo, 'expiredTo');
    if (changes.partitions !== undefined) await this.untilLevel(LEVEL_OF.splits, 'topics that gain partitions');
    await this.router.ask(
      gatewayServiceV1.alterTopic,
      { ...changes, name, copies, retention, regions, spread, reads },
      null,
    );
    const { clock } = this.router;
    for (let seenMs = clock.monotonicMs(); ;) {
      const topic = await this.describeTopic(name);
      if (changes.partitions === undefined || topic.partitions.length >= changes.partitions) return topic;
      // A gateway may describe the topic as it was before the change for a moment.
      if (topic.nextPartitions !== undefined) seenMs = clock.monotonicMs();
      else if (clock.monotonicMs() - seenMs > SPLIT_UNSEEN_MS)
        throw new TidelineError('bad-request', `the change of the partitions of ${name} was cancelled`);
      await this.router.sleep(SPLIT_POLL_MS);
    }
  }

  /** Deletes a topic with its records, its views and their archives. Errors: `unknown-topic` */
  async deleteTopic(name: string): Promise<void> {
    // The request is not retried after a lost answer: by then the name may belong to a new topic.
    await this.router.ask(gatewayServiceV1.deleteTopic, { name }, null, { repeatable: false });
    await this.describe();
  }

  /** Fetches the current description of a topic. Errors: `unknown-topic` */
  async describeTopic(name: string): Promise<TopicDescriptionMessage> {
    const topic = (await this.describe()).topics.find((each) => each.name === name);
    if (topic) return topic;
    throw unknownTopic(name);
  }

  /** Resolves with the first and last committed offsets of a partition. Errors: `unknown-topic` · `unknown-partition` · `no-leader` */
  async extent(topic: string, partition = 0): Promise<{ readonly firstOffset: number; readonly lastOffset: number }> {
    refuseInLive('read the log');
    const target = { topic, partition };
    return this.router.ask(gatewayServiceV1.extent, target, target);
  }

  /**
   * Resolves with the events that came too late for a stream, by partition and offset, as in `client.lateEvents('stream.visits')`. Each
   * partition keeps its last 1,000. `limit` is 100 by default. Errors: `unknown-view` · `bad-request` · `unsupported-version`
   */
  async lateEvents(view: string, { limit = 100 }: { readonly limit?: number } = {}): Promise<ListedLateEvent[]> {
    refuseInLive('list late events');
    await this.untilLevel(LEVEL_OF.lateEvents, 'lists of late events');
    return readLateEvents(this.router, view, limit);
  }

  /** A cluster that has just started or been upgraded raises its level within moments. Errors: `unsupported-version` · `not-ready` */
  private async untilLevel(needed: number, what: string): Promise<void> {
    const untilMs = this.clock.monotonicMs() + this.timeoutMs;
    let description = await this.describe();
    const isRising = (): boolean =>
      description.level < needed && description.nodes.every(({ program }) => program.level >= needed);
    while (isRising() && this.clock.monotonicMs() < untilMs) {
      await pause(this.scheduler, LEVEL_POLL_MS);
      description = await this.describe();
    }
    assertLevel(description, needed, what);
  }

  /** Fetches the current description of the cluster: its nodes, topics, partitions and leaders. */
  describe(): Promise<GatewayDescription> {
    return this.router.describe();
  }

  /** The last description of the cluster, without I/O. */
  get cluster(): GatewayDescription {
    assert(this.router.description !== null, 'a connected client has a description');
    return this.router.description;
  }

  /** Rejects new writes, waits for pending ones (for about `timeoutMs` at most), ends tails, watches and live queries, and disconnects. */
  close(): Promise<void> {
    this.liveQueries.close();
    const close = (): Promise<void> => this.producer.close().then(() => this.router.close());
    const running = [this.rounds.close(), this.transactions.close()].filter((each) => each !== null);
    this.closing ??= running.length === 0 ? close() : Promise.all(running).then(close);
    return this.closing;
  }
}

const asWritten = (written: Written): Written => written;
