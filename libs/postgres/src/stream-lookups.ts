import { isAscii, isUtf8 } from 'node:buffer';
import { pause, retryDelayMs, type Scheduler } from '#kernel';
import { quotedName, sqlStateOf, type PostgresConnection } from './connection.js';
import { lsnOf } from './pgoutput.js';
import type { RowReader } from './row-takers.js';
import { selectionOf, type Tuple } from './table-rows.js';
import type { TableShape } from './table-shapes.js';

const RETRY = { minMs: 1, maxMs: 200 };
/** PostgreSQL's codes for bytes that are not of an encoding, and for a character that the other encoding lacks. */
export const ENCODING_ERRORS: readonly unknown[] = ['22021', '22P05'];

/** The encoding of a database, by PostgreSQL's name. */
export interface Encoding {
  readonly name: string;
  readonly isSingleByte: boolean;
}

/** Asks the server for what its replication stream leaves out. */
export class StreamLookups implements RowReader {
  private visibleXid: number | null = null;

  constructor(
    private readonly connection: PostgresConnection,
    private readonly encoding: Encoding,
    private readonly scheduler: Scheduler,
  ) {}

  /** The stream can have a commit before queries see it, above all while that commit waits for a synchronous standby. */
  async untilVisible(xid: number): Promise<void> {
    for (let looks = 0; this.visibleXid !== xid; looks++) {
      const [{ snapshot }] = await this.connection.rows('select pg_current_snapshot() snapshot');
      // A snapshot is `oldest:next:running,…`. The stream's ids have only 32 bits, and wrap.
      const [, next, ...running] = snapshot!.match(/\d+/g)!.map((id) => Number(id) >>> 0);
      if (((xid - next) | 0) < 0 && !running.includes(xid)) this.visibleXid = xid;
      else await pause(this.scheduler, retryDelayMs(looks, RETRY));
    }
  }

  async currentRow(shape: TableShape, key: Tuple, xid: number): Promise<Tuple | null> {
    await this.untilVisible(xid);
    const condition = shape.keys.map(({ name }, i) => `${quotedName(name)} = $${i + 1}`).join(' and ');
    const [row] = await this.connection.rows(`${selectionOf(shape).sql} where ${condition}`, key);
    return row === undefined ? null : Object.values(row);
  }

  async logEnd(): Promise<number> {
    return lsnOf((await this.connection.rows('select pg_current_wal_insert_lsn() lsn'))[0]['lsn']!);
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
}
