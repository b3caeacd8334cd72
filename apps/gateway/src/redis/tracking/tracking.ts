import { Subscription } from 'rxjs';
import { PrefixTree } from '#maps';
import { watchDatabase } from '../databases.js';
import type { RedisServer } from '../redis-server.js';
import type { RedisSession } from '../redis-session.js';
import { DatabaseChanges, type KeyChange } from './database-changes.js';
import { TrackingClient, type TrackingOptions } from './tracking-client.js';

/** The most tracked keys of a gateway. Beyond it, all clients are told to invalidate everything. */
const KEYS_MAX = 1_000_000;

/** Implements CLIENT TRACKING. It watches the databases while any client caches its reads, and passes their changes to those clients. */
export class Tracking {
  readonly clients = new Set<TrackingClient>();
  /** The clients whose commands are running. They get every change, since the keys that they read are not known yet. */
  readonly takingAll = new Set<TrackingClient>();
  /** The clients in BCAST mode. */
  readonly byPrefix = new PrefixTree<TrackingClient>();
  /** The clients that have read a key, by its `trackedName`. */
  private readonly readers = new Map<string, Set<TrackingClient>>();
  /** Null while no client has tracking on. */
  private watching: { readonly watches: Subscription; readonly ready: Promise<unknown> } | null = null;
  /** The number of clients that wait for the watches to start. */
  private beginning = 0;

  constructor(private readonly server: RedisServer) {}

  /** Resolves when all partitions are watched, so that no later change is missed. */
  async begin(session: RedisSession, options: TrackingOptions): Promise<void> {
    this.beginning++;
    try {
      this.watching ??= this.watchAll();
      await this.watching.ready;
      if (session.ended) return;
      session.tracking ??= new TrackingClient(this, session, options);
      session.tracking.configure(options);
      this.clients.add(session.tracking);
    } finally {
      this.beginning--;
      this.closeUnused();
    }
  }

  private watchAll(): NonNullable<Tracking['watching']> {
    const { server } = this;
    const watches = new Subscription();
    const begun = server.settings.databases.map((_, database) =>
      watchDatabase(server, new DatabaseChanges(server, database, this), watches),
    );
    return { watches, ready: Promise.all(begun) };
  }

  end(session: RedisSession): void {
    const client = session.tracking;
    if (client === null) return;
    session.tracking = null;
    session.caching = false;
    client.end();
    this.clients.delete(client);
    this.closeUnused();
  }

  private closeUnused(): void {
    if (this.clients.size > 0 || this.beginning > 0) return;
    this.watching?.watches.unsubscribe();
    this.watching = null;
  }

  /** The fields of INFO. */
  get stats(): Readonly<Record<string, number>> {
    const clients = [...this.clients];
    const prefixes = clients.flatMap(({ options }) => options.prefixes ?? []);
    return {
      tracking_total_keys: this.readers.size,
      tracking_total_items: clients.reduce((sum, { keyCount }) => sum + keyCount, 0),
      tracking_total_prefixes: new Set(prefixes.map((prefix) => prefix.toString('latin1'))).size,
    };
  }

  addReader(name: string, client: TrackingClient): void {
    if (this.readers.size >= KEYS_MAX) this.invalidateAll();
    const readers = this.readers.get(name);
    if (readers) readers.add(client);
    else this.readers.set(name, new Set([client]));
  }

  removeReader(name: string, client: TrackingClient): void {
    const readers = this.readers.get(name);
    if (readers?.delete(client) && readers.size === 0) this.readers.delete(name);
  }

  invalidate(changes: readonly KeyChange[]): void {
    const changesByReader = new Map<TrackingClient, KeyChange[]>();
    for (const change of changes) {
      for (const client of [...(this.readers.get(change.name) ?? []), ...this.byPrefix.itemsOf(change.key)]) {
        if (this.takingAll.has(client)) continue;
        const known = changesByReader.get(client);
        if (known) known.push(change);
        else changesByReader.set(client, [change]);
      }
    }
    for (const client of this.takingAll) client.invalidate(changes);
    for (const [client, own] of changesByReader) client.invalidate(own);
  }

  invalidateAll(): void {
    this.readers.clear();
    for (const client of this.clients) client.invalidateAll();
  }
}
