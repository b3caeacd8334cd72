import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import { isDeclaredTopic, type DeclaredTopic } from '#views';
import { buildProgram, main } from '../../../apps/cli/src/main.js';
import { projectFolder } from '../../processes/postgres/bank.js';
import type { Ended } from '../../support/command-line.js';
import { hasPostgres } from '../../support/postgres-server.js';
import { AWKWARD_SQL, HOSTILE, PARENTS } from './awkward-schema.js';
import { FollowedDatabase } from './followed-database.js';
import { exportsOf, typeErrorsOf } from './printed-files.js';
import { SHOP_SQL } from './shop-schema.js';

const PASSWORD = 'do-not-print';

/** Each join has the variables of its two topics, the name of its function, and a query for the rows that have a partner. */
const JOINS = [
  ...PARENTS.flatMap(([parent, , , referring]) =>
    referring.map((_, i) => ({
      child: 'links',
      parent,
      by: referring.length === 1 ? parent : `${parent}ByC${parent[0].toUpperCase()}${parent.slice(1)}${i}`,
      rows: `SELECT id FROM links WHERE c_${parent}${i} IS NOT NULL`,
    })),
  ),
  { child: 'salesOrderItems', parent: 'salesOrders', by: 'salesOrders', rows: 'VALUES (1), (2)' },
  { child: 'zTable', parent: 'zTable', by: 'zTable', rows: 'VALUES (1)' },
  { child: 'publicProcessExit9RequireX', parent: 'zTable', by: 'zTable', rows: 'VALUES (1)' },
];

const VIEWS = [
  `import { table } from 'tideline/views';`,
  `import * as t from './tables.js';`,
  `export * from './tables.js';`,
  ...JOINS.map(
    ({ child, parent, by }, i) =>
      `export const join${i} = table(t.${child}).join(table(t.${parent}), t.${child}To.${by}, () => true).view({ name: 'join${i}', version: 1 });`,
  ),
  `export const computed = table(t.kinds)
    .map(({ id, price, day, mood }) => ({ next: id + 1, half: String(price / 2), isLate: day !== null && day > new Date('2026'), isOk: mood === 'ok' }))
    .view({ name: 'computed', version: 1 });`,
].join('\n');

const SHOP_VIEWS = `
import { max, sum, table } from 'tideline/views';
import * as t from './tables.js';
export * from './tables.js';
export const totals = table(t.items)
  .aggregate({
    likes: sum(({ likes }) => likes + likes),
    cash: sum(({ cash }) => cash, { scale: 2 }),
    rank: max(({ urgency }) => t.pgRank(t.urgencyLabels, urgency)),
  })
  .map(({ rank, ...sums }) => ({ ...sums, urgency: rank === null ? null : t.urgencyLabels[rank] }))
  .view({ name: 'totals', version: 1 });
export const rates = table(t.items).groupBy(({ rate }) => ({ rate })).aggregate({}).view({ name: 'rates', version: 1 });
export const onShift = table(t.items)
  .whereExists(table(t.shifts), ({ at }) => t.pgTimeOf(at), ({ at }) => at)
  .whereExists(table(t.days), ({ due }) => due && t.pgDayOf(due))
  .view({ name: 'on-shift', version: 1 });
export const likes = table(t.items).aggregate({ n: sum(({ likes }) => likes) }).view({ name: 'likes', version: 1 });
export const find = (client: import('tideline').TidelineClient, date: Date) => [
  client.topic(t.shifts).find({ where: { at: { gte: t.pgTimeOf(date) } } }),
  client.topic(t.days).find({ where: { day: ['2026-03-01', t.pgDayOf(date)] } }),
  // @ts-expect-error
  client.topic(t.shifts).find({ where: { at: { gte: date.toISOString() } } }),
  // @ts-expect-error
  client.topic(t.days).find({ where: { day: date.toISOString() } }),
  // @ts-expect-error
  client.topic(t.items).find({ where: { urgency: 'hihg' } }),
  // @ts-expect-error
  client.topic(t.items).find({ orderBy: 'id' }),
  // @ts-expect-error
  client.topic(t.items).find({ orderBy: ['likes', ['parent', 'desc']] }),
];`;

/** A program of 0.6.0 on the file that this release has printed. */
const EARLIER_VIEWS = `
import { sum, table } from 'tideline/views';
import * as t from './tables.js';
export * from './tables.js';
export const early = table(t.items)
  .join(table(t.items), t.itemsTo.items, (item, parent) => ({ ...item, culture: parent.culture }))
  .filter(({ at }) => at < '2026-03-02')
  .groupBy(({ culture }) => ({ culture }))
  .aggregate({ price: sum(({ price }) => price, { scale: 4 }) })
  .view({ name: 'early', version: 1 });
export const find = (client: import('tideline').TidelineClient) => client.topic(t.items).find({ orderBy: 'price' });`;

