import assert, { AssertionError } from 'node:assert';
import type { MemoryCommit, MemoryDatabase } from '../../../../libs/kernel/src/testing/index.js';
import { ALL, WholeStatesChecker } from '../../checkers/whole-states.js';
import { ask } from '../rest-calls.js';
import type { SeededNode } from '../seeded-node.js';
import type { Simulation } from '../simulation.js';

/** The sum of `n` over the partitions of one table, and over three topics of two tables. They follow `SHOP_VIEWS`. */
export const SUMMING_VIEWS = `
  const summed = (source) => table(source).aggregate({ n: sum(({ n }) => n) });
  const also = (name) => (sums, other) => ({ ...sums, [name]: other?.n ?? 0 });
  export const oneTable = summed(accounts).view({ name: 'one-table', version: 1 });
  export const twoTables = summed(owners)
    .leftJoin(summed(accounts), () => 'all', also('accounts'))
    .leftJoin(summed(anns), () => 'all', also('anns'))
    .view({ name: 'two-tables', version: 1 });`;

/** The number of the statement that wrote a row is its `n`, so a sum of those numbers tells the states of a table apart. */
type Row = { readonly n: number; readonly owner?: string };
type Tables = Readonly<Record<'accounts' | 'owners', ReadonlyMap<string, Row>>>;

const sumOf = (rows: Iterable<Row>): number => [...rows].reduce((sum, { n }) => sum + n, 0);

const rowsOf = ({ accounts, owners }: Tables): Record<string, object | null> => {
  const anns = [...accounts.values()].filter(({ owner }) => owner === 'ann');
  const sums = { n: sumOf(owners.values()), accounts: sumOf(accounts.values()), anns: sumOf(anns) };
  return { 'one-table': accounts.size > 0 ? { n: sums.accounts } : null, 'two-tables': owners.size > 0 ? sums : null };
};

const copyOf = ({ accounts, owners }: Tables) => ({ accounts: new Map(accounts), owners: new Map(owners) });

const afterChanges = (before: Tables, { changes }: MemoryCommit): Tables => {
  const tables = copyOf(before);
  for (const change of changes) {
    const rows = tables[change.origin as keyof Tables] as Map<string, Row> | undefined;
    if (change.kind === 'truncate') rows?.clear();
    if (change.kind === 'delete') rows?.delete(change.key);
    if (change.kind !== 'put') continue;
    rows?.delete(change.formerKey);
    rows?.set(change.key, change.row as Row);
  }
  return tables;
};

/**
 * 90: each state of a view over followed tables is that of the database after some commit. A migration, or a write to a table that has left
 * the publication, is in no log. Until the intake notices it, the topics go on without it. So an earlier state counts too, if it has all
 * the changes that were logged since.
 */
export class DatabaseStates {
  readonly checker: WholeStatesChecker;
  private readonly allowed = new Set<string>();
  /** The tables after each commit, followed by their versions that lack a change which was not logged. */
  private readonly versionsAfter = new WeakMap<MemoryCommit, readonly Tables[]>();

  constructor(private readonly simulation: Simulation) {
    const { database } = simulation;
    this.checker = new WholeStatesChecker({
      views: Object.keys(rowsOf(this.tables)),
      isWhole: (view, row) => this.allowed.has(`${view} ${row}`),
      fail: (_problem, message) => simulation.fail(new AssertionError({ message })),
    });
    simulation.onViewHost = (node, host) => this.checker.follow(node, host);
    this.allow(this.tables);
    this.followCommits(database);
  }

  /** Reads a view on the node, which may fail. */
  async read(node: SeededNode): Promise<void> {
    const view = this.simulation.pick(Object.keys(this.checker.rowCounts));
    const consistency = this.simulation.pick(['stale', 'default'] as const);
    const query = consistency === 'stale' ? '?consistency=stale' : '';
    const answer = await ask(node, `/v1/views/${view}/entries/${ALL}${query}`).catch(() => null);
    if (answer?.status === 200) this.checker.read(consistency, view, answer.text);
    else if (answer?.json.code === 'unknown-entry') this.checker.read(consistency, view, 'null');
  }

  /** Checks that every node has come to the last state. The database must be idle. */
  async end(nodes: readonly SeededNode[]): Promise<void> {
    for (const node of nodes)
      for (const [view, row] of Object.entries(rowsOf(this.tables))) {
        const { status, json } = await ask(node, `/v1/views/${view}/entries/${ALL}`);
        assert.deepEqual(
          json.code === 'unknown-entry' ? null : json,
          row,
          `in the end ${view} differs on ${node.name}: ${status} ${JSON.stringify(json)}`,
        );
      }
  }

  private get tables(): Tables {
    const rows = (name: string) => this.simulation.database.table(name).rows as Map<string, Row>;
    return { accounts: rows('accounts'), owners: rows('owners') };
  }

  private allow(tables: Tables): void {
    for (const [view, row] of Object.entries(rowsOf(tables))) this.allowed.add(`${view} ${JSON.stringify(row)}`);
  }

  private followCommits(database: MemoryDatabase): void {
    const commit = database.commit.bind(database);
    database.commit = (work) => {
      const before = this.versionsAfter.get(database.log.at(-1)!) ?? [];
      const committed = commit(work);
      const versions = [copyOf(this.tables), ...before.map((tables) => afterChanges(tables, committed))];
      const different = new Map(versions.map((tables) => [JSON.stringify(rowsOf(tables)), tables]));
      this.versionsAfter.set(committed, [...different.values()]);
      for (const tables of different.values()) this.allow(tables);
      return committed;
    };
  }
}
