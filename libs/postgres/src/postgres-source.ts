import { TidelineError, pause, type Clock, type Scheduler } from '#kernel';
import type { ChangeSink, ChangeStream, Inspection, IntakeSource, SessionTopic } from '#kernel';
import type { SourceClaim, SourceEnd, SourceFigures, SourceSession, TableSnapshot } from '#kernel';
import { PostgresConnection, labelOf, quotedName, quotedTable, sqlStateOf } from './connection.js';
import { textOfProblem, textOfProblems } from './database-problem.js';
import { LogEnd } from './log-end.js';
import { lsnOf } from './pgoutput.js';
import { Publication } from './publication.js';
import { ReplicationSlot } from './replication-slot.js';
import { ReplicationStream } from './replication-stream.js';
import { APPLICATION_PREFIX, serverProblemsOf, type ServerProblem } from './server-checks.js';
import { StreamLookups, type Encoding } from './stream-lookups.js';
import { TableInspector } from './table-inspector.js';
import { tableShapesOf } from './table-shapes.js';
import { CopiedTable } from './table-snapshot.js';

/** PostgreSQL cuts longer names. */
const APPLICATION_CHARS_MAX = 63;
/** A statement that waits for a lock may make the team's statements wait behind it. The commits need no standby. Planning a query of the catalog takes longer than running it. */
const CATALOG_SETTINGS = {
  lock_timeout: '200ms',
  synchronous_commit: 'local',
  jit: 'off',
  plan_cache_mode: 'force_generic_plan',
};
/** A shutdown of the server waits for each stream's confirmation, so the stream of a node that has stopped answering must end soon. */
const STREAM_SETTINGS = { lock_timeout: '0', wal_sender_timeout: '10s' };
/** The server ends the copy of a node that has stopped reading, which frees the table. */
const COPY_SETTINGS = { lock_timeout: '0', idle_in_transaction_session_timeout: '30s', tcp_user_timeout: '30s' };
/** A connection that holds a lock is looked at this often. */
const WATCH_EVERY_MS = 100;
/** A wait for open transactions is reported after this many looks. */
const LOOKS_UNREPORTED = 10;
const STREAM_POLL_MS = 2;
const UNDEFINED_FILE = '58P01';
const NO_FREE_SLOT = '53400';

const SERVER = `
  select current_setting('server_version_num') as version, getdatabaseencoding() as encoding,
    pg_encoding_max_length(pg_char_to_encoding(getdatabaseencoding())) char_bytes`;

const LOCKS = `
  select array_to_string(pg_blocking_pids($1), ', ') awaited,
    (select min(pid) from pg_locks where not granted and locktype = 'relation' and $1 = any(pg_blocking_pids(pid))) hindered`;

/** A copy of an earlier run may be that of a paused node, and has a lock on its table. Its slot is gone, so only its snapshot shows it. */
const END_COPIES = `
  select pg_terminate_backend(pid) from pg_stat_activity
  where application_name = $1 and datname = current_database() and backend_type = 'walsender' and backend_xmin is not null`;

export interface PostgresSourceOptions {
  readonly url: string;
  /** The name of the slot and of the publication. */
  readonly slot: string;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** An identity is the JSON of this list. A slot cannot decode the changes from before its publication was created. */
type Identity = [
  system: string,
  database: string,
  slot: string,
  timeline: string,
  publication: string | null,
  user: string,
];

/** A session has one connection for the catalog, one for the log's end, one for the stream, and one while it copies a table or alters the publication. */
class PostgresSession implements SourceSession {
  readonly ended: Promise<Error>;
  holdup: string | null = null;
  private resolveEnd!: (error: Error) => void;
  private isClosed = false;
  private readonly connections = new Set<PostgresConnection>();
  private readonly application: string;
  private readonly catalog: PostgresConnection;
  private readonly slot: ReplicationSlot;
  private readonly publication: Publication;
  private replication: PostgresConnection | null = null;
  private logEnd: LogEnd | null = null;
  private readonly inspector: TableInspector;
  private server!: { readonly version: number; readonly encoding: Encoding };

  constructor(
    private readonly options: PostgresSourceOptions,
    private readonly topics: readonly SessionTopic[],
    clusterId: string,
  ) {
    this.ended = new Promise((resolve) => (this.resolveEnd = resolve));
    this.application = `${APPLICATION_PREFIX}${clusterId}`.slice(0, APPLICATION_CHARS_MAX);
    this.catalog = this.needed(this.connect({ settings: CATALOG_SETTINGS }));
    this.slot = new ReplicationSlot(this.catalog, options.slot, this.application);
    this.publication = this.publicationNamed(options.slot);
    this.inspector = new TableInspector(this.catalog, this.publication, topics);
  }

