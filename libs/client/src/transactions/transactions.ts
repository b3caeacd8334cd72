import { randomUUID } from 'node:crypto';
import { LEVEL_OF, TidelineError, isTidelineError, randomBelow, toTidelineError, type Scheduler } from '#kernel';
import { QueryMatcher, type FieldLists, type FindRequest, type RangeCondition } from '#views';
import { gatewayServiceV1, type NamingRowsAnswer, type NamingRowsRequest } from '#wire';
import type { ReadValuesAnswer, ReadValuesRequest } from '#wire';
import { OwnError, atCaller } from '../caller-errors.js';
import { recordBytes } from '../producer/record-limits.js';
import type { RecordWriter } from '../record-writer.js';
import { LATEST, rejected, type RoundParts } from '../rounds/key-rounds.js';
import { attemptMsFor, type GatewayRouter } from '../routing/gateway-router.js';
import { inFindSpan, sendSpan, type SendSpan } from '../tracing.js';
import { keyBytes, type KeyInput, type ViewEntry } from '../values.js';
import type { ViewReader } from '../view-reader.js';
import { KeyTurns, type Turn } from './key-turns.js';
import { Level, Nesting } from './nesting.js';
import type { CascadeReader } from './own-cascades.js';
import { RoundCompany, type Places } from './round-company.js';
import type { PlacedPage } from './transaction-find.js';
import { TransactionRun, describeEntry, entryName, queryName, type Consumed, type Read } from './transaction-run.js';
import type { TransactionFunction, TransactionOptions } from './transaction-scope.js';

export interface TransactionParts extends Omit<RoundParts, 'beforeWrite'> {
  readonly router: GatewayRouter;
  readonly writer: RecordWriter;
  readonly reader: Pick<ViewReader, 'findPart' | 'uniqueOf'>;
  readonly scheduler: Scheduler;
  /** Returns the last known level of the cluster. */
  level(): number;
  /** Refuses the operators of a query that the client's option `operators` does not allow. */
  checkOperators(query: unknown): void;
}

/** One call of `run`. */
interface Call<Result> {
  readonly work: TransactionFunction<Result>;
  readonly timeoutMs: number;
  readonly consumed: Consumed | null;
  /** It begins with the first request that writes. */
  span: SendSpan | null;
}

/** Reads of a run, by the names of their entries or queries. */
type Reads = readonly (readonly [name: string, read: Read | RangeCondition])[];

/** The end of one run. `isChanged` is false if the run was not sent, because it is another transaction's turn at the entries. */
type Ending<Result> = { readonly result: Result | null } | { readonly contested: Reads; readonly isChanged: boolean };

const TIMEOUT_MS_MAX = 2 ** 31 - 1;
/** A turn may last this long, or as long as so many of its transaction's runs, but leaves the others half of their time. */
const TURN_MS = 1_000;
const TURN_RUNS = 4;
/** The pause after a conflict is at most as long as the run, and as this: a run that has waited for a failover tells nothing about the others. */
const PAUSE_MS_MAX = 250;
/** A function that changes its own reads without `tx` repeats that write in each run, so it gets only this many. */
const BYPASSING_RUNS_MAX = 4;

/** @throws TidelineError `bad-option` */
const checkOptions = ({ timeoutMs = 0, ...others }: TransactionOptions): void => {
  if (!(timeoutMs >= 0 && timeoutMs <= TIMEOUT_MS_MAX))
    throw new TidelineError('bad-option', `timeoutMs is ${timeoutMs}; 0 to 2^31 − 1 is allowed`);
  if ('idempotencyKey' in others)
    throw new TidelineError(
      'bad-option',
      "a transaction's function takes no idempotencyKey: let it get an entry under that key, and set it if it is missing",
    );
};

const rethrowRejected = (thrown: unknown): Promise<never> => Promise.reject(rejected(thrown));

const queriesOf = ({ ranges }: TransactionRun): Reads =>
  Array.from(ranges.values(), (range) => [queryName(range), range]);

const readsOf = (run: TransactionRun): Reads => [...run.reads, ...queriesOf(run)];

/** Returns the reads that a `condition-failed` may be about. */
const blamedBy = ({ details }: TidelineError, run: TransactionRun): Reads => {
  const named = [
    ...[...run.reads].filter(([, { topic, key }]) => topic === details['topic'] && key.toString() === details['key']),
    ...queriesOf(run).filter((_, index) => index === details['range']),
  ];
  return named.length > 0 ? named : readsOf(run);
};

