import pg from 'pg';
import type { PostgresServer } from '../../support/postgres-server.js';

/** The replication slot of the node that is restored beside the cluster, since each cluster needs its own. */
export const SLOT_BESIDE = 'beside';

export interface Bike {
  readonly station: string;
  readonly cents: number;
  readonly isBroken: boolean;
}

/** The team's own database, which has one table. No chore restores it, so it moves on while a backup ages. */
export interface Database {
  /** The value of `--postgres`. */
  readonly url: string;
  /** The rows that are committed. */
  readonly bikes: ReadonlyMap<string, Bike>;
  /** Commits a row, or with null its deletion. */
  write(key: string, bike: Bike | null): Promise<void>;
  /** Follows docs/postgres.md#check-the-slot. The next restored node is another cluster, and would refuse its predecessor's slot. */
  dropSlotBeside(): Promise<void>;
}

/** Gives a new database the rows for the first table snapshot. */
export const addFirstBikes = async (database: Database | null): Promise<void> => {
  for (const n of [0, 1, 2, 3])
    await database?.write(`bike-${n}`, { station: `station-${n}`, cents: 50 + 100 * n, isBroken: n === 2 });
};

export class RealDatabase implements Database {
  readonly bikes = new Map<string, Bike>();

  private constructor(
    readonly url: string,
    private readonly client: pg.Client,
  ) {}

  static async create({ url }: PostgresServer): Promise<RealDatabase> {
    const client = new pg.Client(url).on('error', () => undefined);
    await client.connect();
    await client.query(
      'CREATE TABLE bikes (id text PRIMARY KEY, station text NOT NULL, cents int NOT NULL, "isBroken" boolean NOT NULL)',
    );
    return new RealDatabase(url, client);
  }

  async write(key: string, bike: Bike | null): Promise<void> {
    if (bike === null) {
      await this.client.query('DELETE FROM bikes WHERE id = $1', [key]);
      this.bikes.delete(key);
      return;
    }
    await this.client.query(
      'INSERT INTO bikes VALUES ($1, $2, $3, $4) ON CONFLICT (id) DO UPDATE SET station = $2, cents = $3, "isBroken" = $4',
      [key, bike.station, bike.cents, bike.isBroken],
    );
    this.bikes.set(key, bike);
  }

  async dropSlotBeside(): Promise<void> {
    for (const call of ['pg_terminate_backend(active_pid, 5000)', 'pg_drop_replication_slot(slot_name)'])
      await this.client.query(`SELECT ${call} FROM pg_replication_slots WHERE slot_name = $1`, [SLOT_BESIDE]);
  }
}