  async claim(knownIdentity: string | null): Promise<SourceClaim> {
    const { catalog, slot, publication, topics } = this;
    if (topics.length > 0) await this.checkServer();
    const [{ version, encoding, char_bytes }] = await catalog.rows(SERVER);
    this.server = { version: Number(version), encoding: { name: encoding!, isSingleByte: char_bytes === '1' } };
    this.replication = this.needed(await this.connectForRows(STREAM_SETTINGS));
    const [{ systemid, dbname, timeline, xlogpos }] = await this.replication.rows('IDENTIFY_SYSTEM');
    const known = JSON.parse(knownIdentity ?? '[]') as Partial<Identity>;
    const [system, database, knownSlot, knownTimeline, knownPublication, user] = known;
    const found = await publication.describe();
    const isKnownServer = system === systemid && database === dbname;
    const hasSameNames = database === dbname && knownSlot === slot.name && user === this.application;
    // `pg_upgrade` gives the server a new id. It keeps the publication's comment, and from version 17 on the slot.
    const isUpgraded = hasSameNames && !isKnownServer && found?.comment === this.application;
    const upgradeAdvice = `. If the server has been through pg_upgrade, keep the slot by running: ${publication.commentOf(this.application)}`;
    const keptFrom = await slot.claim(
      (isKnownServer && knownSlot === slot.name) || isUpgraded,
      hasSameNames ? upgradeAdvice : undefined,
    );
    await catalog.rows(END_COPIES, [this.application]);
    // The cluster whose backup this one was restored from may still need its slot.
    if (isKnownServer && knownSlot !== slot.name && user === this.application) await this.releaseFormer(knownSlot!);
    const published =
      topics.length === 0 ? (found?.oid ?? null) : await publication.ensure(this.application, this.server.version);
    const identity: Identity = [systemid!, dbname!, slot.name, timeline!, published, this.application];
    const isPromoted =
      hasSameNames && isKnownServer && published === knownPublication && Number(timeline) > Number(knownTimeline);
    const forkedAt = isPromoted
      ? await this.endOfTimeline(knownTimeline!, Number(timeline))
      : isUpgraded
        ? keptFrom
        : null;
    return { identity: JSON.stringify(identity), forkedAt, keptFrom, end: lsnOf(xlogpos!) };
  }

  async renew(): Promise<number> {
    const connection = this.replication!;
    await this.slot.drop();
    const [{ pid }] = await connection.rows('select pg_backend_pid() pid');
    // With FAILOVER, a standby that has `sync_replication_slots` keeps a copy of the slot.
    const options = this.server.version >= 170_000 ? "(SNAPSHOT 'nothing', FAILOVER)" : 'NOEXPORT_SNAPSHOT';
    const created = connection.rows(
      `CREATE_REPLICATION_SLOT ${quotedName(this.slot.name)} LOGICAL pgoutput ${options}`,
    );
    void this.watch(connection, pid!, created, 'the new slot');
    return lsnOf((await created)[0]['consistent_point']!);
  }

  inspect(): Promise<ReadonlyMap<string, Inspection>> {
    return this.inspector.inspect();
  }

  stream(positions: { readonly from: number; readonly confirmed: number }, sink: ChangeSink): ChangeStream {
    const { options, inspector } = this;
    const { slot, scheduler } = options;
    const lookups = new StreamLookups(this.catalog, this.server.encoding, scheduler);
    const stream = new ReplicationStream(this.replication!, { slot, scheduler, inspector, lookups, sink }, positions);
    this.logEnd = new LogEnd(this.needed(this.connect({ settings: CATALOG_SETTINGS })), stream.changes, options);
    inspector.untilStreamed = async () => {
      const { position } = await this.end();
      while (stream.changes.reached < position && stream.isFlowing && !this.isClosed)
        await pause(scheduler, STREAM_POLL_MS);
    };
    return stream;
  }

  async end(): Promise<SourceEnd> {
    const { last } = this.inspector;
    const { position, stamp } = await this.logEnd!.ask(last.watched);
    return { position, isInspected: stamp === last.stamp };
  }

  async isInspected(): Promise<boolean> {
    const { last } = this.inspector;
    return (await this.logEnd!.stamp(last.watched)) === last.stamp;
  }

  async snapshot(name: string): Promise<TableSnapshot> {
    const { shape, baseline } = this.inspector.tableOf(name)!;
    const { topic } = shape;
    const connection = await this.connectForRows(COPY_SETTINGS);
    try {
      const [{ pid }] = await connection.rows('select pg_backend_pid() pid');
      void this.watch(connection, pid!, connection.ended, `the copy of table ${topic.origin}`);
      await connection.rows('begin read only isolation level repeatable read');
      const slot = quotedName(`${this.slot.name}_copy_${pid}`);
      const [{ consistent_point: point }] = await connection.rows(
        `CREATE_REPLICATION_SLOT ${slot} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT`,
      );
      // The transaction has its snapshot now. The slot would keep the log for as long as the copy takes, and the server would end the copy at its limit.
      await connection.rows(`DROP_REPLICATION_SLOT ${slot}`);
      // A table that was rewritten after the snapshot looks empty in it. With this lock, it cannot be rewritten any more.
      await connection.rows(`select from ${quotedTable(topic.origin)} limit 0`);
      const [now] = await tableShapesOf(this.catalog, this.slot.name, [topic]);
      const { baseline: current } = await this.inspector.compare(now, 0);
      // The baseline must also have every partition whose rows are copied.
      if (now.table?.files !== shape.table!.files || current?.fingerprint !== baseline!.fingerprint)
        throw new TidelineError('not-ready', 'the table has changed');
      return new CopiedTable(connection, shape, lsnOf(point!));
    } catch (thrown) {
      connection.close();
      if (sqlStateOf(thrown) !== NO_FREE_SLOT) throw thrown;
      const text =
        'it needs a further replication slot for a moment, and all are in use. Drop one that is unused, or raise max_replication_slots';
      throw new TidelineError('not-ready', text, { cause: thrown });
    }
  }

