import type { Clock, Scheduler, TidelineError } from '#kernel';
import { STAMP } from './catalog-stamp.js';
import { sqlStateOf, type PostgresConnection } from './connection.js';
import { lsnOf } from './pgoutput.js';

/** Each flush takes a transaction id, so there are at most 200 a second. */
const FLUSH_EVERY_MS = 5;
/**
 * The database counts as quiet once this many answers in a row have repeated a snapshot. The first question after a quiet period takes two
 * round trips, so a lower number would slow down reads under steady commits.
 */
export const QUIET_AFTER_REPEATS = 8;

const POSITIONS = `select pg_current_wal_insert_lsn() inserted, pg_current_wal_flush_lsn() flushed, pg_current_snapshot() snapshot`;
/**
 * The stamp costs the server time for each partition. Two statements with equal snapshots see the same transactions, and thus the same
 * catalog. So the stamp is null if the snapshot is the given one. Equal positions would prove nothing, since a commit becomes visible after
 * its record is written. The server still sets up the stamp's plan each time, so a quiet database is asked only for `POSITIONS`.
 */
const END = `${POSITIONS}, case when pg_current_snapshot()::text <> $7 then ${STAMP} end stamp`;
const FLUSH = `select pg_logical_emit_message(true, 'tideline', '')`;
/** A role that may not send messages commits nothing instead. The server flushes such a commit only after `wal_writer_delay`. */
const SLOW_FLUSH = 'select pg_current_xact_id()';
const INSUFFICIENT_PRIVILEGE = '42501';

interface PositionsRow {
  readonly inserted: string;
  readonly flushed: string;
  readonly snapshot: string;
}

interface EndRow extends PositionsRow {
  readonly stamp: string | null;
}

/**
 * Asks for the end of PostgreSQL's log. The flushed position would miss commits with `synchronous_commit=off`, so the end is the inserted
 * one. The stream gets only what is flushed, which the records of an open transaction may never be. So an empty message is committed,
 * unless the stream gets there first.
 */
export class LogEnd {
  /** The last stamp, with the values and the snapshot for which it holds, and the number of answers that have repeated that snapshot. */
  private known = { watched: [] as readonly unknown[], snapshot: '', stamp: '', repeats: 0 };
  private wanted = 0;
  private flushedAtMs = -Infinity;
  private isFlushDue = false;
  private maySendMessages = true;

  constructor(
    private readonly connection: Pick<PostgresConnection, 'rows' | 'close'>,
    private readonly stream: { readonly reached: number },
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
  ) {}

  /** `watched` has the values of the stamp's query. */
  async ask(watched: readonly unknown[]): Promise<{ readonly position: number; readonly stamp: string }> {
    const { inserted, flushed, stamp } = await this.look(watched);
    const position = lsnOf(inserted);
    if (position > lsnOf(flushed)) this.flushSoon(position);
    return { position, stamp };
  }

  /** Asks for the stamp alone, which needs no flush. */
  async stamp(watched: readonly unknown[]): Promise<string> {
    return (await this.look(watched)).stamp;
  }

  private async look(watched: readonly unknown[]): Promise<PositionsRow & { readonly stamp: string }> {
    const { connection, known } = this;
    const knownSnapshot = watched === known.watched ? known.snapshot : '';
    if (knownSnapshot !== '' && known.repeats >= QUIET_AFTER_REPEATS) {
      const [row] = await connection.rows<PositionsRow>(POSITIONS, [], 'positions');
      if (row.snapshot === knownSnapshot) return { ...row, stamp: known.stamp };
    }
    const [row] = await connection.rows<EndRow>(END, [...watched, knownSnapshot], 'end');
    const stamp = row.stamp ?? known.stamp;
    const repeats = row.snapshot === knownSnapshot ? known.repeats + 1 : 0;
    this.known = { watched, snapshot: row.snapshot, stamp, repeats };
    return { ...row, stamp };
  }

  private async commit(): Promise<void> {
    try {
      if (this.maySendMessages) return void (await this.connection.rows(FLUSH, [], 'flush'));
    } catch (error) {
      if (sqlStateOf(error) !== INSUFFICIENT_PRIVILEGE) throw error;
      this.maySendMessages = false;
    }
    await this.connection.rows(SLOW_FLUSH);
  }

  private flushSoon(position: number): void {
    const { clock, scheduler } = this.time;
    this.wanted = position;
    if (this.isFlushDue) return;
    const flush = (): void => {
      this.isFlushDue = false;
      if (this.stream.reached >= this.wanted) return;
      this.flushedAtMs = clock.monotonicMs();
      this.commit().catch((error: TidelineError) => this.connection.close(error));
    };
    const restMs = this.flushedAtMs + FLUSH_EVERY_MS - clock.monotonicMs();
    if (restMs <= 0) return flush();
    this.isFlushDue = true;
    scheduler.after(restMs, flush);
  }
}
