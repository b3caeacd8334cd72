import { AsyncLocalStorage } from 'node:async_hooks';
import { TidelineError } from '#kernel';
import type { GatewayRouter } from '../routing/gateway-router.js';
import { calledAfterEnd, type TransactionRun, type Write } from './transaction-run.js';
import type { PendingCommand, TransactionFunction, TransactionScope } from './transaction-scope.js';

/*
 * A transaction that begins within the function of another joins that one's run. The result is as if each inner function had run to its
 * end where it was called:
 *
 *     inner functions run one after another, and a read of the outer one waits for them, so none works on a value that another replaces
 *     the outer function ends only with its inner ones, also those that it has not awaited
 *     an inner function that throws takes its writes back; its reads remain conditions, since the outer one may act on the error
 */

type Arguments<Method extends keyof TransactionScope> = Parameters<TransactionRun[Method]>;

const NOBODY: Promise<unknown> = Promise.resolve();

/** The transaction functions of one client that are running, by async context. */
export class Nesting {
  private readonly levels = new AsyncLocalStorage<Level | undefined>();

  constructor(private readonly router: Pick<GatewayRouter, 'within'>) {}

  /** The innermost function that the caller is part of and that has not ended. A timer or a socket may outlive the one that made it. */
  get current(): Level | null {
    let level = this.levels.getStore() ?? null;
    while (level !== null && !level.isOpen) level = level.outer;
    return level;
  }

  /** Calls a function as part of the level, or of none. */
  within<Result>(level: Level | null, call: () => Result): Result {
    return level === null && this.current === null ? call() : this.levels.run(level ?? undefined, call);
  }

  /** An inner function that awaits one which waits for it would otherwise never end. */
  async untilEnded(inner: Promise<unknown>, timeoutMs: number): Promise<void> {
    await this.router.within(timeoutMs, Promise.allSettled([inner]), 'rejected').catch(() => {
      const advice = 'if it waits for the outer one, give it { independent: true }';
      const message = `a transaction inside another has kept that one waiting for ${timeoutMs} ms (timeoutMs): ${advice}`;
      throw new TidelineError('timeout', message, { outcome: 'rejected', details: { limit: timeoutMs } });
    });
  }

  /** Before Node 24, every promise of the process is slower while a storage is in use. No function may be running. */
  rest(): void {
    this.levels.disable();
  }
}

/** One call of a transaction's function, and the `tx` that it gets. */
export class Level implements TransactionScope {
  /** Null once the function has ended, so that what outlives it does not keep the writes in memory. */
  private open: { readonly run: TransactionRun; readonly writes: Write[] } | null;
  private innersBegun = 0;
  private innersEnded = 0;
  /** Settles with the last of the inner functions. */
  private lastInner = NOBODY;

  constructor(
    private readonly nesting: Nesting,
    run: TransactionRun,
    private readonly timeoutMs: number,
    readonly outer: Level | null = null,
  ) {
    this.open = { run, writes: [] };
  }

  get isOpen(): boolean {
    return this.open !== null && (this.outer?.isOpen ?? true);
  }

  get run(): TransactionRun {
    return this.open!.run;
  }

  async call<Result>(work: TransactionFunction<Result>): Promise<Result> {
    const { run, writes } = this.open!;
    try {
      const result = await this.nesting.within(this, () => work(this));
      while (this.innersEnded < this.innersBegun) await this.lastInner;
      for (const write of writes) this.outer?.open?.writes.push(write);
      return result;
    } catch (thrown) {
      // Inner functions that nobody awaits would otherwise fail, as unhandled rejections.
      await this.lastInner.catch(() => undefined);
      if (this.outer?.isOpen) run.takeBack(writes);
      throw thrown;
    } finally {
      this.open = null;
    }
  }

  /** Runs an inner transaction's function. */
  join<Result>(work: TransactionFunction<Result>): Promise<Result> {
    const { nesting, run, timeoutMs, lastInner: earlier } = this;
    this.innersBegun++;
    const ended = earlier
      .then(() => new Level(nesting, run, timeoutMs, this).call(work))
      .finally(() => {
        if (++this.innersEnded === this.innersBegun) this.lastInner = NOBODY;
      });
    this.lastInner = earlier.then(() => nesting.untilEnded(ended, timeoutMs));
    this.lastInner.catch(() => undefined);
    // A promise of its own leaves it to the caller to handle a rejection.
    return ended.then((result) => result);
  }

  get(...args: Arguments<'get'>): Promise<never> {
    return this.read('get', (run) => run.get(...args));
  }

  find(...args: Arguments<'find'>): Promise<never> {
    return this.read('find', (run) => run.find(...args));
  }

  first(...args: Arguments<'first'>): Promise<never> {
    return this.read('first', (run) => run.first(...args));
  }

  set(...args: Arguments<'set'>): void {
    this.write('set', (run) => run.set(...args));
  }

  delete(...args: Arguments<'delete'>): void {
    this.write('delete', (run) => run.delete(...args));
  }

  append(...args: Arguments<'append'>): void {
    this.write('append', (run) => run.append(...args));
  }

  command<Result>(...args: Arguments<'command'>): PendingCommand<Result> {
    return this.write('command', (run) => run.command<Result>(...args));
  }

  private async read(method: string, ask: (run: TransactionRun) => Promise<never>): Promise<never> {
    const level = this.calling(method);
    for (;;) {
      while (level.innersEnded < level.innersBegun) await level.lastInner;
      const { innersBegun } = level;
      const value = await ask(this.calling(method).run);
      if (level.innersBegun === innersBegun) return value;
    }
  }

  private write<Result>(method: string, add: (run: TransactionRun) => Result): Result {
    const { run, writes } = this.calling(method).open!;
    const before = run.writes.length;
    const result = add(run);
    for (const write of run.writes.slice(before)) writes.push(write);
    return result;
  }

  /** Returns the level that a call belongs to, since an inner function may use an outer one's `tx`. @throws TidelineError `bad-request` */
  private calling(method: string): Level {
    if (!this.isOpen) throw calledAfterEnd(method);
    const { current } = this.nesting;
    for (let level = current; level !== null; level = level.outer) if (level === this) return current!;
    return this;
  }
}
