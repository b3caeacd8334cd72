import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { type } from 'arktype';
import request from 'supertest';
import * as v from 'valibot';
import * as yup from 'yup';
import { z } from 'zod';
import * as mini from 'zod/mini';
import { z as z3 } from 'zod/v3';
import { GatewayServices } from '#apps/gateway';
import { TidelineClient, TidelineError } from '#client';
import { topic, type DeclaredTopic, type Schema } from '#views';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { ImportBench } from './import-bench.js';

let gateway: TestGateway;
let bench: ImportBench;
beforeAll(async () => {
  gateway = await startTestGateway({ topics: ['default', 'rows', 'listed', 'copy'].map((name) => ({ name })) });
  bench = new ImportBench(gateway);
});
afterAll(async () => {
  bench.close();
  await gateway.stop();
});

const declare = (...topics: DeclaredTopic[]): void => {
  gateway.app.get(GatewayServices).declared.byName = new Map(topics.map((each) => [each.name, each]));
};
const get = async (path: string) => (await request(gateway.url).get(`/v1/${path}`)).body;

/** Imports a text, and returns what was printed and the values that were appended. */
const imported = async (schema: Schema | DeclaredTopic, text: string, ...args: string[]) => {
  declare('~standard' in schema ? topic('rows', { value: schema }) : schema);
  const { nextOffset } = await get('topics/rows/records?from=0&limit=1000');
  const printed = await bench.cli('import', bench.file('rows', text), '-t', 'rows', '-k', 'id', ...args);
  const { records } = await get(`topics/rows/records?from=${nextOffset}`);
  return { printed, values: (records as { value: unknown }[]).map(({ value }) => value) };
};

const PLANS = ['free', 'NA'] as const;
const ofZod = z.object({
  zip: z.string(),
  seats: z.int().default(5),
  isPaid: z.boolean(),
  plan: z.enum(PLANS),
  limit: z.number().nullable(),
  tags: z.array(z.string()).optional(),
});
const VALIDATORS: Readonly<Record<string, Schema>> = {
  zod: ofZod,
  'zod 3': z3
    .object({
      zip: z3.string(),
      seats: z3.number().int().default(5),
      isPaid: z3.boolean(),
      plan: z3.enum(PLANS),
      limit: z3.number().nullable(),
      tags: z3.array(z3.string()).optional(),
    })
    .refine(() => true),
  'zod mini': mini.object({
    zip: mini.string(),
    seats: mini.prefault(mini.int(), 5),
    isPaid: mini.boolean(),
    plan: mini.enum(PLANS),
    limit: mini.nullable(mini.number()),
    tags: mini.optional(mini.array(mini.string())),
  }),
  valibot: v.object({
    zip: v.string(),
    seats: v.optional(v.pipe(v.number(), v.integer()), 5),
    isPaid: v.boolean(),
    plan: v.picklist(PLANS),
    limit: v.nullable(v.number()),
    tags: v.exactOptional(v.array(v.string())),
  }),
  Yup: yup.object({
    zip: yup.string().required(),
    seats: yup.number().integer().default(5),
    isPaid: yup.boolean().required(),
    plan: yup.string().oneOf(PLANS).required(),
    limit: yup.number().nullable().defined(),
    tags: yup.array(yup.string()),
  }),
  ArkType: type({
    zip: 'string',
    seats: 'number.integer = 5',
    isPaid: 'boolean',
    plan: "'free' | 'NA'",
    limit: 'number | null',
    'tags?': 'string[]',
  }),
  'an unknown validator': { '~standard': { version: 1, vendor: 'other', validate: ofZod['~standard'].validate } },
};
const TABLE = 'ID,Zip,SEATS,Is Paid,plan,limit,tags\na,80014,100,TRUE,free,1.5,"[""x""]"\nb,73301,,FALSE,NA,,\n';
const VALUES = [
  { ID: 'a', zip: '80014', seats: 100, isPaid: true, plan: 'free', limit: 1.5, tags: ['x'] },
  { ID: 'b', zip: '73301', isPaid: false, plan: 'NA', limit: null },
];

