import { map, tap, type Observable } from 'rxjs';
import type { ChangedKey } from '../../service/reads/read-path.js';
import type { DatabaseWatcher } from '../databases.js';
import type { RedisServer } from '../redis-server.js';

export interface KeyChange extends ChangedKey {
  /** See `trackedName`. */
  readonly name: string;
  readonly database: number;
  readonly partition: number;
}

interface ChangeReceiver {
  invalidate(changes: readonly KeyChange[]): void;
  invalidateAll(): void;
}

/** Returns a text that identifies a key among those of all databases. */
export const trackedName = (database: number, key: Buffer): string => `${database} ${key.toString('latin1')}`;

/** Watches the changes of one database for clients that cache their reads. */
export class DatabaseChanges implements DatabaseWatcher<readonly KeyChange[]> {
  constructor(
    private readonly server: RedisServer,
    readonly database: number,
    private readonly receiver: ChangeReceiver,
  ) {}

  watch(place: { readonly view: string; readonly partition: number }): Observable<readonly KeyChange[]> {
    const { database } = this;
    const { partition } = place;
    const missed = (): void => this.receiver.invalidateAll();
    return this.server.services.reads.changedKeys(place).pipe(
      map((keys) =>
        keys.map(({ key, offset }) => ({ name: trackedName(database, key), key, database, partition, offset })),
      ),
      tap({ error: missed, complete: missed }),
    );
  }

  take(changes: readonly KeyChange[]): void {
    // An empty list marks the start of a watch. Changes before it may have been missed, so every key is invalidated.
    if (changes.length === 0) this.receiver.invalidateAll();
    else this.receiver.invalidate(changes);
  }
}