const describeRead = (read: Read | RangeCondition): string =>
  'key' in read ? describeEntry(read.topic, read.key) : `the matches of a query of topic ${read.topic}`;

const detailsOf = (read: Read | RangeCondition): object =>
  'key' in read ? { topic: read.topic, key: read.key.toString() } : { topic: read.topic, query: read.query };

const keepsBypassing = (read: Read | RangeCondition, runs: number): TidelineError =>
  new TidelineError(
    'timeout',
    `the transaction's own function has changed ${describeRead(read)} in ${BYPASSING_RUNS_MAX} runs, by calls of the client that commit by themselves: write it with tx`,
    { outcome: 'rejected', details: { ...detailsOf(read), runs, limit: BYPASSING_RUNS_MAX } },
  );

/**
 * The transactions of one client. Each is optimistic:
 *
 *     run the function ──► one request: its reads as conditions, and its writes ──► the function's result
 *            ▲                              │ a read has changed
 *            └── its turn, a random pause ◄─┘
 */
export class Transactions {
  private readonly turns: KeyTurns;
  private readonly nesting: Nesting;
  private readonly company: RoundCompany;
  private readonly running = new Set<Promise<unknown>>();
  private readonly warnedTopics = new Set<string>();
  private isClosed = false;

  constructor(private readonly parts: TransactionParts) {
    this.turns = new KeyTurns(parts.scheduler);
    this.company = new RoundCompany(parts.clock);
    this.nesting = new Nesting(parts.router);
  }

  /** Resolves with the result of the run that has committed, or with null if the group is past the consumed record. */
  async run<Result>(
    work: TransactionFunction<Result>,
    options: TransactionOptions = {},
    consumed: Consumed | null = null,
  ): Promise<Result | null> {
    checkOptions(options);
    const outer = options.independent ? null : this.nesting.current;
    if (outer !== null && (consumed === null || this.isWithin(consumed))) return await outer.join(work);
    if (outer !== null)
      throw new TidelineError(
        'bad-request',
        "a record's transaction commits its offset, and so cannot join another: make it the outer one",
      );
    if (this.isClosed) throw new TidelineError('shutting-down', 'the client is closed');
    const call: Call<Result> = { work, timeoutMs: options.timeoutMs ?? this.parts.timeoutMs, consumed, span: null };
    const running = this.untilDecided(call);
    this.running.add(running);
    try {
      const result = await running.catch(atCaller);
      call.span?.end(null);
      return result;
    } catch (error) {
      call.span?.end(error);
      throw error;
    } finally {
      this.running.delete(running);
      if (this.running.size === 0) this.nesting.rest();
    }
  }

  /** Whether the caller is part of the function of this record's transaction. */
  isWithin(consumed: Consumed): boolean {
    return this.nesting.current?.run.consumed === consumed;
  }

  /** Calls a function that is no part of the caller's transaction, if that has one. */
  outside<Result>(call: () => Result): Result {
    return this.nesting.within(null, call);
  }

  /** Notes a write that is not `tx`'s. Returns the read of the caller's transaction that it makes outdated, or null. */
  noteBypass(topic: string, key: KeyInput): Read | null {
    const run = this.nesting.current?.run;
    if (run === undefined) return null;
    const name = entryName(topic, keyBytes(key));
    const read = run.reads.get(name) ?? null;
    if (read !== null) run.bypassed.add(name);
    for (const range of run.ranges.values())
      if (range.topic === topic && new QueryMatcher(range.query).hasKey(name.slice(topic.length + 1)))
        run.bypassed.add(queryName(range));
    return read;
  }

  /**
   * A change that builds on an entry's value would take effect again in each run that it causes. The first one passes, since it may create
   * or repair the entry, and then causes only one run.
   * @throws TidelineError `bad-request`
   */
  refuseBypass(topic: string, key: string): void {
    if (this.noteBypass(topic, key) === null) return;
    if (!this.nesting.current!.run.bypassedBefore.has(entryName(topic, keyBytes(key)))) return;
    const why =
      'this write has committed by itself in an earlier run, and would make the transaction run again and again';
    throw new TidelineError(
      'bad-request',
      `a transaction has read ${describeEntry(topic, Buffer.from(key))}, and ${why}: write it with tx, or with a transaction, which joins`,
    );
  }

  /** Whether the caller is part of a transaction's function. */
  get isWithinFunction(): boolean {
    return this.nesting.current !== null;
  }

