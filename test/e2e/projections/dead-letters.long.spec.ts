import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import type { DeadLetter } from '#api';
import { Apply, PARKED_EVENTS_MAX, View, events, sum, table, type ViewEvent } from '#views';
import { main } from '../../../apps/cli/src/main.js';
import { ScriptedBroker } from '../../../libs/kafka-log/src/testing/index.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests, record } from '../kafka/requests.js';
import { callRest } from '../repartition/split-node.js';

interface Sale {
  readonly cents: number;
}

@View({ topic: 'sales', name: 'totals', version: 1 })
class Totals {
  @Apply()
  add(total: number | null, { value }: ViewEvent<Sale>): number {
    if (typeof value.cents !== 'number') throw new RangeError('no price');
    return (total ?? 0) + value.cents;
  }
}

@View({ topic: 'audits', name: 'strict', version: 1, onError: 'halt' })
class Strict extends Totals {}

const cents = { cents: sum((sale: Sale) => sale.cents) };
const all = () => ({ all: 'all' });
const ofEvents = events<Sale>('tips').groupBy(all).aggregate(cents).view({ name: 'of-events', version: 1 });
const ofRows = table<Sale>('orders').groupBy(all).aggregate(cents).view({ name: 'of-rows', version: 1 });

let node: TestNode;
beforeAll(async () => {
  const topics = ['sales:2', 'audits', 'tips:2', 'orders:2'];
  node = await startTestNode({ topics, views: [Totals, Strict, ofEvents, ofRows] });
});
afterAll(() => node.stop());

const get = async (path: string): Promise<any> => (await fetch(node.url + path)).json();
const lettersOf = async (view: string): Promise<DeadLetter[]> => (await get(`/v1/views/${view}/dead-letters`)).events;
const discard = async (view: string, position = ''): Promise<[number, any]> => {
  const path = `/v1/views/${view}/dead-letters/${position && `${position}/`}discard`;
  const answer = await fetch(node.url + path, { method: 'POST' });
  return [answer.status, await answer.json()];
};
const sell = (topic: string, key: string, ...prices: unknown[]): Promise<unknown> =>
  node.client.append(
    topic,
    prices.map((price) => ({ key, value: JSON.stringify({ cents: price }) })),
  );
const problemsOf = async (view: string): Promise<string[]> =>
  ((await get('/v1/cluster')) as { problems: { code: string; detail: string }[] }).problems
    .filter(({ detail }) => detail.includes(`view ${view} `))
    .map(({ code }) => code)
    .sort();
const untilProblems = (view: string, ...codes: string[]): Promise<void> =>
  untilTrue(`problems [${codes.join()}] of ${view}`, async () => String(await problemsOf(view)) === String(codes));

const cli = async (...args: string[]): Promise<{ printed: string; exit: unknown }> => {
  const lines: string[] = [];
  const log = jest.spyOn(console, 'log').mockImplementation((line: unknown) => void lines.push(String(line)));
  const stderr = jest.spyOn(process.stderr, 'write').mockImplementation((line) => lines.push(String(line)) > 0);
  try {
    await main(['node', 'tideline', '--http', node.url.slice('http://'.length), ...args]);
    return { printed: lines.join('\n'), exit: process.exitCode ?? 0 };
  } finally {
    process.exitCode = undefined;
    log.mockRestore();
    stderr.mockRestore();
  }
};

