import { TidelineError, type Clock, type Scheduler } from '#kernel';

/** Wrong passwords for a name from an address before answers slow down. */
const FREE_TRIES = 10;
const PAUSE_MS_MIN = 250;
const PAUSE_MS_MAX = 10_000;
/** Wrong passwords are forgotten after this time without another one. */
const FORGET_MS = 10 * 60_000;
/** The most pairs of name and address that are tracked, and the most waiting attempts of one pair. */
const REMEMBERED_MAX = 10_000;
const WAITING_MAX = 10;

interface Tries {
  wrong: number;
  lastMs: number;
  waiting: number;
  /** The earliest time of the next check, on the monotonic clock. */
  nextMs: number;
}

/** Throttles password guessing per name and address, so that other users behind the same address are not delayed. */
export class PasswordAttempts {
  /** Attempts by address and name, least recently used first. */
  private readonly tries = new Map<string, Tries>();

  constructor(private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler }) {}

  /** Resolves when the next password may be checked. @throws (rejects) TidelineError `overloaded` */
  async turn(name: string, address: string): Promise<void> {
    const tries = this.tries.get(`${address} ${name}`);
    const { clock, scheduler } = this.time;
    const nowMs = clock.monotonicMs();
    if (tries === undefined || tries.wrong < FREE_TRIES) return;
    const waitMs = Math.max(0, tries.nextMs - nowMs);
    if (tries.waiting >= WAITING_MAX) {
      throw new TidelineError('overloaded', 'too many wrong passwords for this name', {
        details: { retryAfterMs: waitMs },
      });
    }
    tries.nextMs = nowMs + waitMs + pauseMs(tries.wrong);
    tries.waiting++;
    await new Promise<void>((resolve) => scheduler.after(waitMs, resolve));
    tries.waiting--;
  }

  ended(name: string, address: string, wasRight: boolean): void {
    const key = `${address} ${name}`;
    const nowMs = this.time.clock.monotonicMs();
    const before = this.tries.get(key);
    this.tries.delete(key);
    if (wasRight) return;
    const isRecent = before !== undefined && nowMs - before.lastMs < FORGET_MS;
    const tries = isRecent ? before : { wrong: 0, lastMs: 0, waiting: 0, nextMs: nowMs };
    tries.wrong++;
    tries.lastMs = nowMs;
    if (tries.wrong === FREE_TRIES) tries.nextMs = nowMs + PAUSE_MS_MIN;
    this.tries.set(key, tries);
    if (this.tries.size > REMEMBERED_MAX) this.tries.delete(this.tries.keys().next().value!);
  }
}

const pauseMs = (wrong: number): number => Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** (wrong - FREE_TRIES));
