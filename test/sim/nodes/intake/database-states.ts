import assert, { AssertionError } from 'node:assert';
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

const sumOf = (rows: readonly Row[]): number => rows.reduce((sum, { n }) => sum + n, 0);

/** 90: each state of a view over followed tables is that of the database after some commit. */
export class DatabaseStates {
  readonly checker: WholeStatesChecker;
  private readonly allowed = new Set<string>();

  constructor(private readonly simulation: Simulation) {
    const { database } = simulation;
    this.checker = new WholeStatesChecker({
      views: Object.keys(this.rows),
      isWhole: (view, row) => this.allowed.has(`${view} ${row}`),
      fail: (_problem, message) => simulation.fail(new AssertionError({ message })),
    });
    simulation.onViewHost = (node, host) => this.checker.follow(node, host);
    this.allowPresentRows();
    const commit = database.commit.bind(database);
    database.commit = (work) => {
      const committed = commit(work);
      this.allowPresentRows();
      return committed;
    };
  }

  /** Reads a view on the node, which may fail. */
  async read(node: SeededNode, consistency: 'stale' | 'default'): Promise<void> {
    const view = this.simulation.pick(Object.keys(this.rows));
    const query = consistency === 'stale' ? '?consistency=stale' : '';
    const answer = await ask(node, `/v1/views/${view}/entries/${ALL}${query}`).catch(() => null);
    if (answer?.status === 200) this.checker.read(consistency, view, answer.text);
    else if (answer?.json.code === 'unknown-entry') this.checker.read(consistency, view, 'null');
  }

  /** Checks that every node has come to the last state. The database must be idle. */
  async end(nodes: readonly SeededNode[]): Promise<void> {
    assert(this.checker.counts.watchedStates > 0, 'no watch has got a row');
    for (const node of nodes)
      for (const [view, row] of Object.entries(this.rows)) {
        const { status, json } = await ask(node, `/v1/views/${view}/entries/${ALL}`);
        assert.deepEqual(
          json.code === 'unknown-entry' ? null : json,
          row,
          `in the end ${view} differs on ${node.name}: ${status} ${JSON.stringify(json)}`,
        );
      }
  }

  private allowPresentRows(): void {
    for (const [view, row] of Object.entries(this.rows)) this.allowed.add(`${view} ${JSON.stringify(row)}`);
  }

  /** The row that each view has for the database's present state. */
  private get rows(): Record<string, object | null> {
    const [accounts, owners] = ['accounts', 'owners'].map(
      (name) => [...this.simulation.database.table(name).rows.values()] as Row[],
    );
    const sums = {
      n: sumOf(owners),
      accounts: sumOf(accounts),
      anns: sumOf(accounts.filter(({ owner }) => owner === 'ann')),
    };
    return {
      'one-table': accounts.length > 0 ? { n: sums.accounts } : null,
      // A join gets the aggregate of an empty table too.
      'two-tables': owners.length > 0 ? sums : { ...sums, n: null },
    };
  }
}
