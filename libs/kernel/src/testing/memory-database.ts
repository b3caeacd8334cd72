import { assert, randomBelow, type Clock, type Rng, type Scheduler } from '../index.js';
import type { ClusterProblem } from '../problem-codes.js';

/** Positions are multiples of this, as in PostgreSQL's log. */
const ALIGNMENT = 8;

export type MemoryRow = Readonly<Record<string, unknown>>;

export interface MemoryEvent {
  readonly key: string | null;
  readonly type: string;
  readonly value: unknown;
}

export interface MemoryTable {
  readonly rows: Map<string, MemoryRow>;
  /** The columns that an update leaves out of the log unless it changes them. */
  readonly largeColumns: readonly string[];
  /** Changes with each migration. */
  file: number;
  /** The number of the table's entry in the publication. With null, its changes are not logged. */
  publication: number | null;
  /** Why the table cannot be followed. */
  problem: string | null;
}

/** One change in the log. Its origin is a table, or the prefix of a message. */
export type LoggedChange = { readonly origin: string } & (
  | {
      readonly kind: 'put';
      readonly key: string;
      readonly formerKey: string;
      readonly row: MemoryRow;
      readonly leftOut: readonly string[];
    }
  | { readonly kind: 'delete'; readonly key: string }
  | { readonly kind: 'truncate' }
  | { readonly kind: 'outbox' | 'messages'; readonly event: MemoryEvent }
);

export interface MemoryCommit {
  readonly position: number;
  /** The next commit may have this position. */
  readonly end: number;
  readonly time: number;
  readonly changes: readonly LoggedChange[];
}

export interface MemorySlot {
  confirmed: number;
  /** The confirmed position that a crash leaves. */
  saved: number;
}

/** The database's side of a session. */
export interface Backend {
  /** Tells that the log has grown. */
  wake(): void;
  terminate(reason: string): void;
}

export interface MemoryDatabaseOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
}

/** The statements of one transaction, which take effect at once. */
export class MemoryTransaction {
  readonly changes: LoggedChange[] = [];
  /** Each takes one effect back. They run from the last to the first. */
  readonly undos: (() => void)[] = [];

  constructor(private readonly database: MemoryDatabase) {}

  /** Inserts a row, or updates the one under `formerKey`. */
  put(origin: string, key: string, row: MemoryRow, formerKey = key): void {
    const { rows, largeColumns } = this.database.table(origin);
    assert(formerKey === key || (rows.has(formerKey) && !rows.has(key)), 'a row moves only to a free key');
    const former = rows.get(formerKey);
    const leftOut = largeColumns.filter((column) => former !== undefined && former[column] === row[column]);
    this.store(rows, formerKey, undefined);
    this.store(rows, key, row);
    this.log({ kind: 'put', origin, key, formerKey, row, leftOut });
  }

  delete(origin: string, key: string): void {
    const { rows } = this.database.table(origin);
    if (!rows.has(key)) return;
    this.store(rows, key, undefined);
    this.log({ kind: 'delete', origin, key });
  }

  truncate(origin: string): void {
    const { rows } = this.database.table(origin);
    for (const key of rows.keys()) this.store(rows, key, undefined);
    this.log({ kind: 'truncate', origin });
  }

  /** Rewrites the table, and logs no row. A row for which `rewrite` returns nothing is gone. */
  migrate(origin: string, rewrite: (row: MemoryRow, key: string) => MemoryRow | undefined): void {
    const table = this.database.table(origin);
    for (const [key, row] of table.rows) this.store(table.rows, key, rewrite(row, key));
    this.alter(table, 'file', this.database.end);
  }

  /** Adds the table to the publication, or takes it out. */
  publish(origin: string, isPublished: boolean): void {
    this.alter(this.database.table(origin), 'publication', isPublished ? this.database.end : null);
  }

  insertEvent(origin: string, event: MemoryEvent): void {
    this.log({ kind: 'outbox', origin, event });
  }

  emitMessage(origin: string, event: MemoryEvent): void {
    this.changes.push({ kind: 'messages', origin, event });
  }

  private log(change: LoggedChange): void {
    if (this.database.table(change.origin).publication !== null) this.changes.push(change);
  }

  private store(rows: Map<string, MemoryRow>, key: string, row: MemoryRow | undefined): void {
    const former = rows.get(key);
    const set = (value: MemoryRow | undefined): unknown => (value ? rows.set(key, value) : rows.delete(key));
    set(row);
    this.undos.push(() => set(former));
  }

