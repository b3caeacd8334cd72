import type { Clock, Scheduler, TidelineError } from '#kernel';
import type { PostgresConnection } from './connection.js';
import { lsnOf } from './pgoutput.js';
import { STAMP_OF_TABLES, namesOf } from './table-catalog.js';

/** Each flush takes a transaction id, so there are at most 200 a second. */
const FLUSH_EVERY_MS = 5;

const END = `select pg_current_wal_insert_lsn() inserted, pg_current_wal_flush_lsn() flushed, ${STAMP_OF_TABLES} stamp`;
const FLUSH = `select pg_logical_emit_message(true, 'tideline', '')`;

/**
 * Asks for the end of PostgreSQL's log. The flushed position would miss commits with `synchronous_commit=off`, so the end is the inserted
 * one. The stream gets only what is flushed, which the records of an open transaction may never be. So an empty message is committed,
 * unless the stream gets there first.
 */
export class LogEnd {
  private wanted = 0;
  private flushedAtMs = -Infinity;
  private isFlushDue = false;

  constructor(
    private readonly connection: PostgresConnection,
    private readonly tables: readonly string[],
    private readonly stream: { readonly reached: number },
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
  ) {}

  async ask(): Promise<{ readonly position: number; readonly stamp: string }> {
    const [{ inserted, flushed, stamp }] = await this.connection.rows(END, namesOf(this.tables), 'end');
    const position = lsnOf(inserted!);
    if (position > lsnOf(flushed!)) this.flushSoon(position);
    return { position, stamp: stamp! };
  }

  private flushSoon(position: number): void {
    const { clock, scheduler } = this.time;
    this.wanted = position;
    if (this.isFlushDue) return;
    const flush = (): void => {
      this.isFlushDue = false;
      if (this.stream.reached >= this.wanted) return;
      this.flushedAtMs = clock.monotonicMs();
      this.connection.rows(FLUSH, [], 'flush').catch((error: TidelineError) => this.connection.close(error));
    };
    const restMs = this.flushedAtMs + FLUSH_EVERY_MS - clock.monotonicMs();
    if (restMs <= 0) return flush();
    this.isFlushDue = true;
    scheduler.after(restMs, flush);
  }
}