describe.each(Object.entries(VALIDATORS))('with %s', (_name, schema) => {
  test.each([[[]], [['--infer']]])('a table gets the names, types and defaults of the schema %j', async (args) => {
    const { printed, values } = await imported(schema, TABLE, ...args);
    expect(printed).toMatch(/2 records appended to rows\nexit 0$/);
    expect(printed).not.toContain('unused');
    expect(values).toEqual(VALUES);
  });

  test('only the line with a wrong cell is blamed', async () => {
    const { printed, values } = await imported(schema, `${TABLE}c,1,n/a,true,free,,\nd,2,7,true,free,,\n`, '--infer');
    expect([printed.match(/line \d+.*field \w+/g), values]).toEqual([['line 4: topic rows, key "c", field seats'], []]);
  });

  test('a misspelled column is reported with the field that stays empty', async () => {
    expect((await imported(schema, TABLE.replace('SEATS', 'Saets'))).printed).toMatch(
      /unused .*: "Saets"; nothing fills "seats"/,
    );
  });
});

const column = (field: z.ZodType, cells: readonly string[]) =>
  imported(z.strictObject({ n: field }), `sep=;\nid;n\n${cells.map((cell, i) => `k${i};${cell}\n`).join('')}`);

test.each<[z.ZodType, string[], unknown[]]>([
  [z.number(), ['1.234', '2,5', '1.000.000,25', '007', '1E+03'], [1234, 2.5, 1_000_000.25, 7, 1000]],
  [z.number(), ['1,234', '1,000.5'], [1234, 1000.5]],
  [z.int().optional(), ['NA', 'NULL', '3.0'], [undefined, undefined, 3]],
  [z.string(), ['NA', '', 'true', '01234'], ['NA', '', 'true', '01234']],
  [z.union([z.number(), z.string()]), ['5', '007', 'x'], [5, '007', 'x']],
  [z.union([z.int(), z.literal('all')]), ['5', 'All'], [5, 'all']],
  [z.boolean(), ['Yes', '0'], [true, false]],
  [z.coerce.boolean(), ['WAHR', 'FALSCH', 'FAUX'], [true, false, false]],
  [z.preprocess((cell) => cell === 'yes', z.boolean()).optional(), ['yes', 'no'], ['yes', 'no']],
  [z.preprocess((cell) => cell, z.number()), ['2,5'], [2.5]],
  [z.iso.date(), ['03.04.2026', '03/25/2026'], ['2026-04-03', '2026-03-25']],
  [z.iso.datetime({ local: true }).optional(), ['25.03.2026 14:30'], ['2026-03-25T14:30']],
  [z.iso.date(), ['3/1/2026', '3/14/2026', '2026/3/2'], ['2026-03-01', '2026-03-14', '2026-03-02']],
  [z.iso.date(), ['01.03.2026'], ['2026-03-01']],
  [z.coerce.date().optional(), ['01.03.2026', '', '1772355600000'], ['2026-03-01', undefined, 1_772_355_600_000]],
  [z.iso.datetime(), ['2026-03-01 09:00:00Z'], ['2026-03-01T09:00:00Z']],
])('cells are read as their field says: %#', async (field, cells, wanted) => {
  expect((await column(field, cells)).values).toEqual(wanted.map((n) => ({ n })));
});

test.each<[z.ZodType, string, string]>([
  [z.coerce.number(), '1.234', 'decimals or thousands'],
  [z.coerce.number(), '', 'field n'],
  [z.coerce.boolean().optional(), 'nein', 'true or false'],
  [z.iso.date(), '03.25.2026', 'its day'],
  [z.number(), '9007199254740993', 'rounded'],
  [z.coerce.date(), '01.03.26', 'no full date'],
  [z.coerce.date(), '46082', 'no full date'],
  [z.iso.date(), '01/02/2026', 'its day or its month'],
])('a cell that would be misread is refused: %#', async (field, cell, problem) => {
  expect((await column(field, [cell])).printed).toMatch(new RegExp(`line 3: .*${problem}[^]*exit 2$`));
});