  /** A caller of `deleteMany` within a transaction expects the rows to stay if that transaction fails, and they do not. */
  warnOfDeleteMany(topic: string): void {
    if (!this.isWithinFunction || this.warnedTopics.has(topic)) return;
    this.warnedTopics.add(topic);
    process.emitWarning(
      `deleteMany of topic ${topic} was called within a transaction, but is no part of it: the rows are gone even if the transaction fails. ` +
        'Find them with tx.find, and delete each with tx.delete',
      'TidelineWarning',
    );
  }

  /** Refuses further transactions. Returns a promise of the end of those that run, or null if none does. It waits `timeoutMs` at most. */
  close(): Promise<unknown> | null {
    const { router, timeoutMs } = this.parts;
    this.isClosed = true;
    if (this.running.size === 0) return null;
    return router.within(timeoutMs, Promise.allSettled(this.running), 'unknown').catch(() => undefined);
  }

  async read(topic: string, key: Buffer): Promise<ViewEntry | null> {
    const { client, router } = this.parts;
    try {
      if (router.topicIfKnown(topic) === undefined) await this.lookUp(topic);
      return await client.get(topic, key, LATEST);
    } catch (thrown) {
      throw rejected(thrown);
    }
  }

  async find(topic: string, request: FindRequest): Promise<PlacedPage> {
    const { reader, router } = this.parts;
    try {
      await this.parts.needLevel(LEVEL_OF.rangeConditions, 'queries in transactions');
      if (router.topicIfKnown(topic) === undefined) await this.lookUp(topic);
      return await inFindSpan(topic, () => reader.findPart(topic, request, LATEST));
    } catch (thrown) {
      throw rejected(thrown);
    }
  }

  async isDeclared(topic: string): Promise<boolean> {
    return (await this.parts.router.ask(gatewayServiceV1.declaration, { topic }, null)) !== 'null';
  }

  uniqueOf(topic: string): Promise<FieldLists> {
    return this.parts.reader.uniqueOf(topic).catch(rethrowRejected);
  }

  checkOperators(query: unknown): void {
    this.parts.checkOperators(query);
  }

  async referencesAbove(topic: string): ReturnType<CascadeReader['referencesAbove']> {
    try {
      return await this.parts.router.ask(gatewayServiceV1.referencesAbove, { topic }, null);
    } catch (error) {
      if (isTidelineError(error, 'unsupported-version')) return null;
      throw rejected(error);
    }
  }

  /** A node of 0.5.0 tells only that a topic has constraints, and that another is declared. */
  async checkUnrelated(topic: string, deletedIn: readonly string[]): Promise<void> {
    const declarationOf = (name: string): Promise<string> =>
      this.parts.router.ask(gatewayServiceV1.declaration, { topic: name }, null).catch((error: unknown) => {
        // A node before 0.5.0 has neither this call nor constraints.
        if (isTidelineError(error, 'unsupported-version')) return 'null';
        throw rejected(error);
      });
    const own = JSON.parse(await declarationOf(topic)) as { readonly recordsMax?: number } | null;
    if (own?.recordsMax === undefined) return;
    if ((await Promise.all(deletedIn.map(declarationOf))).every((each) => each === 'null')) return;
    const message = `a node before 0.6.0 cannot tell which rows of topic ${topic} the transaction's deletions take along: read before you delete, or upgrade the nodes`;
    throw new TidelineError('unsupported-version', message);
  }

  namingRows(request: NamingRowsRequest): Promise<NamingRowsAnswer> {
    return this.parts.router.ask(gatewayServiceV1.namingRows, request, null).catch(rethrowRejected);
  }

  readValues(request: ReadValuesRequest): Promise<ReadValuesAnswer> {
    return this.parts.router.ask(gatewayServiceV1.readValues, request, null).catch(rethrowRejected);
  }

  /** Only a topic's own view can decide a condition. @throws (rejects) TidelineError `unknown-topic` · `bad-request` */
  private async lookUp(name: string): Promise<void> {
    const { router } = this.parts;
    try {
      await router.topic(name);
    } catch (error) {
      if (!isTidelineError(error, 'unknown-topic')) throw error;
      const computed = await router.ask(gatewayServiceV1.projections, () => undefined, null);
      const source = computed.find(({ view }) => view === name)?.topic;
      if (source === undefined) throw error;
      throw new TidelineError(
        'bad-request',
        `a transaction reads only topics, and view ${name} is computed from topic ${source}`,
      );
    }
  }

