import type { AsyncResource } from 'node:async_hooks';
import { createHash } from 'node:crypto';
import {
  COMMANDS_MAX,
  LEVEL_OF,
  TidelineError,
  emptyKey,
  hiddenKey,
  isTidelineError,
  randomBelow,
  toTidelineError,
  IDEMPOTENCY_KEY_MS,
} from '#kernel';
import type { Clock, ErrorCode, Rng } from '#kernel';
import type { TopicDescriptionMessage } from '#wire';
import { wrongKind } from '../argument-checks.js';
import { callerContext } from '../caller-context.js';
import { OwnError } from '../caller-errors.js';
import type { RecordToAppend } from '../client-requests.js';
import { refuseInLive } from '../live/current-run.js';
import { bytesOfRecord, recordInput } from '../record-inputs.js';
import type { RecordWriter } from '../record-writer.js';
import type { GatewayRouter } from '../routing/gateway-router.js';
import type { TidelineClient } from '../tideline-client.js';
import { sendSpan } from '../tracing.js';
import type { ViewEntry } from '../values.js';

/*
 * Calls that read a key's state and then write to that key. They are queued by key, and each *round* serves all that wait:
 *
 *     read the key's entry, its state, the calls' receipts ──► run the calls in order ──► one transaction, if the entry is unchanged
 *                  ▲                                                                                │ conflict
 *                  └──────────────────────────────── a random pause ◄───────────────────────────────┘
 *
 * Every call is answered after the commit, also a refusal, because it may rest on the writes of the calls before it. A call with an
 * idempotency key leaves a *receipt*: a hidden entry that the same transaction writes, on condition that it is absent.
 */
const ROUND_CALLS_MAX = 500;
const ROUND_BYTES_MAX = 1024 * 1024;
/** Calls that may wait for one key. A further one is refused with `overloaded`. */
export const WAITING_CALLS_MAX = 100_000;
/** Refusals of a transaction that one of its calls may have caused alone. */
const FAULTS_OF_ONE: ReadonlySet<ErrorCode> = new Set([
  'invalid-value',
  'record-too-large',
  'request-too-large',
  'not-unique',
  'missing-parent',
]);
export const LATEST = { consistency: 'linearizable' } as const;

export interface RoundOptions {
  /**
   * A call that repeats the key of one that has written to the same entry within five minutes does nothing, and is `repeated`. That holds
   * after an unknown outcome and across processes. Arguments are not compared, and a call that wrote nothing is not remembered. Time in
   * which the partition could not take writes does not count.
   */
  readonly idempotencyKey?: string;
}

export interface RoundResult {
  /** The offset of the call's last put, deletion or event; null if it wrote nothing. */
  readonly offset: number | null;
  readonly repeated: boolean;
}

/** The effect of one call. `records` are written before `after`, and the last of them gives the call's offset. */
export interface Turn<State> {
  readonly records: readonly RecordToAppend[];
  readonly after?: readonly RecordToAppend[];
  readonly state: State;
  /** Set if only the log knows the next state, so that no further call can join the round. */
  readonly endsRound?: boolean;
}

/** The state that the calls of one queue work on. */
export interface Subject<State> {
  /** The declaration whose calls share a queue for each key. */
  readonly owner: object;
  readonly topic: string;
  readonly key: string;
  /** Returns the state, which must be at least as new as the key's entry. @throws TidelineError if the topic does not allow the call */
  read(client: RoundParts['client'], topic: TopicDescriptionMessage, entry: ViewEntry | null): State | Promise<State>;
}

export interface RoundParts {
  readonly client: Pick<TidelineClient, 'get'>;
  readonly writer: Pick<RecordWriter, 'transaction' | 'traced'>;
  readonly router: Pick<GatewayRouter, 'topic' | 'sleep'>;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly timeoutMs: number;
  /** Resolves once the cluster has the level. */
  needLevel(level: number, what: string): Promise<void>;
  /** Called in the context of each call that is about to write. @throws TidelineError if the call must not */
  beforeWrite(topic: string, key: string): void;
}

interface Call<State> {
  run(state: State, nowMs: number): Turn<State>;
  readonly context: AsyncResource;
  readonly receipt: Buffer | null;
  readonly deadlineMs: number;
  /** Set after a round was refused for the record of one call that cannot be told from the others. */
  isAlone: boolean;
  resolve(result: RoundResult & { readonly state: State }): void;
  reject(error: unknown): void;
}

/** A call that has run, and waits for the commit. `last` is the index of its last record among the commands, or -1. */
type Answer<State> = { readonly call: Call<State> } & (
  | { readonly state: State; readonly last: number; readonly repeated: boolean }
  | { readonly thrown: unknown }
);

interface Run<State> {
  readonly answers: readonly Answer<State>[];
  readonly commands: readonly RecordToAppend[];
  /** The keys of the new receipts. */
  readonly receipts: readonly Buffer[];
}