test.each<[z.ZodType, string[], RegExp]>([
  [z.number(), ['2,500', '12.5'], /line 3: .*"12.5" has another decimal mark/],
  [z.number(), ['1,5', '2,500', '12.5'], /line 4: .*both "1,5" and "12.5"/],
  [z.iso.date(), ['01/02/2026', '03/25/2026', '25/03/2026', '26/03/2026'], /line 4: .*unlike "25\/03\/2026"/],
  [z.iso.date(), ['25.03.2026', '01/02/2026'], /line 4: .*its day or its month/],
])('a cell in another notation is named, and changes no other cell: %#', async (field, cells, problem) => {
  expect(await column(field, cells)).toEqual({ printed: expect.stringMatching(problem), values: [] });
});

test.each<[z.ZodType, string[], string]>([
  [z.number(), ['1,5', '2.500'], '"2.500" is read as 2500, since the column has "1,5"'],
  [z.iso.date(), ['1/2/2026', '1/25/2026'], '"1/2/2026" is read as 2026-01-02, since the column has "1/25/2026"'],
])('a reading that another cell has decided is reported: %#', async (field, cells, note) => {
  expect((await column(field, cells)).printed).toContain(`column "n": ${note}`);
});

const DATES: Readonly<Record<string, Schema>> = {
  'a coerced date': z.object({ at: z.coerce.date().nullable() }),
  'a text that is transformed': z.object({ at: z.string().transform((text) => new Date(text)) }),
  'a text with a zone': z.object({ at: z.iso.datetime() }),
  'zod 3': z3.object({ at: z3.coerce.date() }),
  valibot: v.object({ at: v.pipe(v.string(), v.toDate()) }),
  Yup: yup.object({ at: yup.date() }),
};

test.each(Object.entries(DATES))('a time without a zone needs --timezone in a date field: %s', async (_, schema) => {
  for (const text of ['id,at\na,2027-01-04 09:30\n', '\n{"id":"a","at":"2027-01-04 09:30"}\n']) {
    expect(await imported(schema, text)).toEqual({
      printed: expect.stringMatching(/line 2: field at: .* has no zone; say --timezone[^]*exit 2$/),
      values: [],
    });
    const { values } = await imported(schema, text, '--timezone', 'Asia/Tokyo');
    expect(values).toEqual([{ id: 'a', at: '2027-01-04T00:30:00.000Z' }]);
  }
});

const nestedTime = (at: string) =>
  imported(
    z.object({ slots: z.array(z.object({ at: z.array(z.coerce.date()) })) }),
    JSON.stringify({ id: 'a', slots: [{ at: [at] }] }),
    '--timezone',
    'Europe/Berlin',
  );

test.each([
  ['2027-01-04T09:30:00+09:00', '2027-01-04T09:30:00+09:00'],
  ['Mon, 04 Jan 2027 09:30:00 GMT', 'Mon, 04 Jan 2027 09:30:00 GMT'],
  ['2027-01-04', '2027-01-04'],
  ['2027/1/4', '2027-01-04'],
  ['04.01.2027', '2027-01-04'],
  ['1/25/2027 9:30 PM', '2027-01-25T20:30:00.000Z'],
  ['2026-10-25 02:30', '2026-10-25T00:30:00.000Z'],
])('every reader gets the same instant for %s in JSON', async (at, stored) => {
  const { printed, values } = await nestedTime(at);
  expect(values).toEqual([{ id: 'a', slots: [{ at: [stored] }] }]);
  expect(printed.includes('show twice')).toBe(at.startsWith('2026-10-25'));
});

