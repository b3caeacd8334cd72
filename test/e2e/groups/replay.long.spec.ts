import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Replayed } from '#api';
import { TidelineClient, type RecordHandler, type TailRecord } from '#client';
import { systemClock, systemScheduler } from '#kernel';
import { ViewHost } from '../../../apps/materializer/src/view-host.js';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { startTestGateway } from '../support/test-gateway.js';
import { groupCallsAt, refuse, startConsumer } from './group-node.js';

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];

let node: TestNode;
let rest: ReturnType<typeof groupCallsAt>;
beforeAll(async () => {
  node = await startTestNode({ topics: ['orders:2', 'growing', 'dead:2', 'totals'] });
  rest = groupCallsAt(node.url);
  const headers = { origin: 'shop' };
  const records = KEYS.map((key) => ({ key, value: `${key}!`, type: 'placed', headers }));
  await Promise.all(['orders', 'growing'].map((topic) => node.client.append(topic, records)));
});
afterAll(() => node.stop());

const settled = (group: string, calls = rest): Promise<unknown> =>
  calls.until(
    `group ${group} to have handled everything`,
    group,
    ({ partitions, deadLetters }) =>
      deadLetters?.[0].waiting === 0 && partitions.length > 0 && partitions.every(({ lag }) => lag === 0),
  );
const start = (group: string, handler: RecordHandler, topic = 'orders', deadLetterTopic = 'dead') =>
  startConsumer(node.client, topic, { group, deadLetterTopic }, handler);
/** Runs a consumer until the group has nothing left. */
const runOnce = async (...given: Parameters<typeof start>): Promise<void> => {
  const stop = start(...given);
  await settled(given[0]);
  await stop();
};
const shapeOf = ({ partition, offset, key, value, type, timestamp, headers }: TailRecord): string =>
  [key, value, partition, offset, type, timestamp, ...headers.map(({ name, value: text }) => `${name}=${text}`)].join();

test('a group gets its own dead letters again, once and as they were, and one that fails again is a new dead letter', async () => {
  const ends = async (): Promise<unknown> =>
    (await rest.describe('billing')).partitions.map(({ endOffset }) => endOffset);
  const [seen, others]: string[][] = [[], []];
  let failing = KEYS;
  start('billing', (record) => {
    seen.push(shapeOf(record));
    if (failing.includes(String(record.key))) refuse();
  });
  start('mailing', (record) => {
    others.push(shapeOf(record));
    refuse();
  });
  await Promise.all([settled('billing'), settled('mailing')]);
  const [first, before] = [seen.splice(0).sort(), await ends()];
  failing = ['c'];
  const answers = (await Promise.all([rest.replay('billing'), rest.replay('billing')])) as Replayed[];
  // The second call may already find the new dead letter.
  const queued = answers[0].replayed + answers[1].replayed;
  await settled('billing');
  expect([...new Set(seen)].sort()).toEqual(first);
  expect(seen).toHaveLength(queued);
  expect(seen.splice(0).filter((shape) => !shape.startsWith('c'))).toHaveLength(KEYS.length - 1);

  failing = [];
  expect(await rest.replay('billing', '?topic=orders')).toEqual({ replayed: 1, cursor: null });
  await settled('billing');
  expect(await rest.replay('billing')).toEqual({ replayed: 0, cursor: null });
  expect(seen).toEqual([first[2]]);
  expect(others.sort()).toEqual(first);
  expect(await ends()).toEqual(before);
});

test.each<[string, (name: string) => RecordHandler]>([
  [
    'a function',
    (name) =>
      (_record, { transaction }) =>
        transaction((tx) => void tx.command('totals', name, 'incrby', [1])),
  ],
  [
    'commands',
    (name) =>
      (_record, { transaction }) =>
        transaction('totals', { commands: [{ key: name, op: { name: 'incrby', args: [Buffer.from('1')] } }] }),
  ],
])(
  'a transaction with %s takes effect once, whether the handler has failed before it or after it',
  async (group, counter) => {
    const count = counter(group);
    await runOnce(group, async (record, context) => {
      if (['b', 'f'].includes(String(record.key))) await count(record, context);
      refuse();
    });
    await rest.replay(group);
    // A letter is interrupted once after its transaction, and so comes to the next consumer too.
    await new Promise<void>((resolve) => {
      const stop = start(group, async (record, context) => {
        await count(record, context);
        resolve(stop());
        refuse();
      });
    });
    await runOnce(group, count);
    expect((await node.client.get('totals', group))?.value.toString()).toBe(String(KEYS.length));
  },
);

