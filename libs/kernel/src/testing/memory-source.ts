import {
  TidelineError,
  pause,
  randomBelow,
  randomChance,
  type ChangeSink,
  type ChangeStream,
  type FollowedTopic,
  type Inspection,
  type IntakeSource,
  type PartialRow,
  type Scheduler,
  type SessionTopic,
  type SourceChange,
  type SourceClaim,
  type SourceEnd,
  type SourceFigures,
  type SourceSession,
  type TableSnapshot,
} from '../index.js';
import type { Backend, LoggedChange, MemoryCommit, MemoryDatabase, MemoryRow } from './memory-database.js';

/** The most calls of the sink in one turn. So many may follow a `pause`. */
const CALLS_PER_TURN_MAX = 16;
/** The share of confirmations that the slot saves at once. */
const SAVE_CHANCE = 0.2;
const POLL_MS = 50;

type SinkCall = (sink: ChangeSink) => void;

const failure = (message: string): TidelineError => new TidelineError('not-ready', message);

const textOf = ({ fields }: FollowedTopic, valueOf: (column: string, field: string) => unknown): string =>
  JSON.stringify(Object.fromEntries(fields.map(({ name, column }) => [name, valueOf(column ?? name, name) ?? null])));

/** Reads a row as its table has it now, with the end of the log. */
type RowReader = (origin: string, key: string) => Promise<[MemoryRow | undefined, number]>;

const callsOf = (topic: FollowedTopic, logged: LoggedChange, read: RowReader): SinkCall[] => {
  const give =
    (change: Omit<SourceChange, 'topic'>): SinkCall =>
    (sink) =>
      sink.change({ topic: topic.name, ...change });
  if (logged.origin !== topic.origin) return [];
  if ('event' in logged)
    return logged.kind === topic.kind ? [give({ ...logged.event, value: JSON.stringify(logged.event.value) })] : [];
  if (topic.kind !== 'table') return [];
  if (logged.kind === 'truncate') return [(sink) => sink.truncate(topic.name)];
  if (logged.kind === 'delete') return [give({ key: logged.key, value: null })];
  const { key, formerKey, row, leftOut } = logged;
  const complete = (former: string): string => {
    const fields = JSON.parse(former) as MemoryRow;
    return textOf(topic, (column, field) => (leftOut.includes(column) ? fields[field] : row[column]));
  };
  const readCurrent: PartialRow['readCurrent'] = async () => {
    const [current, position] = await read(topic.origin, key);
    if (!current) return null;
    // The source for PostgreSQL can compare only the columns that the update carries, so this one ignores the others too.
    const isLater = Object.keys(row).some((column) => !leftOut.includes(column) && row[column] !== current[column]);
    return { value: textOf(topic, (column) => current[column]), isLater, position };
  };
  const isPartial = topic.fields.some(({ name, column }) => leftOut.includes(column ?? name));
  const put = give({
    key,
    value: isPartial ? { formerKey, length: 0, complete, readCurrent } : textOf(topic, (column) => row[column]),
  });
  return formerKey === key ? [put] : [put, give({ key: formerKey, value: null })];
};

/** One direction of a session. Tasks arrive in their order, and run on the receiver's scheduler. */
class Channel {
  private readonly tasks: (() => void)[] = [];

  constructor(
    private readonly source: MemorySource,
    private readonly receiver: Scheduler,
  ) {}

  send(task: () => void): void {
    const { latencyMsMax, options } = this.source.database;
    this.tasks.push(task);
    this.receiver.after(randomBelow(options.rng, 100 * latencyMsMax) / 100, this.deliver);
  }

  private readonly deliver = (): void => {
    if (this.source.isCut) this.receiver.after(POLL_MS, this.deliver);
    else this.tasks.shift()!();
  };
}

/** The receiving end of a stream, which keeps what arrives during a pause. */
class Receiver {
  private calls: SinkCall[] = [];
  private isPaused = false;
  private isPlanned = false;

  constructor(
    private readonly session: MemorySession,
    private readonly sink: ChangeSink,
  ) {}

  receive(calls: readonly SinkCall[]): void {
    this.calls = this.calls.concat(calls);
    this.plan();
  }

  setPaused(isPaused: boolean): void {
    this.isPaused = isPaused;
    this.plan();
  }

  private plan(): void {
    if (this.isPlanned || this.isPaused || this.calls.length === 0) return;
    const { scheduler, database } = this.session.source;
    this.isPlanned = true;
    scheduler.after(0, () => {
      this.isPlanned = false;
      if (this.isPaused) return;
      for (const call of this.calls.splice(0, 1 + randomBelow(database.options.rng, CALLS_PER_TURN_MAX)))
        if (this.session.reason === null) call(this.sink);
      this.plan();
    });
  }
}

