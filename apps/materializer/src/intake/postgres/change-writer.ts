import {
  TidelineError,
  logTimeNow,
  type ChangeSink,
  type ChangeStream,
  type Clock,
  type Scheduler,
  type SourceChange,
} from '#kernel';
import { TRUNCATION, appendRound, type FedTopic, type GatheredChange } from './change-round.js';
import type { Commit, Progress } from './intake-state.js';
import type { SealingRun, Seals } from './seals.js';

/** Changes are gathered for this long, unless a reader waits or they fill a round. */
const GATHER_MS = 20;
/** The stream is paused while this much is gathered. */
export const ROUND_BYTES = 512 * 1024;
/** The bytes that a gathered change counts beside its text. */
const CHANGE_BYTES = 48;
/** Beyond this the oldest waiter is refused. Its readers have mostly given up, and the others ask again. */
const WAITERS_MAX = 256;
/** While the stream has a backlog, this many full rounds come before each step of a copy. The source ends a copy that stands still. */
const ROUNDS_BEFORE_STEP = 4;

const bytesOf = ({ key, value }: SourceChange): number =>
  CHANGE_BYTES + (key?.length ?? 0) + (typeof value === 'string' || (value && 'length' in value) ? value.length : 0);

/** A topic as the writer numbers its changes. */
export interface StreamedTopic extends FedTopic {
  /** The topic takes the transactions from this position on. */
  readonly from: number;
  /** The least timestamp of its next record. */
  readonly timeMin: number;
}

/** The run that a writer belongs to. */
export interface WriterRun extends Pick<SealingRun, 'checkCatalog'> {
  readonly seals: Seals;
  topicNamed(name: string): StreamedTopic | undefined;
  /** The source has given other transactions than before, so it was restored to an earlier state. */
  diverged(): void;
  startOver(reason: string): void;
  inspect(): Promise<void>;
  fail(error: unknown): void;
}

interface Waiter {
  readonly position: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** Appends of a copy, which wait for a moment between two rounds. */
interface Step extends Pick<Waiter, 'resolve' | 'reject'> {
  readonly work: (timestamp: number) => Promise<void>;
  roundsBefore: number;
}

/**
 * Gathers the changes of a stream into rounds, and appends one round at a time. The steps of a table's copy come between the rounds.
 *
 * A record's timestamp is its transaction's commit time. Timestamps never go back, and never pass this node's clock, so streams can go by
 * them.
 *
 * The transactions before the stored position are only compared with the stored last one. That reveals a restore which has kept the server's
 * id and timeline. A restore to within the second after that transaction shows only while the server's log is shorter than before.
 */
export class ChangeWriter implements ChangeSink {
  /** All transactions before this position are appended. */
  appended: Pick<Progress, 'position' | 'last'>;
  private received: Pick<Progress, 'position' | 'last'>;
  /** The stored last transaction, until the stream has given it again. */
  private expected: Commit | null;
  private open: Commit | null = null;
  private readonly counts = new Map<StreamedTopic, number>();
  private timestamp = 0;
  private gathered: GatheredChange[] = [];
  private gatheredBytes = 0;
  /** The number of gathered changes whose transactions have ended. */
  private complete = 0;
  /** The round or step that is under way, with the least timestamp of its records. */
  private round: { readonly timestamp: number } | null = null;
  private step: Step | null = null;
  private wake: { readonly isNow: boolean; readonly cancel: () => void } | null = null;
  private waiters: Waiter[] = [];
  /** Whether the last round has appended a part of a transaction. */
  private isDivided = false;
  /** Set while rounds are to pause between two transactions. */
  private pausing: Pick<Waiter, 'resolve' | 'reject'> | null = null;
  private error: Error | null = null;
  private readonly stream: ChangeStream;

  constructor(
    private readonly run: WriterRun,
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
    { position, last, keptFrom }: Pick<Progress, 'position' | 'last'> & { readonly keptFrom: number },
    streamTo: (sink: ChangeSink) => ChangeStream,
  ) {
    this.appended = this.received = { position, last };
    this.expected = last !== null && last.position >= keptFrom ? last : null;
    this.stream = streamTo(this);
  }

  /** The stream has given all transactions before this position. */
  get receivedPosition(): number {
    return this.received.position;
  }

  /** All records with a lower timestamp are appended. */
  get appendedBefore(): number {
    return this.round?.timestamp ?? this.gathered[0]?.timestamp ?? this.timestamp;
  }

  begin(position: number, time: number): void {
    const { expected } = this;
    this.open = { position, time };
    this.counts.clear();
    if (expected?.position === position && expected.time === time) this.expected = null;
    else if (position >= (expected?.position ?? 0) && (expected !== null || position < this.received.position))
      this.run.diverged();
    this.passTime(Math.min(time, logTimeNow(this.time.clock)));
  }

  change(change: SourceChange, name = change.topic): void {
    const topic = this.topicOf(name);
    if (topic === null) return;
    const count = (this.counts.get(topic) ?? 0) + 1;
    this.counts.set(topic, count);
    const timestamp = Math.max(this.timestamp, topic.timeMin);
    this.gathered.push({ topic, change, position: this.open!.position, count, timestamp });
    this.gatheredBytes += bytesOf(change);
    if (this.gatheredBytes < ROUND_BYTES) return;
    this.stream.pause();
    this.schedule();
  }

  truncate(topic: string): void {
    this.change(TRUNCATION, topic);
  }

  inspect(): Promise<void> {
    return this.run.inspect();
  }

  lose(reason: string): void {
    this.run.startOver(reason);
  }

