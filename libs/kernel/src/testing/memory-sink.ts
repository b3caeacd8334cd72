import {
  TidelineError,
  type OutletChange,
  type OutletSink,
  type OutletTopic,
  type OutletWriter,
  type Scheduler,
} from '../index.js';

const PAGE_KEYS = 7;

type Row = readonly unknown[];

export interface MemoryTable {
  /** Changes with each truncation. */
  readonly file: number;
  readonly rows: Map<string, Row>;
  readonly positions: Map<number, { readonly claim: number; readonly position: string | null }>;
}

/** The tables that outlets write, by their names. A table exists from its first use. */
export class MemoryTables {
  readonly byName = new Map<string, MemoryTable>();
  /** The changes that statements have carried, and the pages of keys that were read. */
  readonly work = { changes: 0, pages: 0 };
  /** Returns the time that one message takes to or from the tables, given the number of its changes. */
  latencyMs: (changes: number) => number = () => 1;
  /** Returns whether an answer is lost, after its statement has run. */
  losesAnswer = (): boolean => false;
  /** Sees each row that changes, before it does. */
  onChange: (table: string, key: string, before: Row | null, after: Row | null) => void = () => undefined;
  private numbers = 0;

  table(name: string): MemoryTable {
    if (!this.byName.has(name)) this.byName.set(name, { file: 0, rows: new Map(), positions: new Map() });
    return this.byName.get(name)!;
  }

  truncate(name: string): void {
    this.byName.set(name, { ...this.table(name), file: this.nextNumber(), rows: new Map() });
  }

  /** Returns the function that sets the table and its positions back to the present, as a restore or a lagging standby does. */
  save(name: string): () => void {
    const { file, rows, positions } = this.table(name);
    const saved = { file, rows: new Map(rows), positions: new Map(positions) };
    return () => void this.byName.set(name, saved);
  }

  nextNumber(): number {
    return ++this.numbers;
  }

  change(name: string, changes: readonly OutletChange[]): void {
    const { rows } = this.table(name);
    this.work.changes += changes.length;
    for (const { key, values } of changes) {
      const before = rows.get(key) ?? null;
      if (JSON.stringify(before) !== JSON.stringify(values)) this.onChange(name, key, before, values);
      if (values === null) rows.delete(key);
      else rows.set(key, values);
    }
  }
}

/** One process's way to the tables. A statement that was sent runs even if the process ends meanwhile. */
export class MemorySink implements OutletSink {
  readonly kind = 'postgres';

  constructor(
    private readonly tables: MemoryTables,
    private readonly schedulers: { readonly server: Scheduler; readonly client: Scheduler },
  ) {}

  open({ target }: OutletTopic): OutletWriter {
    const { tables } = this;
    const known: MemoryTable['positions'] = new Map();
    return {
      removalAdvice: 'remove the positions',
      inspect: () =>
        this.run(target, ({ file, positions }) => ({
          fingerprint: String(file),
          positions: new Map(Array.from(positions, ([partition, { position }]) => [partition, position])),
        })),
      claim: async (partition) => {
        const claimed = await this.run(target, ({ positions }) => {
          const row = { claim: tables.nextNumber(), position: positions.get(partition)?.position ?? null };
          positions.set(partition, row);
          return row;
        });
        known.set(partition, claimed);
        return claimed.position;
      },
      write: async (partition, changes, position) => {
        const expected = known.get(partition)!;
        const moved = { claim: expected.claim, position };
        const isMoved = await this.run(
          target,
          ({ positions }) => {
            const stored = positions.get(partition);
            if (stored?.claim !== expected.claim || stored.position !== expected.position) return false;
            positions.set(partition, moved);
            tables.change(target, changes);
            return true;
          },
          changes.length,
        );
        if (isMoved) known.set(partition, moved);
        return isMoved;
      },
      keys: (after) =>
        this.run(target, ({ rows }) => {
          tables.work.pages++;
          const keys = [...rows.keys()].filter((key) => after === null || key > after);
          return keys.toSorted().slice(0, PAGE_KEYS);
        }),
    };
  }

  close(): void {
    // There is no connection.
  }

  private run<Result>(name: string, statement: (table: MemoryTable) => Result, changes = 0): Promise<Result> {
    const { tables } = this;
    const { server, client } = this.schedulers;
    return new Promise((resolve, reject) => {
      server.after(tables.latencyMs(changes), () => {
        const result = statement(tables.table(name));
        const answer = (): void => resolve(result);
        const fail = (): void => reject(new TidelineError('not-ready', 'the connection has failed'));
        client.after(tables.latencyMs(0), tables.losesAnswer() ? fail : answer);
      });
    });
  }
}