test('letters wait for a consumer, also across a split, and one that its topic has lost is logged', async () => {
  await runOnce('late', refuse, 'growing');
  await node.client.createTopic('short', { view: { kind: 'none' } });
  await runOnce('trimmed', refuse, 'orders', 'short');
  await node.client.alterTopic('growing', { partitions: 2 });
  for (const group of ['late', 'trimmed']) expect(await rest.replay(group)).toMatchObject({ replayed: KEYS.length });
  expect((await rest.describe('late')).deadLetters).toEqual([
    { topic: 'growing', deadLetterTopic: 'dead', waiting: KEYS.length },
  ]);
  const keys: string[] = [];
  start('late', ({ key }) => keys.push(String(key)), 'growing');
  await untilTrue('the letters', async () => keys.length === KEYS.length);
  expect(keys.sort()).toEqual(KEYS);

  expect((await rest.call('POST', '/v1/topics/short/trim', { before: 'latest' })).status).toBe(200);
  const lines: string[] = [];
  const logger = { error: (line: string) => void lines.push(line) };
  startConsumer(node.client, 'orders', { group: 'trimmed', deadLetterTopic: 'short', logger }, refuse);
  await settled('trimmed');
  expect(lines).toEqual(KEYS.map(() => expect.stringContaining('removed before its replay')));

  await runOnce('young', refuse, 'orders', 'short');
  expect(await rest.replay('young')).toEqual({ replayed: KEYS.length, cursor: null });
});

test('a replayed record that keeps failing is a problem only until it is handled, though its last report comes later', async () => {
  await runOnce('slow', refuse);
  await rest.replay('slow');
  let isMended = false;
  const options = { group: 'slow', deadLetterTopic: 'dead', retries: Infinity, backoffMs: 1, backoffMsMax: 5 };
  const stop = startConsumer(node.client, 'orders', options, () => isMended || refuse());
  await rest.until('the failure', 'slow', ({ partitions }) => partitions[0].failure?.record);
  isMended = true;
  await settled('slow');
  await stop();
  expect((await rest.describe('slow')).partitions.flatMap(({ failure }) => failure ?? [])).toEqual([]);
});

test('a replay is refused for a group that does not exist, one without a dead-letter topic, and a wrong cursor', async () => {
  await rest.call('PUT', '/v1/groups/plain/offsets', { topic: 'orders', to: 'latest' });
  expect(await rest.replay('absent')).toMatchObject({ code: 'unknown-group' });
  expect(await rest.replay('plain')).toMatchObject({
    code: 'bad-request',
    detail: expect.stringContaining('deadLetterTopic'),
  });
  expect(await rest.replay('billing', '?cursor=x')).toMatchObject({ code: 'bad-request' });
});

test('a long replay goes on with its cursor, and is refused with its limit when too many letters wait', async () => {
  const gateway = await startTestGateway({
    topics: [{ name: 'default' }, { name: 'dead' }],
    limits: { searchMs: 0, waitingLettersMax: 4 },
    viewQuery: (log) => {
      const host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler });
      cleanups.push(() => host.close());
      return host.reader;
    },
  });
  cleanups.push(() => gateway.stop());
  const client = await TidelineClient.connect({ addresses: [`127.0.0.1:${gateway.nativePort}`] });
  cleanups.push(() => client.close());
  const calls = groupCallsAt(gateway.url);
  const keys: string[] = [];
  const failAll = async (): Promise<void> => {
    const stop = startConsumer(client, 'default', { group: 'g', deadLetterTopic: 'dead' }, ({ key }) => {
      keys.push(String(key));
      refuse();
    });
    await settled('g', calls);
    await stop();
  };
  await client.append(
    'default',
    KEYS.map((key) => ({ key, value: '1' })),
  );
  await failAll();
  const { replayed, cursor } = (await calls.replay('g')) as Replayed;
  const goOn = (): Promise<unknown> => calls.replay('g', `?cursor=${encodeURIComponent(cursor!)}`);
  expect(replayed).toBe(4);
  expect(await goOn()).toMatchObject({ code: 'overloaded', details: { limit: 4 } });
  await failAll();
  expect(await goOn()).toMatchObject({ replayed: 2 });
  expect(await goOn()).toEqual({ replayed: 0, cursor: null });
  await failAll();
  expect(keys).toEqual([...KEYS, ...KEYS]);
});

test('the letters of a key that was erased are not given again, but its later ones are', async () => {
  await node.client.createTopic('mails');
  await node.client.createTopic('dead-mails', { partitions: 2 });
  const send = (...values: string[]) =>
    node.client.append(
      'mails',
      values.map((value) => ({ key: value[0], value })),
    );
  await send('a1', 'b1', 'a2');
  await runOnce('mailer', refuse, 'mails', 'dead-mails');
  const erased = await fetch(`${node.url}/v1/topics/dead-mails/erase`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"key":"a"}',
  });
  expect(erased.status).toBe(200);
  await send('a3');
  await runOnce('mailer', refuse, 'mails', 'dead-mails');
  await rest.replay('mailer');
  const seen: string[] = [];
  await runOnce('mailer', ({ value }) => void seen.push(String(value)), 'mails', 'dead-mails');
  expect(seen.sort()).toEqual(['a3', 'b1']);
});
