/**
 * These tests replay what a real PostgreSQL has sent for the SQL in the folder `recording`. Each paragraph of steps.sql is one transaction,
 * and its comment names the step. With PostgreSQL's server installed, this command writes stream.json again:
 *
 *     npm run build && node dist/test/e2e/postgres/record-stream.js && npm run fix
 */
import { readFileSync } from 'node:fs';
import { beforeAll, expect, test } from '@jest/globals';
import type { ChangeSink, FollowedTopic, PartialRow, SourceChange } from '#kernel';
import type { PostgresConnection } from './connection.js';
import { PgoutputDecoder } from './pgoutput.js';
import { StreamLookups } from './stream-lookups.js';
import { firstBaselineOf } from './table-baseline.js';
import { TableInspector } from './table-inspector.js';
import { tableShapesOf, type TableShape } from './table-shapes.js';
import { TopicChanges } from './topic-changes.js';

interface Moment {
  readonly position: number;
  readonly time: number;
}

interface Recording {
  /** The end of the server's log and the time, before the first step and after the last. */
  readonly before: Moment;
  readonly after: Moment;
  /** The answers to the queries of `tableShapesOf`, in their order. */
  readonly catalog: readonly unknown[];
  /** The messages of each step, in hexadecimal. */
  readonly steps: Readonly<Record<string, readonly string[]>>;
  readonly keepalive: string;
}

const RECORDING = JSON.parse(readFileSync(new URL('recording/stream.json', import.meta.url), 'utf8')) as Recording;
const BODY = 'x'.repeat(2100);
const SAMPLE = {
  flag: true,
  small: -7,
  big: 5_000_000_000,
  price: 19.99,
  exact: '0.10',
  ratio: 0.25,
  note: 'a "b"\n',
  bytes: 'AP8Q',
  document: { a: [1, null] },
  day: '2024-02-29',
  local: '2024-02-29T12:00:00.000000Z',
  instant: '2024-02-29T10:00:00.500000Z',
  span: 'P1DT2H',
  mood: 'glad',
  amount: 3,
  tags: ['a,b', null, 'NULL'],
  grid: [
    [1, 2],
    [3, 4],
  ],
};
const DECLARED_NUMBERS = ['big', 'price'];

const followed = (kind: FollowedTopic['kind'], origin: string, fields: readonly string[]): FollowedTopic => ({
  name: origin,
  kind,
  origin,
  fields: fields.map((name) => ({ name, column: null, isNumber: DECLARED_NUMBERS.includes(name) })),
});
const TOPICS = [
  followed('table', 'orders', ['customerName', 'cents']),
  followed('table', 'lines', ['quantity']),
  followed('table', 'pages', ['title', 'body']),
  followed('table', 'samples', Object.keys(SAMPLE)),
  followed('outbox', 'outbox', ['key', 'type', 'value']),
  followed('messages', 'shop', []),
];

let shapes: TableShape[];
beforeAll(async () => {
  const answers = [...RECORDING.catalog];
  shapes = await tableShapesOf(
    { rows: async () => answers.shift() } as unknown as PostgresConnection,
    'recorded',
    TOPICS,
  );
});

/** Returns what the sink gets for the messages. The earlier steps are decoded first, since they have the descriptions of the tables. */
const replay = (step: string, messages = RECORDING.steps[step]) => {
  const got = {
    begun: [] as Moment[],
    changes: [] as SourceChange[],
    missed: [] as string[],
    reached: [] as number[],
    truncated: [] as string[],
  };
  const sink: ChangeSink = {
    begin: (position, time) => got.begun.push({ position, time }),
    change: (change) => got.changes.push(change),
    miss: (topic, reason) => got.missed.push(`${topic}: ${reason}`),
    reach: (position) => got.reached.push(position),
    truncate: (topic) => got.truncated.push(topic),
    inspect: () => Promise.reject(new Error('the inspection is newer than all steps')),
    lose: (reason) => got.missed.push(reason),
  };
  const tables = shapes.map((shape) => ({ shape, baseline: firstBaselineOf(shape, shape.table!) }));
  const inspector = {
    topics: TOPICS,
    last: { tables, position: Infinity, watched: [], stamp: null },
    emptiedBy: new Map(),
  };
  const lookups = new StreamLookups(null as never, { name: 'UTF8', isSingleByte: false }, null as never);
  const decoder = new PgoutputDecoder(new TopicChanges({ inspector, lookups, sink, answerKeepalive: () => undefined }));
  const earlier = Object.values(RECORDING.steps).slice(0, Object.keys(RECORDING.steps).indexOf(step));
  for (const hex of earlier.flat()) decoder.decode(Buffer.from(hex, 'hex'));
  for (const list of Object.values(got)) list.length = 0;
  for (const hex of messages) decoder.decode(Buffer.from(hex, 'hex'));
  return got;
};

const changesOf = (step: string): SourceChange[] => {
  const { changes, missed } = replay(step);
  expect(missed).toEqual([]);
  return changes;
};

test('the catalog gives each table its key, and no problem', () => {
  expect(shapes.map(({ keys }) => keys.map(({ name }) => name))).toEqual([
    ['id'],
    ['shop', 'item'],
    ['id'],
    ['id'],
    [],
  ]);
  expect(shapes.flatMap(({ problems }) => problems)).toEqual([]);
});

test('inserts give the declared fields of the followed tables', () => {
  expect(changesOf('inserts')).toEqual([
    { topic: 'orders', key: '1', value: '{"customerName":"ann","cents":500}' },
    { topic: 'orders', key: '2', value: '{"customerName":"zoë","cents":null}' },
  ]);
});