/** Both ends of a session. The node learns of its end only after all that was sent before. */
class MemorySession implements SourceSession, Backend {
  readonly ended: Promise<Error>;
  /** Why the session has ended, once the node knows it. */
  reason: Error | null = null;
  holdup: string | null = null;
  wake: () => void = () => undefined;
  private readonly database: MemoryDatabase;
  private readonly up: Channel;
  private readonly down: Channel;
  private readonly rejections = new Set<(reason: Error) => void>();
  private inspected = new Map<string, Inspection>();
  private isTerminated = false;
  private isStreaming = false;

  constructor(
    readonly source: MemorySource,
    private readonly topics: readonly FollowedTopic[],
  ) {
    this.database = source.database;
    this.up = new Channel(source, this.database.options.scheduler);
    this.down = new Channel(source, source.scheduler);
    this.ended = new Promise((resolve) => this.rejections.add(resolve));
  }

  /** A claim ends only the session that streams, as in PostgreSQL. */
  claim(knownIdentity: string | null): Promise<SourceClaim> {
    return this.ask(() => {
      const { slot, identity, end } = this.database;
      if (slot !== null && knownIdentity === null) throw failure('the slot belongs to another cluster');
      this.holder?.terminate('another session has claimed the slot');
      return {
        identity,
        forkedAt: this.database.forks.get(knownIdentity!) ?? null,
        keptFrom: slot?.confirmed ?? null,
        end,
      };
    });
  }

  async renew(): Promise<number> {
    await this.release();
    return this.askAfterOpenTransactions(() => {
      if (this.database.slot !== null) throw failure('the slot exists');
      this.database.advance(1);
      const { end } = this.database;
      this.database.slot = { confirmed: end, saved: end };
      return end;
    });
  }

  inspect(): Promise<ReadonlyMap<string, Inspection>> {
    return this.ask(() => {
      for (const { kind, origin } of this.topics) {
        const table = kind === 'messages' ? undefined : this.database.tables.get(origin);
        if (table?.publication === null && table.problem === null)
          this.database.commit((transaction) => transaction.publish(origin, true));
      }
      return (this.inspected = new Map(this.topics.map((topic) => [topic.name, this.inspectionOf(topic)])));
    });
  }

  stream({ from, confirmed }: { readonly from: number; readonly confirmed: number }, sink: ChangeSink): ChangeStream {
    const { database } = this;
    const receiver = new Receiver(this, sink);
    const topics = this.topics.filter(({ name, kind }) => kind !== 'table' || this.inspected.get(name)?.fingerprint);
    this.tell(() => {
      if (database.slot === null) return this.terminate('the slot does not exist');
      if (this.holder !== undefined) return this.terminate('the slot is in use');
      this.isStreaming = true;
      // PostgreSQL silently begins at the confirmed position if it is asked for an earlier one.
      let sentUpTo = Math.max(from, database.slot.confirmed);
      this.wake = () => {
        const { log, end } = database;
        const commits = log.slice(log.findLastIndex(({ position }) => position < sentUpTo) + 1);
        const calls = [
          ...commits.flatMap((commit) => this.callsOf(topics, commit)),
          (each: ChangeSink) => each.reach(end),
        ];
        sentUpTo = Math.max(sentUpTo, end);
        this.down.send(() => receiver.receive(calls));
      };
      this.wake();
    });
    const confirm = (position: number): void =>
      this.tell(() => {
        const { slot, options } = database;
        if (slot === null || position <= slot.confirmed) return;
        database.onConfirm(position);
        slot.confirmed = position;
        if (randomChance(options.rng, SAVE_CHANCE)) slot.saved = position;
      });
    confirm(confirmed);
    return { pause: () => receiver.setPaused(true), resume: () => receiver.setPaused(false), confirm };
  }

  end(): Promise<SourceEnd> {
    return this.ask(() => ({
      position: this.database.end,
      isInspected: this.topics.every((topic) => this.isAsInspected(topic)),
    }));
  }

  async isInspected(): Promise<boolean> {
    return (await this.end()).isInspected;
  }

  async snapshot(name: string): Promise<TableSnapshot> {
    const { database } = this;
    const topic = this.topics.find((each) => each.name === name)!;
    const check = (): void => {
      if (!this.isAsInspected(topic)) throw failure(`the table ${topic.origin} has changed`);
    };
    const delay = async (): Promise<void> => {
      const { slowFetchMsMax, options } = database;
      if (slowFetchMsMax > 0) await pause(this.source.scheduler, randomBelow(options.rng, slowFetchMsMax));
    };
    await delay();
    return this.askAfterOpenTransactions(() => {
      check();
      database.advance(1);
      const rows = Array.from(database.table(topic.origin).rows, ([key, row]) => ({
        key,
        value: textOf(topic, (column) => row[column]),
      }));
      let isClosed = false;
      const fetch = (): typeof rows => {
        if (isClosed) throw failure('the snapshot is closed');
        check();
        return rows.splice(0, database.slowFetchMsMax > 0 ? 1 : database.rowsPerFetch);
      };
      return {
        position: database.end,
        next: () => delay().then(() => this.ask(fetch)),
        close: () => (isClosed = true),
      };
    });
  }

