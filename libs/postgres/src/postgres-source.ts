import { TidelineError, pause, toTidelineError, type Clock, type Scheduler } from '#kernel';
import type { ChangeSink, ChangeStream, FollowedTopic, Inspection, IntakeSource } from '#kernel';
import type { SourceClaim, SourceEnd, SourceFigures, SourceSession, TableSnapshot } from '#kernel';
import { PostgresConnection, labelOf, quotedName, quotedTable, quotedText } from './connection.js';
import { LogEnd } from './log-end.js';
import { PgoutputDecoder, feedbackOf, lsnOf, lsnText } from './pgoutput.js';
import { Publication } from './publication.js';
import { ReplicationSlot } from './replication-slot.js';
import { APPLICATION_PREFIX, serverProblemsOf } from './server-checks.js';
import { STAMP_OF_TABLES, namesOf } from './table-catalog.js';
import { tableShapesOf, textOfProblem, type TableShape } from './table-shapes.js';
import { CopiedTable } from './table-snapshot.js';
import { TopicChanges } from './topic-changes.js';

/** PostgreSQL cuts longer names. */
const APPLICATION_CHARS_MAX = 63;
/** A statement that waits for a lock may make the team's statements wait behind it. The commits need no standby. */
const CATALOG_SETTINGS = { lock_timeout: '200ms', synchronous_commit: 'local', jit: 'off' };
/** A shutdown of the server waits for each stream's confirmation, so the stream of a node that has stopped answering must end soon. */
const STREAM_SETTINGS = { lock_timeout: '0', wal_sender_timeout: '10s' };
/** The server ends the copy of a node that has stopped reading, which frees the table. */
const COPY_SETTINGS = { lock_timeout: '0', idle_in_transaction_session_timeout: '30s', tcp_user_timeout: '30s' };
/** A connection that holds a lock is looked at this often. */
const WATCH_EVERY_MS = 100;
/** A wait for open transactions is reported after this many looks. */
const LOOKS_UNREPORTED = 10;
/** A server that shuts down asks for an answer as soon as it has the last one. */
const ANSWER_DELAY_MS = 5;

const LOCKS = `
  select array_to_string(pg_blocking_pids($1), ', ') awaited,
    (select min(pid) from pg_locks where not granted and locktype = 'relation' and $1 = any(pg_blocking_pids(pid))) hindered`;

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

