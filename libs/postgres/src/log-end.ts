import type { Clock, Scheduler, TidelineError } from '#kernel';
import { STAMP } from './catalog-stamp.js';
import { sqlStateOf, type PostgresConnection } from './connection.js';
import { lsnOf } from './pgoutput.js';

/** Each flush takes a transaction id, so there are at most 200 a second. */
const FLUSH_EVERY_MS = 5;

const END = `select pg_current_wal_insert_lsn() inserted, pg_current_wal_flush_lsn() flushed, ${STAMP} stamp`;
const FLUSH = `select pg_logical_emit_message(true, 'tideline', '')`;
/** A role that may not send messages commits nothing instead. The server flushes such a commit only after `wal_writer_delay`. */
const SLOW_FLUSH = 'select pg_current_xact_id()';
const INSUFFICIENT_PRIVILEGE = '42501';

/**
 * Asks for the end of PostgreSQL's log. The flushed position would miss commits with `synchronous_commit=off`, so the end is the inserted
 * one. The stream gets only what is flushed, which the records of an open transaction may never be. So an empty message is committed,
 * unless the stream gets there first.
 */
export class LogEnd {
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
    const [{ inserted, flushed, stamp }] = await this.connection.rows(END, watched, 'end');
    const position = lsnOf(inserted!);
    if (position > lsnOf(flushed!)) this.flushSoon(position);
    return { position, stamp: stamp! };
  }

  /** Asks for the stamp alone, which needs no flush. */
  async stamp(watched: readonly unknown[]): Promise<string> {
    const [{ stamp }] = await this.connection.rows(END, watched, 'end');
    return stamp!;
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