  figures(): Promise<SourceFigures> {
    return this.ask(() => {
      const { end, slot, warnings } = this.database;
      return { end, retainedBytes: slot && end - slot.confirmed, warnings };
    });
  }

  release(): Promise<void> {
    return this.ask(() => {
      if (this.holder !== undefined) throw failure('the slot is in use');
      this.database.slot = null;
    });
  }

  close(): void {
    this.tell(() => this.terminate('the session is closed'));
    this.fail('the session is closed');
  }

  terminate(reason: string): void {
    this.isTerminated = true;
    this.database.backends.delete(this);
    this.down.send(() => this.fail(reason));
  }

  private get holder(): Backend | undefined {
    return [...this.database.backends].find((each) => each instanceof MemorySession && each.isStreaming);
  }

  private fail(reason: string): void {
    this.reason ??= failure(reason);
    for (const reject of this.rejections) reject(this.reason);
    this.rejections.clear();
  }

  private callsOf(topics: readonly FollowedTopic[], { position, end, time, changes }: MemoryCommit): SinkCall[] {
    const { database } = this;
    const read: RowReader = async (origin, key) => {
      if (database.lookupMs > 0) await pause(this.source.scheduler, database.lookupMs);
      return this.ask(() => [database.table(origin).rows.get(key), database.end]);
    };
    const calls = changes.flatMap((change) => topics.flatMap((topic) => callsOf(topic, change, read)));
    return changes.length === 0 ? [] : [(sink) => sink.begin(position, time), ...calls, (sink) => sink.reach(end)];
  }

  private inspectionOf({ kind, origin, fields }: FollowedTopic): Inspection {
    if (kind === 'messages') return { fingerprint: origin, problem: null, rowsEstimate: null };
    const table = this.database.tables.get(origin);
    if (table === undefined) return { fingerprint: null, problem: `${origin} does not exist`, rowsEstimate: null };
    const { problem, publication, file, rows } = table;
    const parts = kind === 'table' ? [origin, publication, file, fields] : [origin, publication];
    const isGiven = publication !== null && (problem === null || kind === 'outbox');
    return { fingerprint: isGiven ? JSON.stringify(parts) : null, problem, rowsEstimate: rows.size };
  }

  private isAsInspected(topic: FollowedTopic): boolean {
    const [last, { fingerprint, problem }] = [this.inspected.get(topic.name), this.inspectionOf(topic)];
    return last?.fingerprint === fingerprint && last.problem === problem;
  }

  /** Runs the work in the database, unless the session has ended there. */
  private tell(work: () => void): void {
    if (this.reason !== null) return;
    this.up.send(() => {
      if (this.isTerminated) return;
      if (this.database.isDown) return this.terminate('the connection is refused');
      this.database.backends.add(this);
      work();
    });
  }

  private ask<Answer>(work: () => Answer): Promise<Answer> {
    return new Promise((resolve, reject) => {
      if (this.reason !== null) return reject(this.reason);
      const answer = (settle: () => void): void => this.down.send(() => this.rejections.delete(reject) && settle());
      this.rejections.add(reject);
      this.tell(() => {
        try {
          const result = work();
          answer(() => resolve(result));
        } catch (error) {
          if (!(error instanceof TidelineError)) throw error;
          answer(() => reject(error));
        }
      });
    });
  }

  private async askAfterOpenTransactions<Answer extends object | number>(work: () => Answer): Promise<Answer> {
    for (;;) {
      const answer = await this.ask(() => (this.database.hasOpenTransaction ? null : work()));
      this.holdup = answer === null ? 'an open transaction' : null;
      if (answer !== null) return answer;
      await new Promise<void>((resolve) => this.source.scheduler.after(POLL_MS, resolve));
    }
  }
}

/** One node's way to a `MemoryDatabase`. Its answers and changes arrive on that node's scheduler, so they wait while the node is paused. */
export class MemorySource implements IntakeSource {
  readonly kind = 'postgres';
  readonly label = 'memory';
  /** While it is true, nothing passes in either direction, and nothing is lost. */
  isCut = false;
  /** The sessions that have not ended, as far as the node knows. */
  openSessions = 0;

  constructor(
    readonly database: MemoryDatabase,
    readonly scheduler: Scheduler = database.options.scheduler,
  ) {}

  open(topics: readonly SessionTopic[]): SourceSession {
    const session = new MemorySession(
      this,
      topics.map(({ follows }) => follows),
    );
    this.openSessions++;
    void session.ended.then(() => this.openSessions--);
    return session;
  }
}