/** A session has one connection for the catalog, one for the log's end, one for the stream, and one for each copy. */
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
  private inspected: { readonly shapes: readonly TableShape[]; readonly stamp: string } = { shapes: [], stamp: '' };
  private lastInspection: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly options: PostgresSourceOptions,
    private readonly topics: readonly FollowedTopic[],
    clusterId: string,
  ) {
    this.ended = new Promise((resolve) => (this.resolveEnd = resolve));
    this.application = `${APPLICATION_PREFIX}${clusterId}`.slice(0, APPLICATION_CHARS_MAX);
    this.catalog = this.needed(this.connect({ settings: CATALOG_SETTINGS }));
    this.slot = new ReplicationSlot(this.catalog, options.slot, this.application);
    this.publication = new Publication(this.catalog, options.slot);
  }

  async claim(knownIdentity: string | null): Promise<SourceClaim> {
    const { catalog, slot, publication, topics } = this;
    const problems =
      topics.length === 0 ? [] : (await serverProblemsOf(catalog, slot.name)).filter(({ stops }) => stops);
    if (problems.length > 0) throw new TidelineError('not-ready', problems.map(textOfProblem).join(' · '));
    this.replication = this.needed(this.connect({ isReplication: true, settings: STREAM_SETTINGS }));
    const [{ systemid, dbname, timeline, xlogpos }] = await this.replication.rows('IDENTIFY_SYSTEM');
    const [system, database, knownSlot, , , user] = JSON.parse(knownIdentity ?? '[]') as Partial<Identity>;
    const isKnownServer = system === systemid && database === dbname;
    const keptFrom = await slot.claim(isKnownServer && knownSlot === slot.name);
    // The cluster whose backup this one was restored from may still need its slot.
    if (isKnownServer && knownSlot !== slot.name && user === this.application) await this.releaseFormer(knownSlot!);
    const published = topics.length === 0 ? await publication.oid() : await publication.ensure();
    const identity: Identity = [systemid!, dbname!, slot.name, timeline!, published, this.application];
    return { identity: JSON.stringify(identity), keptFrom, end: lsnOf(xlogpos!) };
  }

  async renew(): Promise<number> {
    const connection = this.replication!;
    await this.slot.drop();
    const [{ pid }] = await connection.rows('select pg_backend_pid() pid');
    const created = connection.rows(
      `CREATE_REPLICATION_SLOT ${quotedName(this.slot.name)} LOGICAL pgoutput NOEXPORT_SNAPSHOT`,
    );
    void this.watch(connection, pid!, created, 'the new slot');
    return lsnOf((await created)[0]['consistent_point']!);
  }

  inspect(): Promise<ReadonlyMap<string, Inspection>> {
    const inspected = this.lastInspection.then(async () => {
      // The stamp is older than the shapes, so a change between the two is found by the next question.
      const [{ stamp }] = await this.catalog.rows(`select ${STAMP_OF_TABLES} stamp`, namesOf(this.tables));
      const shapes = await this.publication.follow(this.topics);
      this.inspected = { shapes, stamp: stamp! };
      return new Map(this.topics.map((topic) => [topic.name, inspectionOf(topic, shapes)]));
    });
    this.lastInspection = inspected.catch(() => undefined);
    return inspected;
  }

  stream({ from, confirmed }: { readonly from: number; readonly confirmed: number }, sink: ChangeSink): ChangeStream {
    const { options, topics, slot } = this;
    let position = confirmed;
    const confirm = (next: number): void => stream.send(feedbackOf((position = Math.max(position, next))));
    const changes = new TopicChanges({ topics, shapes: this.inspected.shapes }, sink, () =>
      options.scheduler.after(ANSWER_DELAY_MS, () => confirm(0)),
    );
    const decoder = new PgoutputDecoder(changes);
    const settings = `proto_version '1', messages 'true', publication_names ${quotedText(quotedName(slot.name))}`;
    const stream = this.replication!.copyBoth(
      `START_REPLICATION SLOT ${quotedName(slot.name)} LOGICAL ${lsnText(from)} (${settings})`,
      (message) => {
        try {
          decoder.decode(message);
        } catch (thrown) {
          this.close(toTidelineError(thrown));
        }
      },
    );
    this.logEnd = new LogEnd(this.needed(this.connect({ settings: CATALOG_SETTINGS })), this.tables, changes, options);
    return { pause: stream.pause, resume: stream.resume, confirm };
  }

  async end(): Promise<SourceEnd> {
    const { position, stamp } = await this.logEnd!.ask();
    return { position, isInspected: stamp === this.inspected.stamp };
  }

  async snapshot(name: string): Promise<TableSnapshot> {
    const shape = this.inspected.shapes.find(({ topic }) => topic.name === name)!;
    const { topic } = shape;
    const connection = this.connect({ isReplication: true, settings: COPY_SETTINGS });
    try {
      const [{ pid }] = await connection.rows('select pg_backend_pid() pid');
      void this.watch(connection, pid!, connection.ended, `the copy of table ${topic.origin}`);
      await connection.rows('begin read only isolation level repeatable read');
      const slot = quotedName(`${this.slot.name}_copy_${pid}`);
      const [{ consistent_point: point }] = await connection.rows(
        `CREATE_REPLICATION_SLOT ${slot} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT`,
      );
      // A table that was rewritten after the snapshot looks empty in it. With this lock, it cannot be rewritten any more.
      await connection.rows(`select from ${quotedTable(topic.origin)} limit 0`);
      const [now] = await tableShapesOf(this.catalog, this.slot.name, [topic]);
      if (now.fingerprint === null || now.fingerprint !== shape.fingerprint)
        throw new TidelineError('not-ready', 'the table has changed');
      return new CopiedTable(connection, shape, lsnOf(point!));
    } catch (thrown) {
      connection.close();
      throw thrown;
    }
  }

  figures(): Promise<SourceFigures> {
    return this.slot.figures();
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

  private get tables(): string[] {
    return this.topics.filter(({ kind }) => kind !== 'messages').map(({ origin }) => origin);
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
    await new Publication(this.catalog, name).drop();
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

const inspectionOf = (topic: FollowedTopic, shapes: readonly TableShape[]): Inspection => {
  const shape = shapes.find((each) => each.topic === topic);
  if (shape === undefined) return { fingerprint: 'messages', problem: null, rowsEstimate: null };
  const { fingerprint, problems, table } = shape;
  const problem = problems.length === 0 ? null : problems.map(textOfProblem).join(' · ');
  return { fingerprint, problem, rowsEstimate: topic.kind === 'table' ? (table?.rowsEstimate ?? null) : null };
};

export const postgresSourceOf = (options: PostgresSourceOptions): IntakeSource => ({
  kind: 'postgres',
  label: labelOf(options.url),
  open: (topics, clusterId) => new PostgresSession(options, topics, clusterId),
});