test.each([
  ['04/01/2027', 'may begin with its day or its month'],
  ['04/01/2027 09:30 UTC', 'may begin with its day or its month'],
  ['4/1/27', 'is no full date'],
  ['Jan 4, 2027 09:30', 'is no time such as'],
  ['2027-02-30', 'is no time such as'],
  ['2026-03-29 02:30', 'does not exist in Europe/Berlin'],
  ['soon', 'cannot be read as a date\n'],
])('the date %s in JSON is not guessed', async (at, problem) => {
  expect(await nestedTime(at)).toEqual({ printed: expect.stringContaining(`"${at}" ${problem}`), values: [] });
});

test.each<Schema>([
  z.object({ at: z.union([z.iso.datetime(), z.string()]) }),
  z3.object({ at: z3.string().datetime({ local: true }) }),
  mini.object({ at: mini.iso.datetime({ local: true }) }),
  v.object({ at: v.pipe(v.string(), v.isoDateTime()) }),
])('a field that keeps the text of a local time needs no zone: %#', async (schema) => {
  const { values } = await imported(schema, 'id,at\na,2027-01-04T09:30\n');
  expect(values).toEqual([{ id: 'a', at: '2027-01-04T09:30' }]);
});

test('the message shows the cell that the schema has refused', async () => {
  expect((await column(z.number().nullable(), ['1', 'n/a'])).printed).toMatch(/line 4: .*; the file has "n\/a"\n/);
});

test('in zod 3 too, a preprocessor gets the text, and a coerced boolean no unknown word', async () => {
  const schema = z3.object({ a: z3.preprocess((cell) => cell === 'yes', z3.boolean()), b: z3.coerce.boolean() });
  expect((await imported(schema, 'id,a,b\nk,yes,no\n')).values).toEqual([{ id: 'k', a: 'yes', b: false }]);
  expect((await imported(schema, 'id,a,b\nk,yes,nein\n')).printed).toContain('true or false');
});

test('columns fill nested fields, and each row follows its variant of a union', async () => {
  const schema = v.variant('kind', [
    v.strictObject({ kind: v.literal('post'), code: v.string(), to: v.optional(v.object({ zip: v.string() })) }),
    v.strictObject({ kind: v.literal('desk'), code: v.number() }),
  ]);
  expect((await imported(schema, 'id,Kind,code,To.Zip\na,post,1,123\nb,desk,2,\nc,post,3,\n')).values).toEqual([
    { kind: 'post', code: '1', to: { zip: '123' } },
    { kind: 'desk', code: 2 },
    { kind: 'post', code: '3' },
  ]);
});

const seats = z.object({ seats: z.int().default(5) });

test('JSON gets the names of a schema that contains itself, and --json reports what is unused and repeated', async () => {
  const tree: z.ZodType = seats.extend({ parts: z.lazy(() => z.array(tree)).optional() });
  const text = '{"id":"a","Seats":null,"Parts":[{"SEATS":2,"x":1}]}\n{"id":"a"}\n';
  const { printed, values } = await imported(tree, text, '--json');
  expect(values).toEqual([{ id: 'a', parts: [{ seats: 2, x: 1 }] }, { id: 'a' }]);
  expect(printed).toContain('1 row repeats an earlier key, first "a" in line 2');
  expect(JSON.parse(/^\{[^]*\}/m.exec(printed)![0])).toEqual({
    topic: 'rows',
    appended: 2,
    repeatedKeys: 1,
    unused: ['parts.x'],
  });
});

test.each([
  ['id,seats,price\na,"1,200",2.5\n', [{ seats: 1200 }]],
  ['id;seats;price\na;1.200;2,5\n', [{ seats: 1200 }]],
  ['id;seats;version\na;1.000;2.5\n', []],
  ['id\tseats\tprice\na\t1.000\t2,5\n', []],
])('another column decides about thousands only if it agrees with the delimiter: %j', async (text, wanted) => {
  expect((await imported(seats, text)).values).toMatchObject(wanted);
});

test("another column's comma does not make thousands of a field that may have decimals", async () => {
  const { printed, values } = await imported(z.object({ lat: z.number() }), 'id;lat;platforms\na;51.049;1,2\n');
  expect([printed, values]).toEqual([expect.stringContaining('decimals or thousands'), []]);
});

