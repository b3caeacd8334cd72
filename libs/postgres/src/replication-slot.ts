import { TidelineError, roughByteSize, type SourceFigures } from '#kernel';
import type { PostgresConnection } from './connection.js';
import { lsnOf } from './pgoutput.js';
import { APPLICATION_PREFIX } from './server-checks.js';

/** Without a limit, a slot is reported from this size on. */
const LARGE_BYTES = 1024 ** 3;
const TERMINATION_MS = 5_000;

const HOLDERS = `
  select slot_name, active_pid, application_name, confirmed_flush_lsn, database, database = current_database() is_here,
    wal_status = 'lost' or to_jsonb(s) ->> 'invalidation_reason' is not null is_lost
  from pg_replication_slots s left join pg_stat_activity on pid = active_pid
  where slot_name = $1 or starts_with(slot_name, $1 || '_copy_') and temporary`;

const FIGURES = `
  select pg_current_wal_flush_lsn() as end, pg_current_wal_lsn() - restart_lsn retained, safe_wal_size,
    current_setting('max_slot_wal_keep_size') keep_size, active_pid, wait_event_type, wait_event,
    case when wait_event_type = 'Lock' then array_to_string(pg_blocking_pids(pid), ', ') end blockers
  from (values (0)) one left join pg_replication_slots on slot_name = $1 left join pg_stat_activity on pid = active_pid`;

/** The slots of `synchronized_standby_slots` that lack a part of the log. */
const AWAITED_STANDBYS = `
  select name, case
      when slot_name is null then 'does not exist'
      when slot_type <> 'physical' then 'is not physical'
      when invalidation_reason is not null then 'is lost'
      when not active then 'has no standby connected'
      else 'lags' end state
  from regexp_split_to_table(lower(current_setting('synchronized_standby_slots')), '[\\s",]+') name
    left join pg_replication_slots on slot_name = name
  where name <> '' and (slot_type = 'physical' and restart_lsn >= pg_current_wal_flush_lsn()) is not true
  order by active nulls first, restart_lsn`;

const foreign = (slot: string, whose: string, further = ''): TidelineError =>
  new TidelineError('not-ready', `the slot ${slot} ${whose}. Give this cluster its own with --postgres-slot${further}`);

/** The slot in which PostgreSQL keeps the changes for one cluster. Its name has only letters, digits and underscores. */
export class ReplicationSlot {
  constructor(
    private readonly connection: PostgresConnection,
    readonly name: string,
    /** The `application_name` of this cluster's intake. */
    private readonly application: string,
  ) {}

  /**
   * Ends the connections of this cluster's earlier runs, which may be those of a paused node. Returns the position from which the slot has
   * all transactions, or null if it is missing or lost. @throws (rejects) TidelineError if it exists without being known, or is in use
   */
  async claim(isKnown: boolean, adviceIfUnknown = ''): Promise<number | null> {
    const { connection, name, application } = this;
    const holders = await connection.rows(HOLDERS, [name]);
    const own = holders.find(({ slot_name }) => slot_name === name);
    if (own !== undefined && own['is_here'] !== 't')
      throw foreign(
        name,
        `belongs to ${own['database'] === null ? 'a standby' : `the database ${own['database']}`} of the same server`,
      );
    // A backend that is just ending has no name any more.
    const user = own?.['application_name'] ?? application;
    if (user !== application)
      throw user.startsWith(APPLICATION_PREFIX)
        ? foreign(
            name,
            'is in use by another cluster',
            '. But if the other cluster was restored from a backup of this one, stop that cluster, or start it without --postgres',
          )
        : foreign(name, `is in use by process ${own!['active_pid']}`);
    if (own !== undefined && !isKnown)
      throw foreign(
        name,
        'exists, and is not of this cluster',
        `${adviceIfUnknown || '.'} If the slot's cluster is gone, for example because its data folder was deleted, run: SELECT pg_drop_replication_slot('${name}');`,
      );
    const earlier = holders
      .filter(({ application_name }) => application_name === application)
      .map(({ active_pid }) => Number(active_pid));
    await this.terminate(earlier);
    // An earlier run may have confirmed more in the meantime.
    const slot =
      earlier.length === 0 ? own : (await connection.rows(HOLDERS, [name])).find(({ slot_name }) => slot_name === name);
    const confirmed = slot?.['is_lost'] === 't' ? null : slot?.['confirmed_flush_lsn'];
    return confirmed ? lsnOf(confirmed) : null;
  }

  async drop(): Promise<void> {
    await this.connection.rows(
      'select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = $1',
      [this.name],
    );
  }

  async figures(): Promise<SourceFigures> {
    const [{ end, retained, safe_wal_size: safe, keep_size: limit, ...sender }] = await this.connection.rows(FIGURES, [
      this.name,
    ]);
    const retainedBytes = retained === null ? null : Math.max(0, Number(retained));
    const isLarge = (retainedBytes ?? 0) > (safe === null ? LARGE_BYTES : Math.max(Number(safe), 64 * 1024 ** 2));
    const large = `the slot ${this.name} keeps ${roughByteSize(retainedBytes ?? 0)} of PostgreSQL's log${safe === null ? '' : `, and is lost above ${limit}`}`;
    const detail = `${large}: the intake is behind, or a transaction has been open for long`;
    const obstacle = await this.obstacleOf(sender);
    return { end: lsnOf(end!), retainedBytes, warnings: isLarge ? [{ code: 'slot-large', detail }] : [], obstacle };
  }

  /** Says what keeps the server's process of the stream from sending the rest of the log. */
  private async obstacleOf(sender: Readonly<Record<string, string | null>>): Promise<string | null> {
    const { active_pid: pid, wait_event: event, wait_event_type: eventType, blockers } = sender;
    if (event === 'WaitForStandbyConfirmation') {
      const slots = (await this.connection.rows(AWAITED_STANDBYS)).map(({ name, state }) => `slot ${name} ${state}`);
      return (
        `PostgreSQL sends no change before the standbys of synchronized_standby_slots have it${slots.length > 0 ? `, and ${slots.join(', and ')}` : ''}. ` +
        "Let the standby catch up, or take its slot out of that setting and reload the server's configuration"
      );
    }
    const process = `PostgreSQL's process ${pid}, which sends the changes,`;
    if (eventType === 'Lock') return `${process} waits for a lock of process ${blockers}. End that transaction`;
    if (event === 'WalSenderWriteData') return 'PostgreSQL sends the changes faster than this node appends them';
    const isReading = pid !== null && (eventType === null || eventType === 'IO');
    return isReading ? `${process} is busy with the server's log, as after a large transaction` : null;
  }

  /** `pg_terminate_backend` with a timeout looks only ten times a second, and the backends of a run that has just ended are gone sooner. */
  private async terminate(pids: readonly number[]): Promise<void> {
    const { connection } = this;
    if (pids.length === 0) return;
    await connection.rows(
      'select pg_terminate_backend(active_pid) from pg_replication_slots where active_pid = any($1)',
      [pids],
    );
    const left = 'select from pg_replication_slots, pg_sleep(0.005) where active_pid = any($1)';
    for (let waitedMs = 0; (await connection.rows(left, [pids])).length > 0; waitedMs += 5)
      if (waitedMs > TERMINATION_MS)
        throw new TidelineError('not-ready', `process ${pids.join(', ')} does not give up the slot`);
  }
}
