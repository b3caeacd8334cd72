import type { EntryPlan } from '../commands/command.js';
import type { RedisSession } from '../redis-session.js';
import { trackedName } from './database-changes.js';
import type { PartitionAccess, TrackingClient } from './tracking-client.js';

/** Collects the keys that a command, a script or a transaction of a tracking client reads and writes, and reports them once it has run. */
export class TrackedCommand {
  private readonly database: number;
  /** Whether the client caches this command's reply. */
  private readonly isCached: boolean;
  /** Keys by `trackedName`. */
  private readonly reads = new Map<string, Buffer>();
  private readonly writes = new Map<string, Buffer>();
  private isFlush = false;

  /** `declaredKeys` are those of scripts. They count as read if any key is, because clients cache a script's reply under them. */
  constructor(
    readonly client: TrackingClient,
    { database, caching }: Pick<RedisSession, 'database' | 'caching'>,
    private readonly declaredKeys: readonly Buffer[],
  ) {
    const { prefixes, choice } = client.options;
    this.database = database;
    this.isCached = prefixes === null && (choice === null || caching === (choice === 'optin'));
  }

  add(plan: EntryPlan): void {
    if (plan.does === 'write') {
      for (const { key } of plan.records) {
        if (key === null) this.isFlush = true;
        else this.writes.set(trackedName(this.database, key), key);
      }
    } else if (this.isCached) {
      if (this.reads.size === 0) this.addReads(this.declaredKeys);
      for (const { key, otherKeys } of plan.calls) this.addReads([key, ...otherKeys]);
    }
  }

  private addReads(keys: readonly Buffer[]): void {
    for (const key of keys) this.reads.set(trackedName(this.database, key), key);
  }

  /** Reports the reads first, so that a key that was also written is invalidated whatever the order was. */
  report(accessOf: (key: Buffer) => PartitionAccess): void {
    const { client, database } = this;
    for (const [name, key] of this.reads) client.read(name, accessOf(key));
    const writes = new Map<PartitionAccess, Buffer[]>();
    for (const key of this.writes.values()) {
      const access = accessOf(key);
      const keys = writes.get(access);
      if (keys) keys.push(key);
      else writes.set(access, [key]);
    }
    for (const [access, keys] of writes) client.wrote(database, keys, access);
    if (this.isFlush) client.invalidateAll();
  }
}