  private async untilDecided<Result>(call: Call<Result>): Promise<Result | null> {
    const { timeoutMs, consumed } = call;
    const { router, clock, rng } = this.parts;
    await this.parts.needLevel(LEVEL_OF.transactions, 'transactions across partitions');
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const wanted = new Set<string>();
    const bypassedBefore = new Set<string>();
    let turn: Turn | null = null;
    try {
      for (let runs = 1, bypassingRuns = 0; ; runs++) {
        const startMs = clock.monotonicMs();
        const run = new TransactionRun(this, consumed, bypassedBefore);
        const ending = await this.runOnce(call, run, turn);
        if ('result' in ending) return ending.result;
        const { contested, isChanged } = ending;
        for (const name of run.bypassed) bypassedBefore.add(name);
        const bypassed = contested.find(([name]) => run.bypassed.has(name));
        if (bypassed !== undefined && ++bypassingRuns === BYPASSING_RUNS_MAX) throw keepsBypassing(bypassed[1], runs);
        const leftMs = (): number => deadlineMs - clock.monotonicMs();
        const runMs = clock.monotonicMs() - startMs;
        const pauseMs = Math.min(randomBelow(rng, Math.min(runMs, PAUSE_MS_MAX) + 1), leftMs());
        if (contested.some(([name]) => !turn?.has(name))) {
          for (const [name] of contested) wanted.add(name);
          turn?.end();
          turn = this.turns.take(wanted, Math.min(Math.max(TURN_MS, TURN_RUNS * runMs), this.parts.timeoutMs / 2));
        }
        if (isChanged) await router.sleep(Math.max(0, pauseMs));
        if (
          leftMs() > 0 &&
          (await router.within(leftMs(), turn!.begun, 'rejected').then(
            () => true,
            () => false,
          ))
        )
          continue;
        const [[, read]] = contested;
        const what = `${describeRead(read)}${contested.length > 1 ? ', or others that the transaction reads,' : ''}`;
        throw new TidelineError('timeout', `other writers have kept changing ${what} for ${timeoutMs} ms (timeoutMs)`, {
          outcome: 'rejected',
          details: { ...detailsOf(read), runs, limit: timeoutMs },
        });
      }
    } finally {
      turn?.end();
    }
  }

  private async runOnce<Result>(call: Call<Result>, run: TransactionRun, turn: Turn | null): Promise<Ending<Result>> {
    const { work, timeoutMs, consumed } = call;
    let result: Result;
    try {
      result = await new Level(this.nesting, run, timeoutMs || this.parts.timeoutMs).call(work);
    } catch (thrown) {
      run.end();
      return await this.afterThrow(run, thrown, consumed);
    }
    if (!run.end())
      throw new TidelineError(
        'bad-request',
        "the transaction's function has returned before a tx.get or tx.find has resolved: await each",
      );
    const changed = [...run.reads].filter(([name]) => run.written.has(name) && !turn?.has(name));
    // A query has turns only after a conflict, since most writes to its topic leave its matches as they are.
    const queried = queriesOf(run).filter(
      ([name, { topic }]) => !turn?.has(name) && run.writes.some((write) => write.topic === topic),
    );
    const awaited = [...changed, ...queried].filter(([name]) => this.turns.isTaken(name));
    if (awaited.length > 0) return { contested: awaited, isChanged: false };
    if (run.reads.size + run.ranges.size === 0 && run.writes.length === 0 && consumed === null) return { result };
    // Another run that has read these entries would be sent in vain.
    const sending = this.turns.take(
      changed.map(([name]) => name),
      this.parts.timeoutMs / 2,
    );
    let outcome;
    try {
      const hasCommands = run.writes.some(({ record }) => record.op !== undefined);
      const allOrNothing = hasCommands && (await this.hasAllOrNothing());
      outcome = await this.send(run, this.traced(call, run.writes), consumed, allOrNothing);
    } catch (thrown) {
      const error = toTidelineError(thrown);
      const writesNothing = run.writes.length === 0 && consumed === null;
      if (error.code !== 'condition-failed' || 'command' in error.details)
        throw writesNothing ? rejected(error) : error;
      const blamed = blamedBy(error, run);
      // An unanswered copy of the request may still arrive. An entry never gets an old offset back, but it may be missing again.
      // The failure of a range is stored as the answer to all copies.
      const mayStillCommit =
        error.outcome === 'unknown' && blamed.some(([, read]) => 'key' in read && read.condition.kind === 'absent');
      if (mayStillCommit && !writesNothing && consumed === null) throw error;
      return { contested: run.writes.length === 0 ? readsOf(run) : blamed, isChanged: true };
    } finally {
      sending.end();
    }
    if (outcome.isSkipped) return { result: null };
    for (const write of outcome.writes) this.parts.writer.seen.note(write, write.offset);
    run.committed(outcome.writes.map((write) => write.result));
    return { result };
  }