test('dead letters are a problem of a cluster that stays ready, until they are discarded one by one or together', async () => {
  await sell('sales', 'a', 5, 'x', 'y');
  await sell('sales', 'd', 'z');
  await untilProblems('totals', 'view-dead-letters');
  expect((await cli('cluster', 'status')).printed).toMatch(
    /view totals leaves out rows or events that it cannot compute \(RangeError: no price, for key "\w", at \S+:\d+\): tideline view dead-letters totals/,
  );
  expect((await fetch(`${node.url}/readyz`)).status).toBe(200);
  expect(await (await fetch(`${node.url}/metrics`)).text()).not.toMatch(/^tideline_view_problems\{view="totals"/m);

  const [first, second, third] = await lettersOf('totals');
  expect((await discard('totals', first.position))[0]).toBe(200);
  expect(await discard('totals', first.position)).toMatchObject([404, { code: 'unknown-entry' }]);
  expect(await cli('view', 'discard', 'totals', '--offset', third.position)).toEqual({
    printed: `discarded  ${third.position}`,
    exit: 0,
  });
  expect(await lettersOf('totals')).toEqual([second]);
  expect((await cli('view', 'discard', 'totals')).exit).toBe(2);
  expect(await cli('view', 'discard', 'totals', '--all')).toEqual({ printed: 'dead letters left  0', exit: 0 });
  await untilProblems('totals');
  expect(await node.client.view('totals').get('a')).toBe(5);
});

test.each([
  ['totals', 'sales', 'many', 7],
  ['of-events', 'tips', 'all', { all: 'all', cents: 7 }],
])('view %s halts with too many dead letters, and goes on when all are discarded', async (view, topic, key, total) => {
  await sell(topic, 'many', 3, ...Array.from({ length: PARKED_EVENTS_MAX + 200 }, () => 'x'), 4);
  await untilProblems(view, 'view-dead-letters', 'view-halted');
  const remedy = expect.stringContaining(`tideline view discard ${view} --all`);
  await expect(node.client.view(view).get(key)).rejects.toMatchObject({ code: 'view-halted', message: remedy });
  const [{ position }] = await lettersOf(view);
  expect(await discard(view, position)).toMatchObject([503, { code: 'view-halted', detail: remedy }]);
  expect(await discard(view)).toMatchObject([200, { deadLetters: 0 }]);
  expect(await node.client.view(view).get(key)).toEqual(total);
  await untilProblems(view);
});

test('a row of a table is reported until it is corrected, and is not discarded', async () => {
  await sell('orders', 'o1', '70');
  await untilProblems('of-rows', 'view-dead-letters');
  const [row] = await lettersOf('of-rows');
  expect(row).toMatchObject({ key: 'o1', isRow: true });
  const refusal = [400, { detail: expect.stringContaining('correct or delete the row') }];
  expect(await discard('of-rows', row.position)).toMatchObject(refusal);
  expect(await discard('of-rows')).toMatchObject(refusal);
  await sell('orders', 'o1', 70);
  await untilProblems('of-rows');
});

test('a view that halts at its first error, a map view and an unknown view refuse a discard', async () => {
  await sell('audits', 'a', 'x');
  await untilProblems('strict', 'view-halted');
  expect(await discard('strict')).toMatchObject([
    503,
    { detail: expect.stringContaining('restart with code that handles') },
  ]);
  expect(await discard('sales')).toMatchObject([400, { detail: expect.stringContaining('is a map view') }]);
  expect(await discard('nowhere')).toMatchObject([404, { code: 'unknown-view' }]);
});

test('no door takes a discard from a client, and an export leaves discards out', async () => {
  const type = 'tideline.discard';
  const value = JSON.stringify({ topic: 'sales', view: 'totals', version: 1 });
  const refusal = expect.stringContaining('only tideline view discard');
  const post = (records: object[]) => callRest(node, 'POST', '/topics/sales/records', { records });
  expect(await post([{ type, value: JSON.parse(value) }])).toMatchObject({ status: 400 });
  await expect(node.client.append('sales', [{ type, value }])).rejects.toMatchObject({ message: refusal });
  const kafka = await RawKafka.connect(node.kafkaPort);
  const headers = [{ name: 'tideline-type', value: Buffer.from(type) }];
  const produced = await new TopicRequests(kafka, 'sales').send(record(value, { key: null, headers }));
  kafka.close();
  expect(produced).toMatchObject({ errorMessage: refusal });
  await node.client.append('default', [{ type, value }]);

  const folder = mkdtempSync(join(tmpdir(), 'tideline-export-'));
  const file = join(folder, 'sales.jsonl');
  await cli('-a', node.address, 'export', 'sales', file, '--log');
  const exported = readFileSync(file, 'utf8');
  rmSync(folder, { recursive: true });
  expect([exported.includes('cents'), exported.includes(type)]).toEqual([true, false]);
});

test('a discard after a split reaches the dead letters that a new partition has inherited', async () => {
  for (const key of 'abcdefghijkl') await sell('sales', key, 'x');
  await node.client.alterTopic('sales', { partitions: 4 });
  expect(new Set((await lettersOf('totals')).map(({ position }) => position[0])).size).toBeGreaterThan(2);
  expect(await discard('totals')).toMatchObject([200, { deadLetters: 0 }]);
});

test.each([
  ['takes a discard if the nodes may write to it', 'true', { deadLetters: 0 }, 0],
  ['refuses a discard if it is read-only', 'false', { detail: expect.stringContaining('--kafka-write') }, 1],
])('a topic of an external Kafka %s', async (_, mayWrite, answer, left) => {
  const broker = await ScriptedBroker.start();
  broker.create('sales', 1)[0].append({ key: Buffer.from('a'), value: Buffer.from('{}') });
  const options = { kafka: `127.0.0.1:${broker.address.port}`, 'kafka-topics': 'sales', 'kafka-write': mayWrite };
  const reader = await startTestNode({ views: [Totals], options });
  try {
    const listed = async () => (await callRest(reader, 'GET', '/views/totals/dead-letters')).body.events;
    expect(await listed()).toHaveLength(1);
    expect((await callRest(reader, 'POST', '/views/totals/dead-letters/discard')).body).toMatchObject(answer);
    expect(await listed()).toHaveLength(left);
  } finally {
    await reader.stop();
    await broker.close();
  }
});