const printedBy = async (command: () => Promise<unknown>): Promise<Ended> => {
  const printed = { stdout: '', stderr: '' };
  jest.spyOn(console, 'log').mockImplementation((line: string) => (printed.stdout += `${line}\n`));
  jest.spyOn(process.stderr, 'write').mockImplementation((text) => Boolean((printed.stderr += String(text))));
  try {
    await command();
    return { code: Number(process.exitCode ?? 0), ...printed };
  } finally {
    process.exitCode = undefined;
    jest.restoreAllMocks();
  }
};

(hasPostgres('tideline declare') ? describe : describe.skip)('tideline declare', () => {
  const db = new FollowedDatabase({ isShared: true });
  const declare = (role: string, ...tables: string[]): Promise<Ended> => {
    const url = db.url.replace('postgres@', `${role}:${PASSWORD}@`);
    return printedBy(() => main(['node', 'tideline', 'declare', '--postgres', url, ...tables]));
  };

  beforeAll(async () => {
    await db.sql(AWKWARD_SQL);
    await db.sql(
      `CREATE ROLE reader LOGIN IN ROLE pg_read_all_data; CREATE ROLE guest LOGIN; GRANT SELECT (id) ON kinds TO guest`,
    );
  });

  test('prints a file that compiles, passes the dry run, has every row, and lets joins find their partners', async () => {
    const { code, stdout, stderr } = await declare('reader');
    expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringContaining('table keyless needs a primary key') });
    expect(stdout).toContain('// Not declared: 1 SQL view,');
    expect(stdout).toContain(`moodLabels = ['first', 'ok', `);
    expect(stdout + stderr).not.toContain(PASSWORD);
    expect(await db.sql('SELECT FROM pg_publication UNION ALL SELECT FROM pg_replication_slots')).toEqual([]);

    const folder = projectFolder();
    const views = join(folder, 'views.ts');
    writeFileSync(join(folder, 'tables.ts'), stdout);
    writeFileSync(views, VIEWS);
    expect(typeErrorsOf([join(folder, 'tables.ts'), views])).toEqual([]);

    const exported = Object.values(await exportsOf(folder, { tables: stdout, views: VIEWS }));
    const topics = exported.filter(isDeclaredTopic);
    // Beside the parents and the links, the schema has nine tables whose topics are no comments.
    expect(topics).toHaveLength(PARENTS.length + 10);
    const { address } = await db.follow(exported);
    for (const { name, postgres } of topics) {
      const [, schema = 'public', table] = /^(?:(\w+)\.)?(.*)$/s.exec(postgres!.table!)!;
      const [{ count }] = await db.sql(`SELECT count(*)::int FROM ${schema}."${table.replaceAll('"', '""')}"`);
      const rows = Object.values(await db.rows(name));
      expect({ name, count: rows.length }).toEqual({ name, count });
      expect(JSON.stringify(rows)).not.toContain('hush');
    }

    // With a node, the dry run also parses each stored row with its schema.
    const args = [
      '-a',
      address,
      'apply',
      join(folder, 'tables.ts'),
      '--dry-run',
      '--postgres',
      db.url,
      '--postgres-slot',
      db.slot,
    ];
    const dryRun = await printedBy(() => buildProgram().parseAsync(args, { from: 'user' }));
    expect(dryRun).toEqual({ code: 0, stdout: expect.stringContaining('the stored data fit'), stderr: '' });
    // It does not see the key functions, so it still warns of the foreign keys that need one.
    expect(dryRun.stdout).not.toMatch(
      /warning: (?!topic links: column \w+ refers to the key|.*IDENTITY FULL|.*JavaScript|.*P10D)/,
    );
    expect(dryRun.stdout).toContain('topic mails: column k ignores case in SQL');
    expect(dryRun.stdout).not.toContain('column code is filled');

    for (const [i, { by, rows }] of JOINS.entries()) {
      const keys = (await db.sql(rows)).map((row) => String(Object.values(row)[0]));
      expect({ by, keys: Object.keys(await db.rows(`join${i}`)).sort() }).toEqual({ by, keys: keys.sort() });
    }
    expect(await db.rows('computed')).toEqual({
      1: { next: 2, half: '4999999999999.995', isLate: false, isOk: false },
      2: { next: 3, half: 'NaN', isLate: true, isOk: false },
    });
    expect((await db.rows('kinds'))[2]).toMatchObject({
      big: 9007199254740991,
      wide: 1234567890123.91,
      mood: HOSTILE,
    });
    expect(await db.rows('z')).toEqual({
      1: { id: 1, __proto___: 1, constructor_: 'a', toString_: 'b', [HOSTILE]: 'c' },
    });
    expect(await db.rows('users')).toEqual({ 1: { id: 1, password_changed_at: '2026-03-01', token_count: 3 } });
    expect(await db.problems()).toEqual([]);
  });

  test('prints only the named tables, and only the columns that the role may read', async () => {
    const { code, stdout } = await declare('guest', 'public.kinds', 'kinds');
    expect(code).toBe(0);
    expect(stdout.match(/topic\('\w+'|^ {4}\w+: /gm)).toEqual([`topic('kinds'`, '    id: ']);
  });

  test('prints no file if a named table cannot be followed, and says why', async () => {
    const { code, stdout, stderr } = await declare('guest', 'kinds', 'missing', 'orders');
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
    expect(stderr).toMatch(/table missing does not exist\n.*table orders cannot be read by the role · .* CREATE ROLE/);
    expect(stderr).not.toContain('GRANT');
    await db.sql("COMMENT ON ROLE guest IS 'tideline'");
    expect((await declare('guest', 'orders')).stderr).toMatch(
      /table orders cannot be read by the role\. Run: GRANT SELECT/,
    );
  });

  test('keeps the password out of a failure to connect', async () => {
    const { code, stderr } = await declare('nobody');
    expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('role "nobody" does not exist') });
    expect(stderr).not.toContain(PASSWORD);
  });
});