const receiptRecord = (key: Buffer): RecordToAppend & { readonly key: Buffer } => ({
  key,
  value: '',
  ttlMs: IDEMPOTENCY_KEY_MS,
});

/** Returns the error for a call that has certainly written nothing. */
export const rejected = (thrown: unknown): TidelineError => {
  const { code, message, details, cause } = toTidelineError(thrown);
  return new TidelineError(code, message, { outcome: 'rejected', details, cause });
};

/** The calls that wait for one key. */
class KeyQueue<State> {
  waiting: Call<State>[] = [];

  constructor(
    private readonly parts: RoundParts,
    private readonly subject: Subject<State>,
  ) {}

  async round(): Promise<void> {
    const { client, writer, router, clock, rng } = this.parts;
    const { topic, key } = this.subject;
    const startMs = clock.monotonicMs();
    // A round that writes nothing holds at the moment of its reads, so it can answer only the calls that were made before them.
    const earlier = this.waiting.length;
    let entry: ViewEntry | null;
    let run: Run<State>;
    try {
      const description = await router.topic(topic);
      entry = description.view.kind === 'none' ? null : await client.get(topic, key, LATEST);
      const state = await this.subject.read(client, description, entry);
      const calls = this.waiting.slice(0, this.waiting[0].isAlone ? 1 : ROUND_CALLS_MAX);
      // Receipts are read last: a call whose effect is in the state then finds its receipt, and is not refused.
      const receipts = await Promise.all(calls.map(({ receipt }) => receipt && client.get(topic, receipt, LATEST)));
      run = this.run(calls, state, receipts);
    } catch (thrown) {
      for (const call of this.waiting.splice(0, earlier)) call.reject(rejected(thrown));
      return;
    }
    const { answers, commands, receipts } = run;
    if (commands.length === 0) return this.answer(answers.slice(0, earlier), 0);
    const unchanged = entry === null ? { key, ifAbsent: true } : { key, ifOffset: entry.offset };
    try {
      // Receipts come first, so that the log ends with a record that readers get, and their lag reaches 0.
      const { firstOffset } = await writer.transaction(
        topic,
        {
          conditions: [unchanged, ...receipts.map((receipt) => ({ key: receipt, ifAbsent: true }))],
          commands: [...receipts.map(receiptRecord), ...commands],
        },
        null,
      );
      this.answer(answers, firstOffset + receipts.length);
    } catch (thrown) {
      const error = toTidelineError(thrown);
      if (error.outcome === 'rejected' && isTidelineError(error, 'condition-failed')) {
        await router.sleep(randomBelow(rng, clock.monotonicMs() - startMs + 1));
        this.giveUpLateCalls();
      } else if (error.outcome === 'rejected' && FAULTS_OF_ONE.has(error.code) && answers.length > 1) {
        for (const { call } of answers) call.isAlone = true;
      } else {
        this.waiting.splice(0, answers.length);
        for (const one of answers) one.call.reject('last' in one && one.last >= 0 ? error : rejected(error));
      }
    }
  }

  private run(calls: readonly Call<State>[], first: State, receipts: readonly (ViewEntry | null)[]): Run<State> {
    const nowMs = this.parts.clock.wallMs();
    const answers: Answer<State>[] = [];
    const commands: RecordToAppend[] = [];
    const written = new Map<string, Buffer>();
    let state = first;
    let bytes = 0;
    for (const [i, call] of calls.entries()) {
      const { receipt } = call;
      if (receipt !== null && (receipts[i] !== null || written.has(receipt.toString('latin1')))) {
        answers.push({ call, state, last: -1, repeated: true });
        continue;
      }
      try {
        const {
          records,
          after = [],
          state: next,
          endsRound,
        } = call.context.runInAsyncScope(call.run, null, state, nowMs);
        const proof = receipt === null || records.length === 0 ? [] : [receiptRecord(receipt)];
        const all = [...records, ...after, ...proof];
        const size = all.reduce((sum, record) => sum + bytesOfRecord(record), 0);
        const isFull = bytes + size > ROUND_BYTES_MAX || commands.length + written.size + all.length > COMMANDS_MAX;
        if (isFull && commands.length > 0) break;
        const last = records.length === 0 ? -1 : commands.length + records.length - 1;
        answers.push({ call, state: (state = next), last, repeated: false });
        commands.push(...records, ...after);
        bytes += size;
        for (const { key } of proof) written.set(key.toString('latin1'), key);
        if (endsRound) break;
      } catch (thrown) {
        answers.push({ call, thrown });
      }
    }
    return { answers, commands, receipts: [...written.values()] };
  }

  private answer(answers: readonly Answer<State>[], firstOffset: number): void {
    this.waiting.splice(0, answers.length);
    for (const one of answers) {
      if ('thrown' in one) one.call.reject(one.thrown);
      else {
        const { state, last, repeated } = one;
        one.call.resolve({ state, offset: last < 0 ? null : firstOffset + last, repeated });
      }
    }
  }

