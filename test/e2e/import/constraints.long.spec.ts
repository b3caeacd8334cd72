import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import * as fc from 'fast-check';
import { z } from 'zod';
import { TidelineClient, TidelineError, json } from '#client';
import { topic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { ImportBench } from './import-bench.js';

const teams = topic('teams', { value: z.object({}), partitions: 40 });
const users = topic('users', {
  value: z.object({ email: z.string().toLowerCase(), team: z.string().optional(), isGone: z.boolean().default(false) }),
  partitions: 4,
  unique: [{ fields: 'email', where: { isGone: false } }],
  belongsTo: { team: teams },
});
const seats = topic('seats', { value: z.object({ team: z.string() }), partitions: 40, belongsTo: { team: teams } });
const folder = z.object({ up: z.string().nullable(), name: z.string().nullable().default(null) });
const trees = ['folders', 'originals', 'copies', 'replayed'].map((name) =>
  topic(name, { value: folder, partitions: 4, unique: ['name'], belongsTo: { up: name } }),
);

let node: TestNode;
let client: TidelineClient;
let bench: ImportBench;
beforeAll(async () => {
  node = await startTestNode({ views: [users, seats, ...trees] });
  ({ client } = node);
  bench = new ImportBench({ url: node.url, nativePort: Number(node.address.split(':')[1]) });
  await client.set('teams', 'red', json({}));
});
afterEach(() => void jest.restoreAllMocks());
afterAll(async () => {
  bench.close();
  await node.stop();
});

const range = <Item>(length: number, itemOf: (n: number) => Item): Item[] =>
  Array.from({ length }, (_, n) => itemOf(n));
const imported = (name: string, lines: readonly string[], ...args: string[]): Promise<string> =>
  bench.cli('import', bench.file('rows.csv', lines.join('\n')), '-t', name, '-k', 'id', '--header', ...args);
const totalOf = async (view: string, prefix = ''): Promise<number> =>
  (await client.find(view, { prefix, limit: 0 })).total;
const entriesOf = async (view: string, prefix = ''): Promise<Record<string, unknown>> => {
  const entries: Record<string, unknown> = {};
  for await (const { key, value } of client.entries(view, { prefix })) entries[String(key)] = JSON.parse(String(value));
  return entries;
};

test('a file that breaks constraints stores nothing, and each line is named', async () => {
  await client.topic(users).set('old', { email: 'old@x' });
  const lines = ['id,email,team,isGone', ...range(1200, (n) => `a${n},a${n}@x,red,`)];
  const printed = await imported('users', [...lines, 'b,A7@X,,', 'c,OLD@x,,', 'd,d@x,blue,', 'e,a7@x,,true']);
  expect(printed.match(/line \d+: .*/g)).toEqual([
    'line 1202: topic users, key "b", field email: key "a7" in line 9 has this value too',
    'line 1203: topic users, key "c", field email: key "old" has this value already',
    'line 1204: topic users, key "d", field team: topic teams has no key "blue"',
  ]);
  expect(printed).toMatch(/breaks the constraints of users 3 times; nothing was appended[^]*exit 2$/);
  expect(await totalOf('users')).toBe(1);
});

test('a tree with its children first is imported, and so are its export and its log', async () => {
  const lines = range(300, (n) => `f${n},${n === 0 ? '' : `f${(n - 1) >> 1}`}`).reverse();
  expect(await imported('originals', ['id,up', ...lines], '--batch', '50')).toMatch(/300 records appended.*\nexit 0$/);
  await client.del('originals', 'f5');
  await bench.cli('export', 'originals', bench.file('tree.view'));
  await bench.cli('export', 'originals', bench.file('tree.jsonl'), '--log');
  expect(await bench.cli('import', bench.file('tree.view'), '--view', 'copies', '-b', '50')).toMatch(/exit 0$/);
  expect(await bench.cli('import', bench.file('tree.jsonl'), '-t', 'replayed', '-b', '50')).toMatch(/exit 0$/);
  const entries = await entriesOf('originals');
  expect(Object.keys(entries)).toHaveLength(237);
  expect([await entriesOf('copies'), await entriesOf('replayed')]).toEqual([entries, entries]);
});

type Folder = z.infer<typeof folder>;
const KEYS = ['a', 'b', 'c', 'd', 'e'];
const someFolder = fc.record({ up: fc.constantFrom(null, ...KEYS), name: fc.constantFrom(null, ...KEYS) });
/** Each key has a folder or none, and these obey the constraints. */
const validState = fc
  .tuple(fc.subarray(KEYS), fc.shuffledSubarray(KEYS, { minLength: 5 }), fc.array(fc.nat(), { minLength: 5 }))
  .map(([keys, names, ups]) =>
    KEYS.map((key, i): [string, Folder | null] => [
      key,
      keys.includes(key) ? { up: keys[ups[i] % (keys.length + 1)] ?? null, name: names[i] } : null,
    ]),
  );
const someRows = fc.array(fc.tuple(fc.constantFrom(...KEYS), fc.option(someFolder)), { maxLength: 6 });

test('any rows are imported if their end state is valid, and otherwise none is', async () => {
  let runs = 0;
  const places = fc.array(fc.nat(), { minLength: 5 });
  const property = fc.property(
    fc.tuple(validState, someRows, validState, places, fc.option(someFolder, { freq: 2 })),
    async ([before, earlier, after, at, spoiled]) => {
      const prefix = `r${runs++}-`;
      const own = (row: Folder | null) => row && { up: row.up && prefix + row.up, name: row.name && prefix + row.name };
      await client.transaction((tx) => {
        for (const [key, row] of before) if (row !== null) tx.set(trees[0], prefix + key, own(row)!);
      });
      const stored = await entriesOf('folders', prefix);
      const end = new Map(spoiled === null ? after : [...after, ['a', spoiled]]);
      const rows = [...earlier];
      for (const [i, row] of [...end].entries()) {
        const first = rows.findLastIndex(([key]) => key === row[0]) + 1;
        rows.splice(first + (at[i] % (rows.length - first + 1)), 0, row);
      }
      const text = rows.map(([key, row]) => JSON.stringify({ key: prefix + key, value: own(row) })).join('\n');
      const printed = await bench.cli('import', bench.file('rows', text), '-t', 'folders', '-f', 'records', '-b', '1');
      const kept = [...end].filter(([, row]) => row !== null);
      const names = kept.flatMap(([, row]) => row!.name ?? []);
      const isValid = new Set(names).size === names.length && kept.every(([, row]) => !row!.up || end.get(row!.up));
      expect(printed).toContain(isValid ? `${rows.length} records appended` : 'breaks the constraints');
      const wanted = Object.fromEntries(kept.map(([key, row]) => [prefix + key, own(row)]));
      expect(await entriesOf('folders', prefix)).toEqual(isValid ? wanted : stored);
    },
  );
  await fc.assert(property, { seed: 91, numRuns: 30 });
});

test('a file that is valid in its order keeps that order, with every row and its time', async () => {
  const append = jest.spyOn(TidelineClient.prototype, 'appendAtomically');
  const rows = ['o1,x', 'o2,y', 'o1,x', 'o1,z', 'o2,x', 'o1,y'].map((row, n) => `${row},${1.7e12 + n}`);
  const printed = await imported('users', ['id,email,at', ...rows], '--timestamp', 'at', '-b', '1');
  expect(printed).toMatch(/4 rows repeat an earlier key[^]*6 records appended/);
  expect(append.mock.calls.map(([, records]) => records.map(({ timestamp }) => timestamp))).toEqual(
    range(6, (n) => [1.7e12 + n]),
  );
});

test('more rows in a circle than a transaction takes are refused at once, but replaced rows give way', async () => {
  const ring = await imported('folders', ['id,up', 'ring,', ...range(4097, (n) => `ring${n},ring${(n + 1) % 4097}`)]);
  expect(ring).toMatch(/4097 rows, such as key "ring0" in line 3, .* at most 4096 writes.*nothing was appended/);
  expect(await totalOf('folders', 'ring')).toBe(0);
  const hot = await imported('users', ['id,email,team', ...range(4096, () => 'hot,h@x,blue'), 'hot,h@x,red']);
  expect(hot).toMatch(/4096 rows are left out[^]*\n1 records appended/);
});

test('a batch that would touch too many partitions is divided', async () => {
  const keys = range(150, (n) => `t${n}`);
  await client.append(
    'teams',
    keys.map((key) => ({ key, value: json({}) })),
  );
  expect(await imported('seats', ['id,team', ...keys.map((key) => `s${key},${key}`)])).toContain('150 records');
  expect(await totalOf('seats')).toBe(150);
});

/** Runs `disturb` in the place of the import's second transaction, which it gets as a function. */
const disturbSecond = (disturb: (append: () => Promise<void>) => Promise<void>): void => {
  const original = Reflect.get(TidelineClient.prototype, 'appendAtomically');
  const spy = jest.spyOn(TidelineClient.prototype, 'appendAtomically');
  spy.mockImplementation((...args) => {
    const append = (): Promise<void> => original.apply(client, args);
    return spy.mock.calls.length === 2 ? disturb(append) : append();
  });
};
const resumeIn = (printed: string): string[] => /--resume \S+/.exec(printed)![0].split(' ');

test('if a racing writer stops an import, it says which rows are stored, and can be resumed', async () => {
  disturbSecond(async (append) => {
    await client.topic(trees[0]).set('rival', { up: null, name: 'q2' });
    await append();
  });
  const lines = ['id,up,name', 'q0,,q0', 'q1,q4,q1', 'q2,,q2', 'q3,,q3', 'q4,,q4'];
  const printed = await imported('folders', lines, '-b', '2');
  expect(printed).toMatch(/2 of 5 were appended: the first 1, and later ones .*\n.*line 4: .*"rival"[^]*exit [^0]$/);
  expect(Object.keys(await entriesOf('folders', 'q'))).toEqual(['q0', 'q4']);
  await client.del('folders', 'rival');
  expect(await imported('folders', lines, '-b', '2', ...resumeIn(printed))).toMatch(/exit 0$/);
  expect(await totalOf('folders', 'q')).toBe(5);
});

test('a transaction whose answer was lost is not appended again when the import is resumed', async () => {
  disturbSecond(async (append) => {
    await append();
    throw new TidelineError('timeout', 'no answer', { outcome: 'unknown' });
  });
  const lines = ['id,email', ...range(6, (n) => `lost${n},lost${n}`)];
  const printed = await imported('users', lines, '-b', '2');
  expect(printed).toMatch(/the first 2 of 6 were appended; .* The next batch may be stored too/);
  const { offset } = (await client.get('users', 'lost3'))!;
  expect(await imported('users', lines, '-b', '2', ...resumeIn(printed))).toMatch(/exit 0$/);
  expect([await totalOf('users', 'lost'), (await client.get('users', 'lost3'))!.offset]).toEqual([6, offset]);
});

test('with a gateway of 0.5.0, an import says that it cannot check ahead, and that a part may be stored', async () => {
  jest
    .spyOn(TidelineClient.prototype, 'needsOf')
    .mockRejectedValue(new TidelineError('unsupported-version', 'no call'));
  expect(await imported('users', ['id,email,team', 'v1,v1,red', 'v2,v2,blue'])).toMatch(
    /cannot check constraints ahead[^]*the first 0 of 2 were appended; .* Some of the next 2 may be stored too/,
  );
});

test('a record that no write to a parent may have is found before the import', async () => {
  const file = bench.file(
    'rows',
    '{"key":"ttl1","value":{"up":null}}\n{"key":"ttl2","value":{"up":null},"ttlMs":9000}',
  );
  expect(await bench.cli('import', file, '-t', 'folders', '-f', 'records')).toMatch(/line 2: .*cannot expire/);
  expect(await totalOf('folders', 'ttl')).toBe(0);
});