test("the key's column is found as a field's is", async () => {
  const { values } = await imported(z.object({ rideId: z.string() }), 'Ride ID,n\na,1\n', '-k', 'rideId');
  expect(values).toMatchObject([{ rideId: 'a' }]);
});

test('two columns for one field are refused, unless one has its exact name', async () => {
  expect((await imported(seats, 'id,Seats,SEATS\na,1,2\n')).printed).toContain('both "Seats" and "SEATS"');
  expect((await imported(seats, 'id,Seats,seats\na,1,2\n')).values).toEqual([{ id: 'a', Seats: '1', seats: 2 }]);
});

test('events follow the schema of their type and may share a key, also if only clients check them', async () => {
  const events = topic('rows', { events: { named: z.object({ seats: z.string() }), seats }, check: 'client' });
  expect(await imported(events, 'id,Seats\na,1\na,2\n', '--type', 'seats')).toMatchObject({
    printed: expect.not.stringContaining('repeat'),
    values: [{ seats: 1 }, { seats: 2 }],
  });
  expect((await imported(events, 'id,Seats\na,1\nb,n/a\n', '--type', 'seats')).printed).toMatch(
    /line 3: column "Seats"[^]*exit 2$/,
  );
});

test('rows are the only event of their topic without --type, which several events still need', async () => {
  expect(await imported(topic('rows', { events: { seats } }), 'id,Seats\na,1\na,2\n')).toMatchObject({
    printed: expect.not.stringContaining('repeat'),
    values: [{ seats: 1 }, { seats: 2 }],
  });
  expect((await get('topics/rows/records?from=0&limit=1000')).records.at(-1).type).toBe('seats');
  const several = topic('rows', { events: { seats, freed: seats } });
  expect((await imported(several, 'id,Seats\na,1\n')).printed).toContain('--type names the type of its events');
});

test('a node of 0.4.0 gives its JSON Schema by REST, and the lack of one is reported', async () => {
  const older = jest
    .spyOn(TidelineClient.prototype, 'declaration')
    .mockRejectedValue(new TidelineError('unsupported-version', 'no such call'));
  try {
    expect((await imported(ofZod, TABLE)).values).toEqual(VALUES);
    expect(await imported(VALIDATORS['valibot'], TABLE.replace('SEATS', 'seats'))).toEqual({
      printed: expect.stringContaining('does not describe the schema'),
      values: VALUES,
    });
  } finally {
    older.mockRestore();
  }
});

test('values that were stored without a JSON content type are listed as JSON, and their tail imports the same bytes', async () => {
  const texts = ['{"n":1}', '"text"', 'null', 'no JSON'];
  for (const [i, text] of texts.entries())
    await request(gateway.url).put(`/v1/views/listed/entries/${i}`).type('form').send(text).expect(200);
  expect((await get('views/listed/entries?values=true')).entries).toMatchObject(texts.map((value) => ({ value })));
  declare(topic('listed', { value: z.unknown() }));
  const wanted = [{ n: 1 }, 'text', null, 'no JSON'].map((value) => ({ value }));
  expect((await get('views/listed/entries?values=true')).entries).toMatchObject(wanted);
  expect((await get('topics/listed/records?from=0')).records).toMatchObject(wanted);
  expect((await get('topics/listed/search?key=0')).records).toMatchObject([wanted[0]]);
  expect((await get('views/listed/entries/0/history')).versions).toMatchObject([wanted[0]]);
  const lines = (await bench.cli('tail', 'listed', '--from', 'earliest', '--limit', '4')).split('\n').slice(0, -1);
  expect(lines.map((line) => JSON.parse(line) as unknown)).toMatchObject(wanted);
  await bench.cli('import', bench.file('tail', lines.join('\n')), '-t', 'copy');
  expect((await get('topics/copy/records?from=0')).records).toMatchObject(texts.map((value) => ({ value })));
});