  miss(topic: string, reason: string): void {
    this.topicOf(topic)?.miss(reason);
  }

  reach(position: number): void {
    const { open, received, expected } = this;
    this.open = null;
    if (expected !== null && position > expected.position) return this.run.diverged();
    if (position <= received.position || this.error !== null) return;
    this.received = { position, last: open ?? received.last };
    this.complete = this.gathered.length;
    this.schedule();
  }

  confirm(position: number): void {
    // A source that is told the position would no longer give the transaction that is yet to be compared.
    this.stream.confirm(this.expected === null ? position : 0);
  }

  /** Gives no later record a timestamp below this one. */
  passTime(time: number): void {
    this.timestamp = Math.max(this.timestamp, time);
  }

  /** Resolves when all transactions before the position are appended. */
  until(position: number): Promise<void> {
    if (this.error !== null) return Promise.reject(this.error);
    if (position <= this.appended.position) return Promise.resolve();
    return new Promise((resolve, reject) => {
      if (this.waiters.push({ position, resolve, reject }) > WAITERS_MAX)
        this.waiters.shift()!.reject(new TidelineError('not-ready', 'the intake is behind its source'));
      this.schedule();
    });
  }

  /**
   * Runs the work while no round is under way, with the timestamp for its records, and then seals what can be sealed. An error of the work
   * ends the run. Only one call may be under way.
   */
  betweenRounds(work: Step['work']): Promise<void> {
    if (this.error !== null) return Promise.reject(this.error);
    return new Promise((resolve, reject) => {
      this.step = { work, resolve, reject, roundsBefore: ROUNDS_BEFORE_STEP };
      this.schedule();
    });
  }

  /** Resolves once the rounds have stopped between two transactions. They go on at `resume`. */
  pause(): Promise<void> {
    if (this.error !== null) return Promise.reject(this.error);
    return new Promise((resolve, reject) => {
      this.pausing = { resolve, reject };
      this.schedule();
    });
  }

  resume(): void {
    this.pausing = null;
    this.schedule();
  }

  close(error: Error): void {
    this.error = error;
    this.pausing?.reject(error);
    this.step?.reject(error);
    this.wake?.cancel();
    for (const { reject } of this.waiters.splice(0)) reject(error);
  }

  private topicOf(name: string): StreamedTopic | null {
    const topic = this.run.topicNamed(name);
    const { position } = this.open!;
    const isNew = this.error === null && position >= this.received.position;
    return isNew && topic?.isFed && position >= topic.from ? topic : null;
  }

  private get isPaused(): boolean {
    return this.pausing !== null && this.round === null && !this.isDivided;
  }

  private schedule({ isAfterStep = false } = {}): void {
    const { received, waiters, wake, step, isPaused } = this;
    if (isPaused) this.pausing!.resolve();
    if (this.round !== null || this.error !== null || wake?.isNow) return;
    const isFull = this.gatheredBytes >= ROUND_BYTES;
    if (step !== null && (isPaused || !isFull || step.roundsBefore-- === 0)) return this.beginStep(step);
    if (isPaused || (!isFull && received === this.appended)) return;
    // The next step would come before the changes have been gathered, and so would each one after it.
    const isNow = isFull || isAfterStep || waiters.some(({ position }) => position <= received.position);
    const begin = (): void => {
      this.wake = null;
      if (this.isPaused) this.schedule();
      else if (this.error === null) this.beginRound();
    };
    if (isNow) {
      wake?.cancel();
      this.wake = { isNow, cancel: () => undefined };
      // The rest of the stream's present chunk joins the round.
      queueMicrotask(begin);
    } else this.wake ??= { isNow, cancel: this.time.scheduler.after(GATHER_MS, begin) };
  }

  private beginStep({ work, resolve }: Step): void {
    const timestamp = this.appendedBefore;
    this.wake?.cancel();
    this.wake = null;
    this.round = { timestamp };
    const finish = async (): Promise<void> => {
      if (!this.isDivided) await this.run.seals.seal(this.appended.position);
      this.step = null;
      this.round = null;
      this.schedule({ isAfterStep: true });
      resolve();
    };
    work(timestamp)
      .then(finish)
      .catch((error: unknown) => this.run.fail(error));
  }

  private beginRound(): void {
    const { received, appendedBefore: timestamp } = this;
    const { seals } = this.run;
    // A transaction is divided only if it fills a round by itself. Otherwise no round of a backlog would end where it can be sealed.
    const divides = this.gatheredBytes >= ROUND_BYTES && this.complete === 0;
    const changes = this.gathered.splice(0, divides ? Infinity : this.complete);
    this.isDivided = divides;
    this.complete = 0;
    this.gatheredBytes = this.gathered.reduce((sum, { change }) => sum + bytesOf(change), 0);
    this.stream.resume();
    const finish = async (): Promise<void> => {
      this.appended = received;
      const { waiters } = this;
      this.waiters = waiters.filter(({ position }) => position > received.position);
      for (const { position, resolve } of waiters) if (position <= received.position) resolve();
      if (!divides) await seals.seal(received.position);
      this.round = null;
      this.schedule();
    };
    const openPosition = this.open?.position ?? null;
    // The check comes first, so that a source which goes away leaves the partitions sealed.
    const checked = divides || changes.length === 0 ? Promise.resolve() : this.run.checkCatalog(received.position);
    const appended = checked.then(() => appendRound(changes, openPosition, seals));
    this.round = { timestamp };
    appended.then(finish).catch((error: unknown) => this.run.fail(error));
  }
}