test('an update gives the whole row', () => {
  expect(changesOf('update')).toEqual([{ topic: 'orders', key: '1', value: '{"customerName":"ann","cents":700}' }]);
});

test('a changed key gives the new row, and then deletes the former one', () => {
  expect(changesOf('changed key')).toEqual([
    { topic: 'orders', key: '3', value: '{"customerName":"ann","cents":700}' },
    { topic: 'orders', key: '1', value: null },
  ]);
});

test('a deletion gives the key without a value', () => {
  expect(changesOf('delete')).toEqual([{ topic: 'orders', key: '2', value: null }]);
});

test('the columns of a key are escaped and joined by a slash', () => {
  expect(changesOf('key of two columns')).toEqual([
    { topic: 'lines', key: 'a%2Fb/5%25', value: '{"quantity":2}' },
    { topic: 'lines', key: 'a%2Fb/5%25', value: null },
  ]);
});

test('a row without its unchanged large value is completed from the entry of its former key', () => {
  const changes = [...changesOf('unchanged large value'), ...changesOf('unchanged large value and changed key')];
  expect(changes).toMatchObject([
    { key: '1', value: { formerKey: '1' } },
    { key: '2', value: { formerKey: '1' } },
    { key: '1', value: null },
  ]);
  const former = JSON.stringify({ title: 'first', body: BODY });
  for (const { value } of changes.slice(0, 2))
    expect((value as PartialRow).complete(former)).toBe(JSON.stringify({ title: 'second', body: BODY }));
});

test('with the full replica identity, an unchanged large value comes from the former row', () => {
  expect(changesOf('unchanged large value and full identity')).toEqual([
    { topic: 'pages', key: '2', value: JSON.stringify({ title: 'third', body: BODY }) },
  ]);
});

test('the common column types become JSON', () => {
  const [{ key, value }] = changesOf('common types');
  expect(key).toBe('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11');
  expect(JSON.parse(value as string)).toEqual(SAMPLE);
});

test('unsafe integers and values that are not finite stay text', () => {
  const [{ value }] = changesOf('extreme values');
  expect(JSON.parse(value as string)).toEqual({
    ...SAMPLE,
    big: '9007199254740993',
    price: 'NaN',
    ratio: '-Infinity',
    instant: 'infinity',
  });
});

test('only the inserts of an outbox are events', () => {
  expect(changesOf('outbox')).toEqual([{ topic: 'outbox', key: 'o1', type: 'paid', value: '{"cents": 500}' }]);
});

test('logical messages with the followed prefix are events, and one that is no JSON has no type', () => {
  expect([...changesOf('messages'), ...changesOf('message outside of a transaction')]).toEqual([
    { topic: 'shop', key: '7', type: 'placed', value: '{"cents":500}' },
    { topic: 'shop', key: null, value: 'no JSON' },
    { topic: 'shop', key: null, type: 'opened', value: 'null' },
  ]);
});

test('a truncation is reported for each followed table, and not for an outbox', () => {
  expect(replay('truncate')).toMatchObject({
    changes: [],
    missed: [],
    truncated: ['orders', 'lines'],
  });
});

test('an added column is ignored, and the loss of a declared one is reported', () => {
  expect(changesOf('added column')).toEqual([{ topic: 'orders', key: '4', value: '{"customerName":"bob","cents":1}' }]);
  expect(replay('dropped column')).toMatchObject({ changes: [], missed: ['orders: its columns have changed'] });
});

test('each step is one transaction, and their positions rise to the end of the log', () => {
  let { position } = RECORDING.before;
  for (const step of Object.keys(RECORDING.steps)) {
    const { begun, reached } = replay(step);
    expect([step, begun.length, reached.length]).toEqual([step, 1, 1]);
    expect(begun[0].position).toBeGreaterThanOrEqual(position);
    [position] = reached;
    expect(position).toBeGreaterThan(begun[0].position);
  }
  expect(position).toBe(RECORDING.after.position);
});

test('a transaction has the time of its commit', () => {
  const [{ time }] = replay('update').begun;
  expect(time).toBeGreaterThanOrEqual(RECORDING.before.time);
  expect(time).toBeLessThanOrEqual(RECORDING.after.time);
});

test('a keepalive moves the position, unless a transaction is open', () => {
  const { keepalive, steps, after } = RECORDING;
  const [begin] = steps['update'];
  expect(replay('update', [keepalive]).reached).toEqual([after.position]);
  expect(replay('update', [begin, keepalive]).reached).toEqual([]);
});

test('a new partition counts as empty from when its size was read, which may be after the commit that has filled and truncated it', async () => {
  const [orders] = shapes;
  const table = orders.table!;
  const next = { ...table.parts[0], oid: 99_999, link: '1' };
  const grown = { ...orders, table: { ...table, parts: [...table.parts, next] } };
  // The inspection begins at 0/100, the migration commits, and the log is at 0/300 by the time that the partition is looked at.
  const rows = async (sql: string) => (sql.includes('_lsn()') ? [{ position: '0/300' }] : [{ oid: `${next.oid}` }]);
  const baseline = firstBaselineOf(orders, table);
  const stored = [{ follows: orders.topic, baseline, fingerprint: baseline.fingerprint }];
  const inspector = new TableInspector({ rows } as never, null as never, stored as never);
  const [, , since] = (await inspector.compare(grown, 0x100)).baseline!.parts[next.oid];
  expect(since).toBe(0x300);
});
