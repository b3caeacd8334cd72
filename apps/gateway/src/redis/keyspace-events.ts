import { Subscription } from 'rxjs';
import type { RemovedKey } from '../service/reads/read-path.js';
import { watchDatabase } from './databases.js';
import { replyOf, RedisError } from './errors.js';
import type { RedisServer } from './redis-server.js';
import type { RedisSession } from './redis-session.js';
import { pushIfSubscribed } from './subscriptions.js';

/** The value of `notify-keyspace-events`: expired and evicted keys, on keyspace and keyevent channels. */
export const KEYSPACE_EVENTS = 'xeKE';

/** Accepts a value of `notify-keyspace-events` if subscribers get all that it asks for. @throws RedisError */
export const checkKeyspaceEvents = (value: string): void => {
  if (/^[KExe]+$/.test(value) && /[KE]/.test(value) && /[xe]/.test(value)) return;
  throw new RedisError(
    "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - only expired (x) and evicted (e) keys have events, on K and E channels, and they are always on",
  );
};

/** Whether a channel or pattern asks for keyspace events. A pattern such as `*` does not, since the events are always on. */
export const isKeyspaceName = (name: string): boolean => name.startsWith('__key');

/**
 * Tells subscribers of expired and evicted keys. Each gateway watches the databases for its own subscribers and publishes nothing, so a
 * subscriber gets each event once, however many nodes remove the entry.
 */
export class KeyspaceEvents {
  private readonly sessions = new Set<RedisSession>();
  /** Null while no client is subscribed. */
  private watching: { readonly watches: Subscription; readonly ready: Promise<unknown> } | null = null;

  constructor(private readonly server: RedisServer) {}

  /** Resolves when no later event is missed. @throws (rejects) TidelineError `unknown-view` */
  async add(session: RedisSession): Promise<void> {
    this.sessions.add(session);
    this.watching ??= this.begin();
    try {
      await this.watching.ready;
    } catch (error) {
      this.review(session);
      throw error;
    }
  }

  /** Forgets the session unless it is still subscribed to keyspace events. */
  review(session: RedisSession): void {
    const { channel, pattern } = session.subscriptions;
    if (!this.sessions.has(session) || [...channel, ...pattern].some(isKeyspaceName)) return;
    this.sessions.delete(session);
    if (this.sessions.size > 0) return;
    this.watching?.watches.unsubscribe();
    this.watching = null;
  }

  private begin(): NonNullable<KeyspaceEvents['watching']> {
    const { server } = this;
    const watches = new Subscription();
    const begun = server.settings.databases.map((_, database) =>
      watchDatabase<readonly RemovedKey[]>(
        server,
        {
          database,
          watch: (place) => server.services.reads.removedKeys(place),
          take: (keys) => this.announce(database, keys),
        },
        watches,
      ),
    );
    return { watches, ready: Promise.all(begun) };
  }

  private announce(database: number, keys: readonly RemovedKey[]): void {
    const view = this.server.settings.databases[database];
    // Events reveal the names of keys.
    const sessions = new Set([...this.sessions].filter(({ user }) => user.may('read', view)));
    for (const { key, evicted } of keys) {
      const event = evicted ? 'evicted' : 'expired';
      const ofKey = Buffer.concat([Buffer.from(`__keyspace@${database}__:`), key]);
      const ofEvent = Buffer.from(`__keyevent@${database}__:${event}`);
      for (const session of sessions) {
        try {
          pushIfSubscribed(session, ofKey, Buffer.from(event), isKeyspaceName);
          pushIfSubscribed(session, ofEvent, key, isKeyspaceName);
        } catch (error) {
          // The client's patterns take too many steps. It must not miss events unawares, nor delay those of the others again.
          session.push(replyOf(error, { wrote: false }));
          this.server.services.time.scheduler.defer(() => session.client.close());
          sessions.delete(session);
        }
      }
    }
  }
}
