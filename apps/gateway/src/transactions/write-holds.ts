import { randomBytes } from 'node:crypto';
import type { LogPorts, Target } from '#command-log';
import { TidelineError } from '#kernel';
import { partitionsOf } from '#view-reads';
import type { GatewayTime } from '../service/gateway-options.js';
import type { TopicDirectory } from '../service/topic-directory.js';

/** A hold is given up if the transactions under way take longer. */
const TRANSACTIONS_MS_MAX = 1_000;
/** The longest time for which appends are delayed. A hold usually ends after a few round trips, when its readers have released it. */
const HELD_MS_MAX = 500;
/** After a hold, the writers are left alone for three times its duration. The upper bound lets every reader have a hold each second. */
const restMsAfter = (holdMs: number): number => Math.min(Math.max(100, 3 * holdMs), 200);
const WAITING_MAX = 10_000;

export interface WriteHoldsParts extends Pick<LogPorts, 'holds'> {
  readonly topics: Pick<TopicDirectory, 'known'>;
  readonly time: GatewayTime;
  readonly noteHeld: (topics: Iterable<string>, heldMs: number) => void;
}

interface Reader {
  readonly topics: readonly string[];
  readonly granted: Promise<void>;
  readonly grant: () => void;
}

interface Hold {
  readonly topics: ReadonlySet<string>;
  /** The readers that have not released the hold, by their ids. */
  readonly readers: Map<string, Reader>;
  readonly ended: Promise<void>;
  readonly end: () => void;
}

/**
 * Gives the live queries of 0.6.0's clients a moment without writes, when writers keep overtaking their reads. Such a hold lasts until the
 * client releases it, so later clients use pins instead (pin-holds.ts). The query still proves its result by itself, so a hold that fails costs only time.
 *
 *     rest ──► new transactions wait, and those under way end ──► the leaders delay appends ──► the queries read ──► rest
 *
 * Transactions go first, because one that has reached only some of the held partitions would keep their readers waiting. The coordinator
 * has one hold at a time for all who wait, so two holds never wait for each other, and more readers cost the writers no more time.
 */
export class WriteHolds {
  private waiting = new Map<string, Reader>();
  private current: Hold | null = null;
  /** Set from the start of a hold to the end of the rest after it. */
  private isBusy = false;
  private cancelRest = (): void => undefined;
  /** The transactions under way, with their topics. */
  private readonly transactions = new Map<Promise<unknown>, readonly string[]>();

  constructor(private readonly parts: WriteHoldsParts) {}

  /** Runs a transaction now, or when the hold on one of its topics has ended. */
  pass<Outcome>(topics: readonly string[], run: () => Promise<Outcome>): Promise<Outcome> {
    const { current, transactions } = this;
    if (current !== null && topics.some((topic) => current.topics.has(topic)))
      return current.ended.then(() => this.pass(topics, run));
    const outcome = run();
    const forget = (): boolean => transactions.delete(outcome);
    transactions.set(outcome, topics);
    outcome.then(forget, forget);
    return outcome;
  }

  /** Resolves when the writes are held, or that has failed. A repeated call shares the first one's hold. @throws TidelineError `overloaded` */
  hold(id: string, topics: readonly string[]): Promise<void> {
    const earlier = this.current?.readers.get(id) ?? this.waiting.get(id);
    if (earlier !== undefined) return earlier.granted;
    if (this.waiting.size >= WAITING_MAX)
      throw new TidelineError('overloaded', `at most ${WAITING_MAX} clients wait for a hold on writes`);
    let grant = (): void => undefined;
    const granted = new Promise<void>((resolve) => (grant = resolve));
    this.waiting.set(id, { topics, granted, grant });
    this.beginIfDue();
    return granted;
  }

  release(id: string): void {
    const { current } = this;
    if (current?.readers.delete(id) && current.readers.size === 0) current.end();
  }

  close(): void {
    for (const { grant } of this.waiting.values()) grant();
    this.waiting.clear();
    this.current?.end();
    this.cancelRest();
  }

  private beginIfDue(): void {
    if (this.isBusy || this.waiting.size === 0) return;
    const { clock, scheduler } = this.parts.time;
    const [readers, beganMs] = [this.waiting, clock.monotonicMs()];
    const all = [...readers.values()];
    const grantAll = (): void => all.forEach(({ grant }) => grant());
    let resolve = (): void => undefined;
    const end = (): void => {
      if (this.current !== hold) return;
      this.current = null;
      cancelEnd();
      grantAll();
      resolve();
      this.parts.noteHeld(hold.topics, clock.monotonicMs() - beganMs);
      this.cancelRest = scheduler.after(restMsAfter(clock.monotonicMs() - beganMs), () => {
        this.isBusy = false;
        this.beginIfDue();
      });
    };
    const ended = new Promise<void>((resolveEnded) => (resolve = resolveEnded));
    const hold: Hold = { topics: new Set(all.flatMap(({ topics }) => topics)), readers, ended, end };
    let cancelEnd = scheduler.after(TRANSACTIONS_MS_MAX, end);
    [this.current, this.waiting, this.isBusy] = [hold, new Map(), true];
    const underWay = [...this.transactions].filter(([, topics]) => topics.some((topic) => hold.topics.has(topic)));
    void Promise.allSettled(underWay.map(([outcome]) => outcome)).then(async () => {
      if (this.current !== hold) return;
      cancelEnd();
      cancelEnd = scheduler.after(HELD_MS_MAX, end);
      await this.delayAppends(hold);
      grantAll();
    });
  }

  private async delayAppends(hold: Hold): Promise<void> {
    const { holds, topics } = this.parts;
    if (holds === undefined) return;
    const targets = [...hold.topics].flatMap((name): Target[] => {
      const topic = topics.known(name);
      return topic === null ? [] : partitionsOf(topic).map((partition) => ({ topic: name, partition }));
    });
    // No record has this key, so no append ends the hold.
    const key = randomBytes(16);
    const holdPartition = (target: Target): Promise<void> => {
      const held = holds.hold(target, key);
      void Promise.allSettled([held, hold.ended])
        .then(() => holds.release(target, key))
        .catch(() => undefined);
      return held;
    };
    await Promise.allSettled(targets.map(holdPartition));
  }
}