  /**
   * A cluster with earlier nodes keeps their rule, so that an application goes on during an upgrade. The client chooses, because a request
   * that is repeated while the level rises must take the same way to be recognised.
   */
  private async hasAllOrNothing(): Promise<boolean> {
    try {
      await this.parts.needLevel(LEVEL_OF.allOrNothing, 'transactions that a failing command rejects');
      return true;
    } catch (error) {
      if (isTidelineError(error, 'unsupported-version')) return false;
      throw rejected(error);
    }
  }

  private traced(call: Call<unknown>, writes: TransactionRun['writes']): TransactionRun['writes'] {
    if (writes.length === 0) return writes;
    const [{ topic }] = writes;
    call.span ??= sendSpan(writes.every((write) => write.topic === topic) ? topic : null, writes.length);
    if (call.span === null) return writes;
    const records = this.parts.writer.traced(
      writes.map(({ record }) => record),
      call.span,
    );
    return writes.map((write, i) => ({ topic: write.topic, record: records[i] }));
  }

  /** The function's error counts only if it has seen a state that existed, and one without the consumed record's own effects. */
  private async afterThrow(run: TransactionRun, thrown: unknown, consumed: Consumed | null): Promise<Ending<never>> {
    if (run.readErrors.has(thrown)) throw new OwnError(thrown);
    try {
      if (run.reads.size > 1 || run.ranges.size > 0) await this.send(run, [], null);
      const position = consumed && (await this.parts.router.ask(gatewayServiceV1.committedOffset, consumed, null));
      if (position !== null && position > consumed!.offset) return { result: null };
    } catch (error) {
      if (isTidelineError(error, 'condition-failed')) return { contested: readsOf(run), isChanged: true };
      throw rejected(error);
    }
    throw new OwnError(thrown);
  }

  /** The router repeats the request while its outcome is unknown, and the idempotency key makes it take effect once. */
  private send(
    { reads, ranges }: TransactionRun,
    writes: TransactionRun['writes'],
    consumed: Consumed | null,
    allOrNothing = false,
  ) {
    const { router, writer, timeoutMs } = this.parts;
    const conditions = [...reads.values()];
    const idempotencyKey = writes.length === 0 && consumed === null ? null : randomUUID();
    const retryForMs = idempotencyKey === null ? null : Math.min(Math.ceil(timeoutMs), TIMEOUT_MS_MAX);
    const first =
      conditions.at(0) ?? (writes.length === 0 ? null : { topic: writes[0].topic, key: writes[0].record.key });
    const near = first?.key ? writer.targetIfKnown(first.topic, first.key) : null;
    const queries = ranges.size > 0 && { ranges: [...ranges.values()] };
    const request = { conditions, writes, consumed, idempotencyKey, retryForMs, allOrNothing, ...queries };
    const bytes = writes.reduce((sum, { record }) => sum + recordBytes(record), 0);
    const options = { attemptTimeoutMs: attemptMsFor(bytes, timeoutMs), hasKey: idempotencyKey !== null };
    const ask = (sent: typeof request & { readonly joinsRound?: true }) =>
      router.ask(gatewayServiceV1.transact, (leftMs) => ({ request: sent, timeoutMs: leftMs }), near, options);
    if (writes.length === 0 || this.parts.level() < LEVEL_OF.joinedRounds) return ask(request);
    return this.company.send(this.placesOf(conditions, writes), (joinsRound) =>
      joinsRound
        ? ask({ ...request, joinsRound }).catch((error: unknown) => {
            // A separate gateway may be older than the cluster. The request may change its way only while no attempt is in doubt.
            if (isTidelineError(error, 'unsupported-version') && error.outcome === 'rejected') return ask(request);
            throw error;
          })
        : ask(request),
    );
  }

  private placesOf(reads: readonly Read[], writes: TransactionRun['writes']): Places {
    const places = new Map<string, Set<number>>();
    for (const { topic, key } of [...reads, ...writes.map(({ topic, record }) => ({ topic, key: record.key }))]) {
      const target = key && this.parts.writer.targetIfKnown(topic, key);
      if (target) places.set(topic, (places.get(topic) ?? new Set<number>()).add(target.partition));
    }
    return places;
  }
}
