import type { Clock, Scheduler, TidelineError } from '#kernel';
import { STAMP } from './catalog-stamp.js';
import { sqlStateOf, type PostgresConnection } from './connection.js';
import { lsnOf } from './pgoutput.js';

/** Each flush takes a transaction id, so there are at most 200 a second. */
const FLUSH_EVERY_MS = 5;

/**
 * The stamp costs the server time for each partition. Two statements with equal snapshots see the same transactions, and thus the same
 * catalog. So the stamp is null if the snapshot is the given one.
 */
const END = `select pg_current_wal_insert_lsn() inserted, pg_current_wal_flush_lsn() flushed, pg_current_snapshot()::text snapshot,
  case when pg_current_snapshot()::text <> $7 then ${STAMP} end stamp`;
const FLUSH = `select pg_logical_emit_message(true, 'tideline', '')`;
/** A role that may not send messages commits nothing instead. The server flushes such a commit only after `wal_writer_delay`. */
const SLOW_FLUSH = 'select pg_current_xact_id()';
const INSUFFICIENT_PRIVILEGE = '42501';

interface EndRow {
  readonly inserted: string;
  readonly flushed: string;
  readonly snapshot: string;
  readonly stamp: string | null;
}

/**
 * Asks for the end of PostgreSQL's log. The flushed position would miss commits with `synchronous_commit=off`, so the end is the inserted
 * one. The stream gets only what is flushed, which the records of an open transaction may never be. So an empty message is committed,
 * unless the stream gets there first.
 */
export class LogEnd {
  /** The last stamp, with the values and the snapshot for which it holds. */
  private known = { watched: [] as readonly unknown[], snapshot: '', stamp: '' };
  private wanted = 0;
  private flushedAtMs = -Infinity;
  private isFlushDue = false;
  private maySendMessages = true;

  constructor(
    private readonly connection: PostgresConnection,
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

  private async look(watched: readonly unknown[]): Promise<EndRow & { readonly stamp: string }> {
    const { known } = this;
    const [row] = await this.connection.rows<EndRow>(
      END,
      [...watched, watched === known.watched ? known.snapshot : ''],
      'end',
    );
    const stamp = row.stamp ?? known.stamp;
    this.known = { watched, snapshot: row.snapshot, stamp };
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
