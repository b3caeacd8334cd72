import { isAscii, isUtf8 } from 'node:buffer';
import { pause, retryDelayMs, type FlawedRow, type Scheduler, type TidelineError } from '#kernel';
import { LOCK_NOT_AVAILABLE, quotedName, sqlStateOf, type PostgresConnection } from './connection.js';
import { lsnOf } from './pgoutput.js';
import type { CurrentRow, RowReader } from './row-takers.js';
import { VALUE_BYTES_MAX, selectionOf, type Tuple } from './table-rows.js';
import type { TableShape } from './table-shapes.js';

const RETRY = { minMs: 1, maxMs: 200 };
/** A lookup waits this often for a migration's lock, about ten seconds in all. Then its table is copied, so that the other topics go on. */
const LOCK_WAITS_MAX = 50;
const DIVISION_BY_ZERO = '22012';
/** PostgreSQL's codes for bytes that are not of an encoding, and for a character that the other encoding lacks. */
export const ENCODING_ERRORS: readonly unknown[] = ['22021', '22P05'];

/** The encoding of a database, by PostgreSQL's name. */
export interface Encoding {
  readonly name: string;
  readonly isSingleByte: boolean;
}

type FoundRow = CurrentRow | FlawedRow | null;

/** The rows of one table that were asked for at the same time. */
interface RowQuery {
  /** The keys by their JSON, since many updates may be of one row. */
  readonly keys: Map<string, Tuple>;
  readonly xids: Set<number>;
  readonly found: Promise<Map<string, FoundRow>>;
}

/** Asks the server for what its replication stream leaves out. */
export class StreamLookups implements RowReader {
  private readonly unsent = new Map<TableShape, RowQuery>();

  constructor(
    private readonly connection: PostgresConnection,
    private readonly encoding: Encoding,
    private readonly scheduler: Scheduler,
  ) {}

  /** The stream can have a commit before queries see it, above all while that commit waits for a synchronous standby. */
  async untilVisible(xids: readonly number[]): Promise<void> {
    for (let looks = 0; ; looks++) {
      const [{ snapshot }] = await this.connection.rows('select pg_current_snapshot() snapshot');
      // A snapshot is `oldest:next:running,…`. The stream's ids have only 32 bits, and wrap.
      const [, next, ...running] = snapshot!.match(/\d+/g)!.map((id) => Number(id) >>> 0);
      if (xids.every((xid) => ((xid - next) | 0) < 0 && !running.includes(xid))) return;
      await pause(this.scheduler, retryDelayMs(looks, RETRY));
    }
  }

  async currentRow(shape: TableShape, key: Tuple, xid: number): Promise<FoundRow> {
    const { unsent } = this;
    if (!unsent.has(shape))
      unsent.set(shape, { keys: new Map(), xids: new Set(), found: Promise.resolve().then(() => this.send(shape)) });
    const [{ keys, xids, found }, id] = [unsent.get(shape)!, JSON.stringify(key)];
    keys.set(id, key);
    xids.add(xid);
    return (await found).get(id)!;
  }

  /**
   * Returns the content of a logical message, or null if it is no text. The stream has it in the database's encoding, unless the sender has
   * passed bytes. Those are mostly UTF-8, which a text of a single-byte encoding hardly ever is by chance.
   */
  textOfMessage(content: Buffer): string | null | Promise<string | null> {
    const { name, isSingleByte } = this.encoding;
    const asUtf8 = isUtf8(content) ? content.toString() : null;
    if (name === 'UTF8' || name === 'SQL_ASCII' || (isSingleByte ? asUtf8 !== null : isAscii(content))) return asUtf8;
    return this.connection.rows('select convert_from($1, getdatabaseencoding()) as text', [content], 'text').then(
      ([{ text }]) => text,
      (error: unknown) => (ENCODING_ERRORS.includes(sqlStateOf(error)) ? asUtf8 : Promise.reject(error)),
    );
  }

  private async send(shape: TableShape): RowQuery['found'] {
    const { keys, xids } = this.unsent.get(shape)!;
    this.unsent.delete(shape);
    await this.untilVisible([...xids]);
    const rows = await this.read(shape, [...keys.values()]);
    return new Map(Array.from(keys.keys(), (id, i) => [id, rows[i]]));
  }

  private async read(shape: TableShape, keys: readonly Tuple[], lockWaits = 1): Promise<FoundRow[]> {
    const { sql, rows } = selectionOf(shape);
    const conditionOf = (n: number): string =>
      shape.keys.map(({ name }, i) => `${quotedName(name)} = $${n * shape.keys.length + i + 1}`).join(' and ');
    const each = keys.map((_, n) => `select *, ${n} n from (${sql} where ${conditionOf(n)}) one`).join(' union all ');
    // The division refuses a row that is too large for the driver. `offset 0` keeps it from being tried on other rows.
    const all = `select *, pg_current_wal_insert_lsn() lsn from (${each} offset 0) r where 1 / (octet_length(r::text) < ${VALUE_BYTES_MAX})::int = 1`;
    try {
      const found = keys.map((): FoundRow => null);
      for (const { n, lsn, ...columns } of await this.connection.rows(all, keys.flat())) {
        const tuple = Object.values(columns);
        found[Number(n)] = {
          value: rows.valueOf(tuple),
          used: rows.places.used.map((place) => tuple[place]),
          position: lsnOf(lsn!),
        };
      }
      return found;
    } catch (error) {
      const state = sqlStateOf(error);
      if (state === LOCK_NOT_AVAILABLE && lockWaits < LOCK_WAITS_MAX) return this.read(shape, keys, lockWaits + 1);
      if (state === DIVISION_BY_ZERO || ENCODING_ERRORS.includes(state)) {
        if (keys.length > 1) return (await Promise.all(keys.map((key) => this.read(shape, [key])))).flat();
        return [
          {
            flaw:
              state === DIVISION_BY_ZERO ? `has more than ${VALUE_BYTES_MAX} bytes` : 'has bytes that are not UTF-8',
          },
        ];
      }
      // The server is ending the connection. If the session ends first, the next one repeats this lookup, and nothing is copied.
      if (state?.startsWith('57') ?? true) this.connection.close(error as TidelineError);
      throw error;
    }
  }
}
