import { TidelineError } from '#kernel';
import type { LogTopic } from '#command-log';
import type { Subscription } from 'rxjs';
import type { Reply } from '#redis';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { errorReply } from './errors.js';
import { restartingWatch } from './restarting-watch.js';
import type { RedisSession } from './redis-session.js';

interface BlockingRequest {
  readonly session: RedisSession;
  readonly database: LogTopic;
  readonly keys: readonly Buffer[];
  /** True if the command removes nothing, so that one write may serve all such clients. */
  readonly onlyReads?: boolean;
  /** 0 means no timeout. */
  readonly timeoutMs: number;
  /** Tries the command, and resolves with null if there is no element. `again` is false on the first attempt. */
  readonly attempt: (again: boolean) => Promise<Reply | null>;
}

/** The most keys that the clients of one gateway wait for. */
const KEYS_MAX = 10_000;
/** The longest delay of a timer. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** A blocked client, which waits for any of its keys. */
class Waiting {
  isAsleep = false;
  /** One of the client's keys has changed since its last attempt. */
  private changed = false;
  private ended = false;
  /** The reply if the wait ends without an element. Null selects the command's timeout reply. */
  reply: Reply | null = null;
  private resolve: (() => void) | null = null;

  notify(): void {
    this.changed = true;
    this.resolve?.();
  }

  end(): void {
    this.ended = true;
    this.resolve?.();
  }

  /** Resolves with true when a key has changed, or with false when the wait has ended. */
  async next(): Promise<boolean> {
    if (!this.changed && !this.ended) {
      this.isAsleep = true;
      await new Promise<void>((resolve) => (this.resolve = resolve));
      this.isAsleep = false;
    }
    this.changed = false;
    return !this.ended;
  }
}

/** A key with its blocked clients, longest waiting first. */
interface AwaitedKey {
  readonly id: string;
  /** The clients that take elements. */
  readonly takers: Set<Waiting>;
  readonly readers: Set<Waiting>;
  readonly watch: Subscription;
}

/** Wakes the client that has waited longest. When it is served, it wakes the next. */
const notifyFirst = (waiting: ReadonlySet<Waiting>): void => {
  const [first] = waiting;
  first?.notify();
};

/** The clients blocked in BLPOP and similar commands. A push wakes one taker on each gateway, and the fastest gets the element. It wakes all readers. */
export class BlockedClients {
  private readonly keys = new Map<string, AwaitedKey>();
  private readonly waiting = new Map<RedisSession, Waiting>();

  constructor(private readonly services: ProtocolServices) {}

  get count(): number {
    return this.waiting.size;
  }

  isAsleep(session: RedisSession): boolean {
    return this.waiting.get(session)?.isAsleep === true;
  }

  /** Resolves with null on a timeout, or when `release` is called without an error. */
  async wait(request: BlockingRequest): Promise<Reply | null> {
    const { session, timeoutMs, attempt, onlyReads = false } = request;
    const atOnce = await attempt(false);
    if (atOnce !== null || session.hasLeft || session.ended) return atOnce;
    const waiting = new Waiting();
    const awaited = new Set<AwaitedKey>();
    const cancel = timeoutMs === 0 ? () => undefined : this.endAfter(timeoutMs, waiting);
    try {
      for (const key of request.keys) awaited.add(this.awaitedKey(request.database, key));
      for (const key of awaited) (onlyReads ? key.readers : key.takers).add(waiting);
      this.waiting.set(session, waiting);
      // An element may have arrived since the first attempt.
      waiting.notify();
      while (await waiting.next()) {
        const reply = await attempt(true);
        if (reply !== null) return reply;
      }
      return waiting.reply;
    } finally {
      cancel();
      this.waiting.delete(session);
      for (const key of awaited) {
        key.readers.delete(waiting);
        if (key.takers.delete(waiting)) notifyFirst(key.takers);
        if (key.takers.size + key.readers.size === 0) {
          key.watch.unsubscribe();
          this.keys.delete(key.id);
        }
      }
    }
  }

  /** Ends a client's wait as a timeout or with an error. Returns false if the client is not blocked. */
  release(session: RedisSession, how: 'TIMEOUT' | 'ERROR' = 'TIMEOUT'): boolean {
    const waiting = this.waiting.get(session);
    if (waiting === undefined) return false;
    if (how === 'ERROR') waiting.reply = errorReply('UNBLOCKED client unblocked via CLIENT UNBLOCK');
    waiting.end();
    return true;
  }

  /** Returns the function that cancels the timeout. */
  private endAfter(ms: number, waiting: Waiting): () => void {
    let cancel = this.services.time.scheduler.after(Math.min(ms, TIMER_MS_MAX), () => {
      if (ms > TIMER_MS_MAX) cancel = this.endAfter(ms - TIMER_MS_MAX, waiting);
      else waiting.end();
    });
    return () => cancel();
  }

  private awaitedKey({ name: view }: LogTopic, key: Buffer): AwaitedKey {
    const id = `${view}/${key.toString('latin1')}`;
    let awaited = this.keys.get(id);
    if (awaited === undefined) {
      if (this.keys.size >= KEYS_MAX)
        throw new TidelineError('overloaded', `clients wait for ${KEYS_MAX} keys already`);
      const place = { view, key: Buffer.from(key) };
      const { reads, time, rng } = this.services;
      const [takers, readers] = [new Set<Waiting>(), new Set<Waiting>()];
      const watch = restartingWatch(() => reads.puts(place), time.scheduler, rng).subscribe(() => {
        notifyFirst(takers);
        for (const reader of readers) reader.notify();
      });
      awaited = { id, takers, readers, watch };
      this.keys.set(id, awaited);
    }
    return awaited;
  }
}
