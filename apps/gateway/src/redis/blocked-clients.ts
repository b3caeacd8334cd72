import { TidelineError } from '#kernel';
import type { LogTopic } from '#command-log';
import type { Subscription } from 'rxjs';
import type { Reply } from '#redis';
import type { GatewayServices } from '../service/gateway-services.js';
import { errorReply } from './errors.js';
import { restartingWatch } from './restarting-watch.js';
import type { RedisSession } from './redis-session.js';

interface BlockingRequest {
  readonly session: RedisSession;
  readonly database: LogTopic;
  readonly keys: readonly Buffer[];
  /** 0 means no timeout. */
  readonly timeoutMs: number;
  /** Tries the command, and resolves with null if there is no element. `again` is false on the first attempt. */
  readonly attempt: (again: boolean) => Promise<Reply | null>;
}

/** The most keys that the clients of one gateway wait for. */
const KEYS_MAX = 10_000;

/** A blocked client, which waits for any of its keys. */
class Waiting {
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
      await new Promise<void>((resolve) => {
        this.resolve = resolve;
      });
    }
    this.changed = false;
    return !this.ended;
  }
}

/** A key with its blocked clients, longest waiting first. */
interface AwaitedKey {
  readonly id: string;
  readonly waiting: Set<Waiting>;
  readonly watch: Subscription;
}

/** Wakes the client that has waited longest. When it is served, it wakes the next. */
const notifyFirst = (waiting: ReadonlySet<Waiting>): void => {
  const [first] = waiting;
  first?.notify();
};

/** The clients blocked in BLPOP and similar commands. A push wakes one client on each gateway, and the fastest gets the element. */
export class BlockedClients {
  private readonly keys = new Map<string, AwaitedKey>();
  private readonly waiting = new Map<RedisSession, Waiting>();

  constructor(private readonly services: GatewayServices) {}

  get count(): number {
    return this.waiting.size;
  }

  /** Resolves with null on a timeout, or when `release` is called without an error. */
  async wait(request: BlockingRequest): Promise<Reply | null> {
    const { session, timeoutMs, attempt } = request;
    const atOnce = await attempt(false);
    if (atOnce !== null || session.hasLeft || session.ended) return atOnce;
    const waiting = new Waiting();
    const awaited = new Set<AwaitedKey>();
    const cancel =
      timeoutMs === 0 ? () => undefined : this.services.time.scheduler.after(timeoutMs, () => waiting.end());
    try {
      for (const key of request.keys) awaited.add(this.awaitedKey(request.database, key));
      for (const key of awaited) key.waiting.add(waiting);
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
        key.waiting.delete(waiting);
        if (key.waiting.size > 0) notifyFirst(key.waiting);
        else {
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

  private awaitedKey({ name: view }: LogTopic, key: Buffer): AwaitedKey {
    const id = `${view}/${key.toString('latin1')}`;
    let awaited = this.keys.get(id);
    if (awaited === undefined) {
      if (this.keys.size >= KEYS_MAX)
        throw new TidelineError('overloaded', `clients wait for ${KEYS_MAX} keys already`);
      const place = { view, key: Buffer.from(key) };
      const { reads, time } = this.services;
      const waiting = new Set<Waiting>();
      const watch = restartingWatch(() => reads.puts(place), time.scheduler).subscribe(() => notifyFirst(waiting));
      awaited = { id, waiting, watch };
      this.keys.set(id, awaited);
    }
    return awaited;
  }
}
