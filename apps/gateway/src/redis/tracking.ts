import { Subscription, tap, type Observable } from 'rxjs';
import { result } from '#wire';
import { restartingWatch } from './restarting-watch.js';
import type { RedisServer } from './redis-server.js';
import type { RedisSession } from './redis-session.js';
import type { Reply } from './resp-writer.js';

/** The options that a client has given to CLIENT TRACKING. */
export interface TrackingOptions {
  /** The key prefixes of BCAST mode. Null tracks the keys that the client has read. */
  readonly prefixes: readonly Buffer[] | null;
  /** Which reads count: those after CLIENT CACHING YES, or all but those after CLIENT CACHING NO. */
  readonly choice: 'optin' | 'optout' | null;
  /** The id of the connection that receives the invalidations, or 0 for this one. */
  readonly redirect: number;
}

/** The most tracked keys of one database. Beyond it, all clients are told to invalidate everything. */
const KEYS_MAX = 1_000_000;
const CHANNEL = result.bytes(Buffer.from('__redis__:invalidate'));
const text = (value: string): Reply => result.bytes(Buffer.from(value));

const hasPrefix = (key: Buffer, prefix: Buffer): boolean => key.subarray(0, prefix.length).equals(prefix);

/** Watches the changes of one database for clients that cache their reads. */
class TrackedDatabase {
  /** Clients that have read a key, by that key in latin1. */
  private readonly readers = new Map<string, Set<RedisSession>>();
  /** Ends the watches of all partitions. */
  private readonly watches = new Subscription();

  constructor(
    private readonly tracking: Tracking,
    private readonly server: RedisServer,
    readonly database: number,
  ) {}

  /** Resolves when all partitions are watched, so that no later change is missed. */
  async begin(): Promise<void> {
    const { reads, time } = this.server.services;
    const { name: view, partitions } = await this.server.database(this);
    const missed = (): void => this.invalidateAll();
    const follow = (partition: number, live: () => void): void => {
      const watch = (): Observable<readonly Buffer[]> =>
        reads.changedKeys({ view, partition }).pipe(tap({ error: missed, complete: missed }));
      this.watches.add(
        restartingWatch(watch, time.scheduler).subscribe((keys) => {
          live();
          // An empty list marks the start of a watch. Changes before it may have been missed, so every key is invalidated.
          if (keys.length === 0) this.invalidateAll();
          else this.invalidate(keys);
        }),
      );
    };
    await Promise.all(
      Array.from({ length: partitions }, (_, partition) => new Promise<void>((live) => follow(partition, live))),
    );
  }

  add(session: RedisSession, keys: readonly Buffer[]): void {
    if (this.readers.size + keys.length > KEYS_MAX) this.invalidateAll();
    for (const key of keys) {
      const name = key.toString('latin1');
      const readers = this.readers.get(name);
      if (readers) readers.add(session);
      else this.readers.set(name, new Set([session]));
    }
  }

  private invalidate(keys: readonly Buffer[]): void {
    const keysBySession = new Map<RedisSession, Buffer[]>();
    const collect = (session: RedisSession, key: Buffer): void => {
      const known = keysBySession.get(session);
      if (known) known.push(key);
      else keysBySession.set(session, [key]);
    };
    for (const key of keys) {
      const name = key.toString('latin1');
      for (const session of this.readers.get(name) ?? []) collect(session, key);
      this.readers.delete(name);
      for (const session of this.tracking.listeners) {
        if (session.tracking?.prefixes?.some((prefix) => hasPrefix(key, prefix))) collect(session, key);
      }
    }
    for (const [session, changed] of keysBySession) this.tracking.tell(session, result.list(changed.map(result.bytes)));
  }

  private invalidateAll(): void {
    this.readers.clear();
    for (const session of this.tracking.listeners) this.tracking.tell(session, result.none);
  }

  close(): void {
    this.watches.unsubscribe();
  }
}

/** Implements CLIENT TRACKING, which sends invalidations to clients that cache their reads. */
export class Tracking {
  /** The sessions whose tracking is on. */
  readonly listeners = new Set<RedisSession>();
  /** The watched databases. The list is empty while no client has tracking on. */
  private databases: readonly TrackedDatabase[] = [];
  private ready: Promise<unknown> = Promise.resolve();
  /** The number of clients that wait for the watches to start. */
  private beginning = 0;

  constructor(private readonly server: RedisServer) {}

  async begin(session: RedisSession, options: TrackingOptions): Promise<void> {
    this.beginning++;
    try {
      if (this.databases.length === 0) {
        const { databases } = this.server.settings;
        this.databases = databases.map((_, number) => new TrackedDatabase(this, this.server, number));
        this.ready = Promise.all(this.databases.map((database) => database.begin()));
      }
      await this.ready;
      if (session.ended) return;
      session.tracking = options;
      this.listeners.add(session);
    } finally {
      this.beginning--;
      this.closeUnused();
    }
  }

  /** Tracks keys that the client is about to read. */
  read(session: RedisSession, keys: readonly Buffer[]): void {
    const { tracking, caching, database } = session;
    if (tracking === null || tracking.prefixes !== null) return;
    if (tracking.choice === null || caching === (tracking.choice === 'optin'))
      this.databases[database].add(session, keys);
  }

  tell(session: RedisSession, keys: Reply): void {
    if (session.tracking === null) return;
    const { redirect } = session.tracking;
    const recipient = redirect === 0 ? session : this.server.connections.get(redirect)?.session;
    if (recipient === undefined) return;
    // A client that received the invalidation before the value would cache the old value.
    if (recipient.version === 3) recipient.client.pushAfterReplies({ tag: 'push', value: [text('invalidate'), keys] });
    else if (recipient.subscriptions.channel.has('__redis__:invalidate')) {
      recipient.push({ tag: 'push', value: [text('message'), CHANNEL, keys] });
    }
  }

  end(session: RedisSession): void {
    session.tracking = null;
    this.listeners.delete(session);
    this.closeUnused();
  }

  private closeUnused(): void {
    if (this.listeners.size > 0 || this.beginning > 0) return;
    for (const database of this.databases) database.close();
    this.databases = [];
  }
}