  private alter<Name extends 'file' | 'publication'>(table: MemoryTable, name: Name, value: MemoryTable[Name]): void {
    const former = table[name];
    table[name] = value;
    this.undos.push(() => (table[name] = former));
  }
}

/** A database in memory with a log and one slot, which behaves like PostgreSQL where an intake can tell. `MemorySource` connects to it. */
export class MemoryDatabase {
  readonly tables = new Map<string, MemoryTable>();
  /** All commits of the present history, also those that the slot has let go. */
  readonly log: (MemoryCommit & Pick<MemoryTransaction, 'undos'>)[] = [];
  readonly backends = new Set<Backend>();
  slot: MemorySlot | null = null;
  end = 1024;
  /** While it is true, new sessions fail. */
  isDown = false;
  /** Each message of a session takes a random time up to this. */
  latencyMsMax = 1;
  /** The most rows that one call of a snapshot gives. */
  rowsPerFetch = 100;
  /** Above zero, a snapshot gives one row at a time, and it and each row take a random time up to this. */
  slowFetchMsMax = 0;
  /** The time that it takes to read the row of a change that lacks its large values. */
  lookupMs = 0;
  /** The difference of the database's clock from the one that it was given. */
  clockOffsetMs = 0;
  /** While it is true, new slots and snapshots wait. */
  hasOpenTransaction = false;
  warnings: readonly ClusterProblem[] = [];
  /** Gets each position that moves the slot, before it does. */
  onConfirm: (position: number) => void = () => undefined;
  /** The position at which the present history has left that of each earlier identity. */
  readonly forks = new Map<string, number>();
  private timeline = 1;

  constructor(readonly options: MemoryDatabaseOptions) {}

  get identity(): string {
    return `memory/${this.timeline}`;
  }

  get time(): number {
    return this.options.clock.wallMs() + this.clockOffsetMs;
  }

  /** Creates a table, which may also serve as an outbox. */
  createTable(name: string, largeColumns: readonly string[] = []): void {
    this.tables.set(name, { rows: new Map(), largeColumns, file: this.end, publication: null, problem: null });
    this.advance(ALIGNMENT);
  }

  table(name: string): MemoryTable {
    const table = this.tables.get(name);
    assert(table !== undefined, `the table ${name} exists`);
    return table;
  }

  commit(work: (transaction: MemoryTransaction) => void): MemoryCommit {
    const transaction = new MemoryTransaction(this);
    work(transaction);
    const { changes, undos } = transaction;
    // A commit follows the last one directly if its changes were logged before that one.
    const position = this.end + ALIGNMENT * randomBelow(this.options.rng, 2) * changes.length;
    const commit = { position, end: position + ALIGNMENT, time: this.time, changes, undos };
    this.log.push(commit);
    this.advance(commit.end - this.end);
    return commit;
  }

  /** Lets the log grow by something that no topic follows. */
  advance(bytes: number): void {
    this.end += ALIGNMENT * Math.ceil(bytes / ALIGNMENT);
    for (const backend of this.backends) backend.wake();
  }

  breakSessions(reason = 'the connection is reset'): void {
    for (const backend of this.backends) backend.terminate(reason);
  }

  /** Ends all sessions, and sets the slot back to the position that it last saved. No commit is lost. */
  crash(): void {
    this.breakSessions('the database has crashed');
    if (this.slot !== null) this.slot.confirmed = this.slot.saved;
  }

  loseSlot(): void {
    this.breakSessions('the slot is lost');
    this.slot = null;
  }

  /** Promotes a standby, which lacks the commits from this position on. It may have a copy of the slot. */
  failOver(position = this.end, slot: MemorySlot | null = null): void {
    this.restore(position, slot);
    this.forks.set(this.identity, position);
    this.timeline++;
  }

  /** Goes back to the state at this position, under the same identity. A copy of the disk has the slot, and a base backup does not. */
  restore(position: number, slot: MemorySlot | null = null): void {
    this.breakSessions('the database is shutting down');
    while (this.log.length > 0 && this.log.at(-1)!.position >= position)
      for (const undo of this.log.pop()!.undos.toReversed()) undo();
    for (const [identity, fork] of this.forks) this.forks.set(identity, Math.min(fork, position));
    [this.end, this.slot] = [position, slot];
  }
}
