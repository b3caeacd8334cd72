import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { ScriptedBroker } from '../../../libs/kafka-log/src/testing/index.js';
import { hasPostgres } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';
import { FollowedDatabase } from '../postgres/followed-database.js';
import { DeployingTeam, refused, served } from './deploying-team.js';

let team: DeployingTeam;
beforeEach(() => void (team = new DeployingTeam()));

(hasPostgres('deploys of followed tables') ? describe : describe.skip)('beside PostgreSQL', () => {
  const db = new FollowedDatabase();
  afterEach(() => team.stop());
  const shop = (column: string, more = ''): string => `
    export const orders = topic('orders', { value: z.object({ cents: z.int(), ${column === 'cents' ? '' : `${column}: z.int()`} }), postgres: { table: 'orders' } });
    export const revenue = table(orders).aggregate({ n: sum((row) => row.${column}) }).view({ name: 'revenue', version: 1 });
    ${more}`;

  test('a view of a new column has all rows at the switch, and a bad release leaves the tables followed and unwritten', async () => {
    await db.sql(`create table orders (id int primary key, cents int, tip int); create table report (key text primary key, n int);
      insert into orders select i, 10, 1 from generate_series(1, 500) i; insert into report values ('ours', 1)`);
    await team.start({ postgres: db.url, 'postgres-slot': db.slot });
    expect(await team.deploy(shop('cents'))).toMatch(served());
    expect(await team.ask('views/revenue/entries/all?consistency=stale')).toEqual({ n: 5000 });
    const script = await team.deploy(shop('tip'), '--dry-run', '--postgres', db.url, '--postgres-slot', db.slot);
    expect(script).toMatch(/^(-- .*\n)+-- the dry run has found no fault\nexit 0$/);
    expect(script).toMatch(/^-- topic orders: 500 of 500 records are of an earlier declaration, .*field tip/m);
    expect(await team.deploy(shop('tip'))).toMatch(served());
    expect(await team.ask('views/revenue/entries/all?consistency=stale')).toEqual({ n: 500 });

    const outlet =
      "export const report = topic('report', { value: z.object({ n: z.int() }), postgres: { into: 'report' } });";
    const answers = new Set<string>();
    let isDeploying = true;
    const reading = untilTrue(
      'the end of the deploy',
      async () => answers.add(JSON.stringify(await team.get('revenue', 'all'))) && !isDeploying,
    );
    const output = await team.deploy(shop('absent', outlet));
    isDeploying = false;
    await reading;
    expect(output).toMatch(refused('is abandoned', 'absent'));
    expect([...answers]).toEqual(['{"n":500}']);
    await db.sql('insert into orders values (501, 10, 7)');
    expect([await team.get('revenue', 'all'), await db.sql('select key from report')]).toEqual([
      { n: 507 },
      [{ key: 'ours' }],
    ]);
  });

  /** The view sums one field of the table `lines`, and publishes that sum. */
  const lines = (field: string, schema: string, options = '', postgres = ''): string => `
    export const lines = topic('lines', { value: z.object({ ${field}: ${schema} }), postgres: { table: 'lines', ${postgres} }, ${options} });
    export const sums = topic('sums', { value: z.any() });
    export const total = table(lines).aggregate({ n: sum((row) => Number(row.${field})) }).view({ name: 'total', version: 1, publishTo: 'sums' });`;
  const startWithLines = async (text: string): Promise<void> => {
    await db.sql(
      'create table lines (id int primary key, cents int, tip int); insert into lines values (1, 10, 1), (2, 20, 2)',
    );
    await team.start({ postgres: db.url, 'postgres-slot': db.slot });
    expect(await team.deploy(text)).toMatch(served());
  };
  const untilReadsFail = (reason: RegExp): Promise<void> =>
    untilTrue(`reads to fail with ${reason}`, async () => reason.test(JSON.stringify(await team.get('total', 'all'))));

  test('a release mends a topic that has stopped because its column was renamed or dropped, and publishes no partial sum', async () => {
    await startWithLines(lines('cents', 'z.int()'));
    for (const [migration, release, n] of [
      ['rename cents to price', lines('cents', 'z.int()', '', "columns: { cents: 'price' }"), 30],
      ['rename price to amount', lines('amount', 'z.int()'), 30],
      ['drop amount', lines('tip', 'z.int()', "onError: 'halt'"), 3],
    ] as const) {
      await db.sql(`alter table lines ${migration}`);
      await untilReadsFail(/has no column/);
      expect(await team.deploy(release)).toMatch(served());
      expect(await team.get('total', 'all')).toEqual({ n });
    }
    await untilTrue('the last sum', async () => JSON.stringify(await team.get('sums', 'all')) === '{"n":3}');
    const { records } = await team.ask('topics/sums/records?from=earliest');
    expect([...new Set(records.map(({ value }: { value: unknown }) => JSON.stringify(value)))]).toEqual([
      '{"n":30}',
      '{"n":3}',
    ]);
  });

  test('a release mends a filtered topic whose rows no longer fit, and one that changes nothing in how the table is read is abandoned', async () => {
    const filtered = (schema: string): string =>
      lines('cents', schema, "onError: 'halt'", 'where: ({ cents }) => Number(cents) > 10');
    await startWithLines(filtered('z.int()'));
    await db.sql('alter table lines alter cents type text');
    await untilReadsFail(/leaves out 2 rows/);
    expect(await team.deploy(filtered('z.int()').replace('Number(row', '2 * Number(row'))).toMatch(
      refused('is abandoned', 'leaves out rows'),
    );
    expect(await team.deploy(filtered('z.string()'))).toMatch(served());
    expect(await team.get('total', 'all')).toEqual({ n: 20 });
  });

  test('the command fails if a new filter throws at rows that the topic lacks, and a rollback mends that', async () => {
    const filtered = (more: string): string =>
      lines('cents', 'z.int()', "onError: 'halt'", `where: ({ cents }) => cents > 10 ${more}`);
    await startWithLines(filtered(''));
    expect(await team.deploy(filtered('|| cents.no.such'))).toMatch(
      refused('serves, but fails', 'postgres.where has thrown'),
    );
    expect(await team.run('deploy', '--rollback')).toMatch(served());
    expect(await team.get('total', 'all')).toEqual({ n: 20 });
  });

  test('a release brings back a followed topic that was deleted after a rollback', async () => {
    await startWithLines("export const notes = topic('notes', { value: z.any() });");
    expect(await team.deploy(lines('cents', 'z.int()'))).toMatch(served());
    expect(await team.run('deploy', '--rollback')).toMatch(served());
    expect(await team.run('topic', 'delete', 'lines', '--yes')).toMatch(/exit 0$/);
    expect(await team.deploy(lines('cents', 'z.int()'), '--yes')).toMatch(served());
    expect(await team.get('total', 'all')).toEqual({ n: 30 });
  });
});

