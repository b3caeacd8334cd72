import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import type { MemoryRow } from '../../../../libs/kernel/src/testing/index.js';
import { untilTrue } from '../../../support/until-true.js';
import { ask, call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { Scene } from './scene.js';
import { POSTGRES } from './shop.js';

const viewsOf = ({
  ofTopic = "onError: 'halt',",
  ofView = '',
  where = 'undefined',
  method = "z.enum(['card'])",
} = {}) => `
  import { z } from 'zod';
  import { Apply, View, sum, table, topic } from 'tideline/views';
  export const sales = topic('sales', {
    value: z.object({ method: ${method}, cents: z.int() }), partitions: 2, ${ofTopic} postgres: { table: 'sales', where: ${where} },
  });
  export const published = topic('published', { value: z.object({ cents: z.int() }) });
  const summed = table(sales).aggregate({ cents: sum(({ cents }) => cents) });
  export const total = summed.view({ name: 'total', version: 1, ${ofView} publishTo: 'published' });
  export const lenient = summed.view({ name: 'lenient', version: 1, onError: 'dead-letter' });
  @View({ name: 'latest', version: 1, topic: 'sales' })
  export class Latest { @Apply() on(_state, event) { return event.value; } }`;

const card = (cents: number): MemoryRow => ({ method: 'card', cents });
const wallet = (cents: number): MemoryRow => ({ method: 'wallet', cents });
const FILTER = '({ cents }) => cents > 0';

/** Nodes follow a table of sales, whose two rows have 300 cents. */
class Sales extends Scene {
  put(rows: Record<string, MemoryRow | null>): void {
    this.shop.database.commit((each) => {
      for (const [key, row] of Object.entries(rows))
        if (row === null) each.delete('sales', key);
        else each.put('sales', key, row);
    });
  }

  async restart(views: string, nodes = 1): Promise<void> {
    await this.cluster.stop('SIGTERM');
    await this.cluster.start({ nodes, args: [POSTGRES], views });
  }

  /** Resolves with the view's total, or with the refusal. All running nodes must agree. */
  async cents(view = 'total', query = ''): Promise<number | string> {
    const answers = await Promise.all(
      this.running.map(async (node) => {
        const { status, json } = await ask<{ entries: { value: { cents: number } }[]; detail: string }>(
          node,
          `/v1/views/${view}/entries?values=true${query}`,
        );
        return status === 200 ? json.entries[0].value.cents : `${json.code}: ${json.detail}`;
      }),
    );
    expect(new Set(answers).size).toBe(1);
    return answers[0];
  }

  /** Resolves with all totals that `publishTo` has written, once the last one is this. */
  async publishedUpTo(last: number): Promise<number[]> {
    const client = await this.connect();
    let totals: number[] = [];
    await untilTrue(`the published total ${last}`, async () => {
      const { records } = await client.fetch('published', { partition: 0, from: 1 });
      totals = records.map(({ value }) => (JSON.parse(String(value)) as { cents: number }).cents);
      return totals.at(-1) === last;
    });
    return totals;
  }
}

const onSales = (story: (sales: Sales) => Promise<void>) =>
  onSeededNodes((cluster) => {
    const sales = new Sales(cluster);
    sales.shop.database.createTable('sales');
    sales.put({ a: card(100), b: card(200) });
    return story(sales);
  });

test.each<{ what: string; views: string; bad: Record<string, MemoryRow>; error: RegExp }>([
  {
    what: 'does not fit the schema',
    views: viewsOf(),
    bad: { b: wallet(200) },
    error: /key "b", field method.*Mend the schema of topic sales so that it takes that row of table sales/,
  },
  {
    what: 'does not fit the schema under a filter',
    views: viewsOf({ where: FILTER }),
    bad: { b: wallet(200) },
    error: /1 row of its table sales: .*field method.*key "b".*Mend the topic's schema/,
  },
  {
    what: 'makes the filter throw',
    views: viewsOf({ where: '({ cents }) => BigInt(cents / 10) > 0' }),
    bad: { b: card(201) },
    error: /postgres.where has thrown: RangeError.*key "b".*Mend postgres.where/,
  },
  {
    what: "has an empty key, under the view's own option",
    views: viewsOf({ ofTopic: '', ofView: "onError: 'halt'," }),
    bad: { '': card(50) },
    error: /the key "" is empty. Update or delete such a row/,
  },
])('while a row $what, no read, watch or published record has a total without it', ({ views, bad, error }) =>
  onSales(async (sales) => {
    await sales.restart(views);
    await sales.publishedUpTo(300);
    const watched: string[] = [];
    (await sales.connect()).watch('total').subscribe({
      next: (event) => watched.push(event.type === 'put' ? String(event.entry.value) : event.type),
      error: ({ code }) => watched.push(code),
    });
    await untilTrue('the watch', async () => watched.includes('live'));

    sales.put({ a: card(110), ...bad });
    expect(await sales.cents()).toMatch(new RegExp(`^view-halted: view total has halted: .*${error.source}`));
    expect(await sales.cents('lenient')).toBe('b' in bad ? 110 : 310);
    expect(await sales.cents('total', '&consistency=stale')).toMatch(/^view-halted/);
    sales.put({ a: card(120) });
    await sales.untilProblem('view-halted', /view total/);

    sales.put({ '': null, b: card(300) });
    expect(await sales.cents()).toBe(420);
    expect(await sales.publishedUpTo(420)).toEqual([300, 420]);
    expect(watched.slice(0, 2)).toEqual(['{"cents":300}', 'live']);
    expect(watched.filter((each) => /cents/.test(each) && !/300|420/.test(each))).toEqual([]);
  })(),
);

test(
  'the option takes effect at the next start, also for the topic and its projections, and a mended schema ends the halt',
  onSales(async (sales) => {
    await sales.restart(viewsOf({ ofTopic: '', where: FILTER }));
    sales.put({ b: wallet(200) });
    expect([await sales.cents(), await sales.cents('sales')]).toEqual([100, 100]);
    await sales.restart(viewsOf({ where: FILTER }));
    for (const view of ['total', 'sales', 'latest']) expect(await sales.cents(view)).toMatch(/^view-halted.*key "b"/);
    await call(sales.running[0], '/v1/views/latest/dead-letters');
    await sales.restart(viewsOf({ where: FILTER, method: 'z.string()' }));
    expect([await sales.cents(), await sales.cents('sales')]).toEqual([300, 100]);
  }),
);

test(
  "all nodes stay halted after the intake's node has failed, and until the rows beyond the listed ones are mended",
  onSales(async (sales) => {
    const rowsOf = (length: number, row: MemoryRow | null) =>
      Object.fromEntries(Array.from({ length }, (_, n) => [`n${n}`, row]));
    await sales.restart(viewsOf({ where: FILTER }), 3);
    await sales.publishedUpTo(300);
    sales.put({ a: card(110), ...rowsOf(101, wallet(1)) });
    expect(await sales.cents()).toMatch(/^view-halted.*at least 100 rows/);
    await sales.runners[0].stop('SIGKILL');
    expect(await sales.cents()).toMatch(/^view-halted.*at least 100 rows/);
    sales.put(rowsOf(100, null));
    expect(await sales.cents()).toMatch(/^view-halted.*1 row .*key "n100"/);
    sales.put({ n100: card(1) });
    expect(await sales.cents()).toBe(311);
    expect(await sales.publishedUpTo(311)).toEqual([300, 311]);
  }),
);

test(
  'rows that are left out and mended while the intake is interrupted never change the published total',
  onSales(async (sales) => {
    const { simulation, shop } = sales;
    await sales.restart(viewsOf({ where: FILTER }), 3);
    await sales.publishedUpTo(300);
    const states: Record<string, MemoryRow | null>[] = [
      { a: card(150), b: card(150), '': null },
      { a: card(100), b: wallet(200), '': null },
      { a: card(50), b: card(200), '': card(50) },
    ];
    for (let step = 1; step <= 40; step++) {
      const state = simulation.pick(states);
      sales.put(state);
      await pause(simulation.upTo(60));
      if (step === 20) await sales.runners[0]?.stop('SIGKILL');
      else if (simulation.upTo(3) === 0) shop.database.breakSessions();
      else if (step % 5 === 0)
        expect(String(await sales.cents())).toMatch(state === states[0] ? /^300$/ : /^view-halted/);
    }
    sales.put({ ...states[0], c: card(1) });
    expect(await sales.publishedUpTo(301)).toEqual([300, 301]);
  }),
);

test.each(['undefined', FILTER])(
  "a reader without the right to the source learns the remedy, and neither the row's key nor its column (where: %s)",
  (where) =>
    onSales(async (sales) => {
      await sales.restart(viewsOf({ where }));
      const [node] = sales.running;
      const add = async (name: string, rule: string, token?: string): Promise<string> =>
        (await call<{ token: string }>(node, '/v1/users', { body: { name, allow: [rule], token: true }, token })).token;
      const token = await add('ada', 'read total', await add('root', 'admin'));
      sales.put({ secret: wallet(1) });
      const { text } = await ask(node, '/v1/views/total/entries', { token });
      expect(text).toMatch(/only for readers of sales.*Mend the/);
      expect(text).not.toMatch(/secret|method|wallet/);
    })(),
);