(hasPostgres('the printed fields') ? describe : describe.skip)('the printed fields', () => {
  const db = new FollowedDatabase();

  /** Follows the shop with these files, of which the compiler must accept both, and returns the topic of its items. */
  const follow = async (tables: string, views: string): Promise<DeclaredTopic> => {
    const folder = projectFolder();
    const files = Object.entries({ tables, views }).map(([name, source]) => {
      writeFileSync(join(folder, `${name}.ts`), source);
      return join(folder, `${name}.ts`);
    });
    expect(typeErrorsOf(files)).toEqual([]);
    const exported = Object.values(await exportsOf(folder, { tables, views }));
    await db.follow(exported);
    return exported.filter(isDeclaredTopic).find(({ name }) => name === 'items')!;
  };

  test("give SQL's answers, take a new label, and name the remedy for a value that they cannot hold", async () => {
    await db.sql(SHOP_SQL);
    const { stdout } = await printedBy(() => main(['node', 'tideline', 'declare', '--postgres', db.url]));
    const indexed = stdout
      .replace("{ table: 'shifts', keys: 'fields' },", "$& by: [['at'], ['team', 'at']],")
      .replace("{ table: 'days' },", "$& by: [['day']],")
      .replace(
        "postgres: { table: 'items' },",
        "$& by: [['culture', 'at'], ['price'], ['due'], ['stamps'], ['likes', 'cash'], ['coins']],",
      );
    const items = await follow(indexed, SHOP_VIEWS);
    const { client, url } = db.node;
    expect(await db.dryRun([items])).toEqual([]);
    expect(await db.rows('totals')).toEqual({ all: { likes: 44, cash: -1234.43, urgency: 'high' } });
    expect(Object.keys(await db.rows('rates')).sort()).toEqual(['19', '7.5']);
    expect(Object.keys(await db.rows('on-shift'))).toEqual(['1']);
    const typed = (key: string): Promise<unknown> => client.topic(items as never).get(key);
    const [first, second] = [new Date('2026-03-01Z'), new Date('2026-03-02Z')];
    expect(await typed('1')).toEqual({
      id: '1',
      likes: 9,
      price: 9.5,
      rate: 7.5,
      coins: 1.2e-8,
      cash: -1234.5,
      culture: 'en',
      urgency: 'high',
      at: first,
      due: first,
      stamps: [first, null],
      parent: null,
    });
    expect(await typed('2')).toMatchObject({ at: new Date('2026-03-01T12:00:00.999Z'), due: null, culture: 'en\t' });

    for (const [query, sql] of [
      [{ where: { culture: 'en' } }, "WHERE culture = 'en' ORDER BY id"],
      [{ where: { culture: 'en', at: first } }, "WHERE at = '2026-03-01Z'"],
      [
        { where: { at: { gte: first.toISOString(), lt: second.toISOString() } } },
        "WHERE at < '2026-03-02Z' ORDER BY id",
      ],
      [{ where: { due: { lt: first } } }, "WHERE due < '2026-03-01'"],
      [{ where: { stamps: first } }, "WHERE '2026-03-01' = ANY(stamps)"],
      [{ where: { likes: { gt: 3 }, cash: { lt: 0 } } }, 'WHERE likes > 3 AND cash < 0::money'],
      [{ orderBy: 'price' }, 'ORDER BY price'],
      [{ orderBy: 'coins' }, 'ORDER BY coins'],
    ] as const) {
      const found = (await client.view('items').find(query)).entries.map(({ key }) => ({ id: key }));
      expect({ sql, found }).toEqual({ sql, found: await db.sql(`SELECT id FROM items ${sql}`) });
    }
    for (const where of [{ at: '2026-03-01' }, { price: '9.5' }, { coins: '0' }, { cash: '$0.00' }, { likes: '9' }])
      await expect(client.view('items').find({ where })).rejects.toMatchObject({ code: 'bad-request' });
    for (const [view, where, count] of [
      ['shifts', { at: { gte: '2026-03-02T00:00:00.000000Z' } }, 1],
      ['shifts', { team: 'a   ', at: { startsWith: '2026-03' } }, 2],
      ['days', { day: ['2026-03-01', 'infinity'] }, 1],
    ] as const)
      expect((await client.view(view).find({ where })).total).toBe(count);
    for (const [view, where] of [
      ['shifts', { at: { gte: first } }],
      ['shifts', { team: { not: ['a   ', 'a'] } }],
      ['days', { day: first.toISOString() }],
    ] as const)
      await expect(client.view(view).find({ where })).rejects.toThrow('so give one of that form');
    // The document has this id only if zod gives a JSON Schema.
    expect(await (await fetch(`${url}/openapi.json`)).text()).toContain('urn:tideline:topic:items');

    await db.sql("ALTER TYPE urgency ADD VALUE 'now'");
    await db.sql("UPDATE items SET urgency = 'now' WHERE id = 2");
    expect(await db.rows('likes')).toEqual({ all: { n: 22 } });
    expect(await db.refusal('totals')).toContain('the label now is new: add it to the list');

    await db.sql('ALTER TABLE items ALTER at DROP NOT NULL; CREATE TABLE kept AS TABLE items');
    // The test node warns of the query that no index serves.
    const warn = jest.spyOn(console, 'warn').mockImplementation(() => undefined);
    for (const [column, value, remedy] of [
      ['likes', '9007199254740992', 'a number cannot hold 9007199254740992: declare the field as pgDecimal'],
      ['price', '99999999999999.9999', 'as pgDecimal'],
      ['rate', '1e20', 'as pgDecimal'],
      ['coins', '1.000000000000000001', 'as pgDecimal'],
      ['cash', '90000000000000000.01', 'as z.string()'],
      ['at', "'infinity'", 'a Date cannot hold infinity: declare the field as z.string()'],
      ['at', "'12026-03-01Z'", 'as z.string()'],
      ['at', 'NULL', 'add .nullable()'],
      ['due', "'0044-03-15 BC'", 'as z.string()'],
      ['stamps', "'{{-infinity}}'", 'as z.string()'],
    ]) {
      await db.sql(`UPDATE items SET ${column} = ${value} WHERE id = 1`);
      await expect(typed('1')).rejects.toThrow(remedy);
      expect(await db.refusal('likes')).toContain(remedy);
      // An index serves the first query, and none the second.
      for (const where of [{ culture: 'en', at: first }, { urgency: 'low' }])
        await expect(client.view('items').find({ where })).rejects.toThrow(remedy);
      await db.sql(`UPDATE items SET ${column} = kept.${column} FROM kept WHERE kept.id = items.id`);
    }

    warn.mockRestore();

    await db.sql("UPDATE items SET price = 'NaN' WHERE id = 1");
    await expect(client.view('items').find({ where: { price: { gt: 10 } } })).rejects.toThrow('field price is NaN');
    expect((await client.view('items').find({ where: { culture: 'en', at: first } })).total).toBe(1);
    await db.sql('UPDATE items SET price = 1 WHERE id = 1');

    await db.sql('ALTER TABLE shifts ALTER team TYPE varchar(10)');
    expect(await db.refusal('on-shift')).toContain('if its column has a new type, run tideline declare again');
  });

  test('of the release 0.6.0 keep their texts, and their programs compile', async () => {
    await db.sql(SHOP_SQL);
    await follow(readFileSync('test/releases/0.6.0/declared-tables.txt', 'utf8'), EARLIER_VIEWS);
    expect(await db.rows('early')).toEqual({ 'en    ': { culture: 'en    ', price: '120.0000' } });
    expect((await db.rows('items'))[1]).toMatchObject({ likes: '9', at: '2026-03-01T00:00:00.000000Z' });
  });
});