  async figures(): Promise<SourceFigures> {
    const ofServer = (await this.checkServer()).flatMap(({ code, ...problem }) =>
      code === undefined ? [] : { code, detail: textOfProblem(problem) },
    );
    const figures = await this.slot.figures();
    return { ...figures, warnings: [...ofServer, ...figures.warnings] };
  }

  async release(): Promise<void> {
    await this.slot.drop();
    await this.publication.drop();
  }

  close(reason = new TidelineError('not-ready', 'the session is closed')): void {
    this.isClosed = true;
    this.resolveEnd(reason);
    for (const connection of this.connections) connection.close(reason);
  }

  /** Returns the warnings. @throws (rejects) TidelineError if the server cannot be followed, or would take harm from that */
  private async checkServer(): Promise<ServerProblem[]> {
    const problems = await serverProblemsOf(this.catalog, this.slot.name);
    const stopping = problems.filter(({ stops }) => stops);
    if (stopping.length > 0) throw new TidelineError('not-ready', textOfProblems(stopping));
    return problems;
  }

  /** Returns the position at which the present timeline's history leaves an earlier one, or null if it does not descend from it. */
  private async endOfTimeline(earlier: string, present: number): Promise<number | null> {
    const [{ content }] = await this.replication!.rows(`TIMELINE_HISTORY ${present}`).catch((error: unknown) => {
      if (sqlStateOf(error) === UNDEFINED_FILE) return [{ content: '' }];
      throw error;
    });
    const [, end] =
      content!
        .split('\n')
        .map((line) => line.split('\t'))
        .find(([timeline]) => timeline === earlier) ?? [];
    return end === undefined ? null : lsnOf(end);
  }

  private publicationNamed(name: string): Publication {
    const connect = (): PostgresConnection => this.connect({ settings: CATALOG_SETTINGS });
    return new Publication({ catalog: this.catalog, clock: this.options.clock, connect }, name);
  }

  /** A database in SQL_ASCII would end the stream at any byte that is not UTF-8. So it sends its bytes as they are, and `textOfBytes` checks them. */
  private async connectForRows(settings: Record<string, string>): Promise<PostgresConnection> {
    const connection = this.connect({ isReplication: true, settings });
    if (this.server.encoding.name === 'SQL_ASCII') await connection.rows("SET client_encoding = 'SQL_ASCII'");
    return connection;
  }

  private connect(options: {
    readonly isReplication?: boolean;
    readonly settings: Record<string, string>;
  }): PostgresConnection {
    if (this.isClosed) throw new TidelineError('not-ready', 'the session is closed');
    const connection = new PostgresConnection(this.options.url, { ...options, name: this.application });
    this.connections.add(connection);
    void connection.ended.then(() => this.connections.delete(connection));
    return connection;
  }

  /** The session ends with this connection. */
  private needed(connection: PostgresConnection): PostgresConnection {
    void connection.ended.then((reason) => this.close(reason));
    return connection;
  }

  /** The slot of an earlier `--postgres-slot` would fill the disk. */
  private async releaseFormer(name: string): Promise<void> {
    const former = new ReplicationSlot(this.catalog, name, this.application);
    await former.claim(true);
    await former.drop();
    await this.publicationNamed(name).drop();
  }

  /** Until `done`, reports the processes that the connection waits for, and closes it as soon as a statement of the team waits for it. */
  private async watch(
    connection: PostgresConnection,
    pid: string,
    done: Promise<unknown>,
    what: string,
  ): Promise<void> {
    let isDone = false;
    const end = (): boolean => (isDone = true);
    done.then(end, end);
    for (let looks = 0; ;) {
      await pause(this.options.scheduler, WATCH_EVERY_MS);
      const [locks] = isDone ? [] : await this.catalog.rows(LOCKS, [pid]).catch(() => []);
      looks = locks?.['awaited'] ? looks + 1 : 0;
      this.holdup =
        looks > LOOKS_UNREPORTED ? `${what} waits for the open transaction of process ${locks['awaited']}` : null;
      if (locks === undefined) return;
      if (locks['hindered'] !== null)
        connection.close(
          new TidelineError(
            'not-ready',
            `it has given way to process ${locks['hindered']}, which needs a lock on the table`,
          ),
        );
    }
  }
}

export const postgresSourceOf = (options: PostgresSourceOptions): IntakeSource => ({
  kind: 'postgres',
  label: labelOf(options.url),
  open: (topics, clusterId) => new PostgresSession(options, topics, clusterId),
});