  private giveUpLateCalls(): void {
    const { clock, timeoutMs } = this.parts;
    const { topic, key } = this.subject;
    const nowMs = clock.monotonicMs();
    const message = `other writers have kept changing key ${JSON.stringify(key)} of topic ${topic} for ${timeoutMs} ms`;
    for (const call of this.waiting)
      if (call.deadlineMs <= nowMs) call.reject(new TidelineError('timeout', message, { outcome: 'rejected' }));
    this.waiting = this.waiting.filter(({ deadlineMs }) => deadlineMs > nowMs);
  }
}

/** The queues of one client. */
export class KeyRounds {
  private readonly queues = new WeakMap<object, Map<string, KeyQueue<never>>>();
  private readonly running = new Set<Promise<void>>();
  private isClosed = false;

  constructor(private readonly parts: RoundParts) {}

  /** Queues a call, and resolves with the state after it. `run` has the caller's async context. If it throws, the call rejects with that error. */
  call<State>(
    subject: Subject<State>,
    run: Call<State>['run'],
    options: RoundOptions,
  ): Promise<RoundResult & { readonly state: State }> {
    refuseInLive('write');
    const { topic, key } = subject;
    const span = sendSpan(topic);
    const runChecked = (state: State, nowMs: number): Turn<State> => {
      const turn = run(state, nowMs);
      if (turn.records.length > 0) this.parts.beforeWrite(topic, key);
      if (span === null) return turn;
      // A round has the records of many callers, so each call adds its own headers. The writer takes encoded records as they are.
      const traced = (records: readonly RecordToAppend[] = []) =>
        this.parts.writer.traced(records.map(recordInput), span) as readonly RecordToAppend[];
      return { ...turn, records: traced(turn.records), after: traced(turn.after) };
    };
    const queued = this.enqueue(subject, runChecked, options);
    return span?.until(queued) ?? queued;
  }

  private async enqueue<State>(
    subject: Subject<State>,
    run: Call<State>['run'],
    { idempotencyKey }: RoundOptions,
  ): Promise<RoundResult & { readonly state: State }> {
    const { clock, timeoutMs } = this.parts;
    if (typeof subject.key !== 'string') throw wrongKind('the key', subject.key, 'pass text, such as String(id)');
    if (subject.key === '') throw emptyKey();
    const receipt = idempotencyKey === undefined ? null : await this.receiptOf(subject, idempotencyKey);
    if (this.isClosed) throw new TidelineError('shutting-down', 'the client is closed');
    const { waiting } = this.queueOf(subject);
    if (waiting.length >= WAITING_CALLS_MAX)
      throw new TidelineError('overloaded', `${WAITING_CALLS_MAX} calls wait for key ${JSON.stringify(subject.key)}`);
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    return await new Promise((resolve, reject) => {
      waiting.push({ run, context: callerContext(), receipt, deadlineMs, isAlone: false, resolve, reject });
    });
  }

  /** Refuses further calls. Returns a promise of the end of those that wait, or null if none does. */
  close(): Promise<unknown> | null {
    this.isClosed = true;
    return this.running.size === 0 ? null : Promise.all(this.running);
  }

  private async receiptOf({ key }: Subject<unknown>, idempotencyKey: string): Promise<Buffer> {
    if (typeof idempotencyKey !== 'string' || idempotencyKey === '')
      throw new TidelineError('bad-request', 'idempotencyKey is a text that is not empty');
    await this.parts.needLevel(LEVEL_OF.hiddenKeys, 'idempotency keys of update and decide');
    return hiddenKey('receipts', Buffer.from(key), createHash('sha256').update(idempotencyKey).digest());
  }

  private queueOf<State>(subject: Subject<State>): KeyQueue<State> {
    const byKey = (this.queues.get(subject.owner) ?? new Map()) as Map<string, KeyQueue<State>>;
    this.queues.set(subject.owner, byKey as Map<string, never>);
    const known = byKey.get(subject.key);
    if (known !== undefined) return known;
    const queue = new KeyQueue(this.parts, subject);
    byKey.set(subject.key, queue);
    const work = Promise.resolve().then(async () => {
      while (queue.waiting.length > 0) await queue.round();
      byKey.delete(subject.key);
      this.running.delete(work);
    });
    this.running.add(work);
    return queue;
  }
}

/** Calls a user's function. Its error reaches the caller unchanged. @throws OwnError · TidelineError `bad-request` */
export const callSynchronous = <Result>(what: string, call: () => Result): Result => {
  let result: Result;
  try {
    result = call();
  } catch (thrown) {
    throw new OwnError(thrown);
  }
  if (!(result instanceof Promise)) return result;
  result.catch(() => undefined);
  throw new TidelineError('bad-request', `the function of ${what} is synchronous: await what it needs before the call`);
};