describe("on another Kafka's trimmed topic", () => {
  let broker: ScriptedBroker;
  afterEach(async () => {
    await team.stop();
    await broker.close();
  });
  const shop = (fields: string, fee: string): string => `
    export const payments = topic('payments', { events: { paid: z.object({ cents: z.int(), ${fields} }) } });
    export const totals = fold(payments, { name: 'totals', version: 1, initial: 0, on: (n, { cents }) => n + ${fee} });`;

  test('a new field keeps the states, and changed code is refused', async () => {
    broker = await ScriptedBroker.start();
    const [partition] = broker.create('payments', 1);
    const pay = async (total: number): Promise<void> => {
      partition.append({ key: Buffer.from('ann'), value: Buffer.from('{"cents":1}') });
      broker.changed();
      await untilTrue(`a total of ${total}`, async () => (await team.get('totals', 'ann')) === total);
    };
    await team.start({ kafka: `127.0.0.1:${broker.address.port}`, 'kafka-topics': 'payments' });
    expect(await team.deploy(shop('', 'cents'))).toMatch(served());
    for (const total of [1, 2, 3]) await pay(total);
    partition.logStart = partition.end - 1;
    expect(await team.deploy(shop('tip: z.int().optional()', 'cents'))).toMatch(served('keeps its states'));
    await pay(4);
    await team.restart();
    await pay(5);
    expect(await team.deploy(shop('', '2 * cents'))).toMatch(refused('would forget'));
    expect(await team.deploy(shop('', '2 * cents'), '--keep-states', 'totals')).toMatch(refused('another Kafka'));
  });
});
