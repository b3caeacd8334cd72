import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { TidelineClient, TidelineError, TransactionScope } from '#client';
import { DEL_IF, encodeConditionalOp } from '#wire';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { keysApart } from './doors.js';

let node: TestNode;
let client: TidelineClient;
beforeAll(async () => {
  node = await startTestNode({ topics: ['cash', 'savings:2', 'orders', 'failed'] });
  ({ client } = node);
});
afterAll(() => node.stop());

const text = async (topic: string, key: string): Promise<string | null> =>
  (await client.get(topic, key))?.text() ?? null;
const transfer = (tx: TransactionScope, from: string, topic: string, to: string): void => {
  tx.command('cash', from, 'decrby', [30]);
  tx.command(topic, to, 'incrby', [30]);
};
const endOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'committed',
    ({ code, outcome }: TidelineError) => `${outcome}: ${code}`,
  );

test.each(['cash', 'savings'])(
  'a failing command in %s rejects a transfer from cash, also when it is repeated',
  async (topic) => {
    const [ann, bob, done] = keysApart(3);
    await client.set(topic, bob, '0.5');
    const once = () =>
      client.transaction(async (tx) => {
        if (await tx.get('cash', done)) return;
        tx.set('cash', done, '');
        transfer(tx, ann, topic, bob);
      });
    for (let i = 0; i < 2; i++)
      await expect(once()).rejects.toMatchObject({
        code: 'not-an-integer',
        outcome: 'rejected',
        message: expect.stringContaining(`nothing is written, because incrby on key "${bob}" of topic ${topic} fails`),
        details: { topic, key: bob, command: 'incrby' },
      });
    expect([await text('cash', ann), await text('cash', done)]).toEqual([null, null]);
    await client.set(topic, bob, '1');
    await Promise.all([once(), once()]);
    expect([await text('cash', ann), await text(topic, bob)]).toEqual(['-30', '31']);
  },
);

test.each<[string, (tx: TransactionScope, key: string) => unknown, string]>([
  ['is alone', (tx, key) => tx.command('cash', key, 'lset', [0, 'a']), 'unknown-entry'],
  [
    'meets an earlier write',
    (tx, key) => (tx.set('cash', key, '1'), tx.command('cash', key, 'rpush', ['a'])),
    'wrong-type',
  ],
  [
    'has two keys',
    (tx, key) => (tx.set('cash', key, '1'), tx.command('cash', 'absent', 'rename', [key])),
    'unknown-entry',
  ],
  [
    'has a condition',
    (tx, key) => (
      tx.set('cash', key, '1'),
      tx.append('cash', { key, op: encodeConditionalOp(DEL_IF, { kind: 'absent' }) } as never)
    ),
    'condition-failed',
  ],
])('nothing is written if the failing command %s', async (_, work, code) => {
  const [key] = keysApart(1);
  expect([await endOf(client.transaction((tx) => work(tx, key))), await text('cash', key)]).toEqual([
    `rejected: ${code}`,
    null,
  ]);
});

test('a function whose reads have changed runs again, although its command would fail', async () => {
  const [key, count] = keysApart(2);
  await client.transaction(async (tx) => {
    if ((await tx.get('savings', key)) !== null) return tx.set('savings', count, 'skipped');
    await client.set('savings', key, 'text');
    tx.command('savings', key, 'incrby', [1]);
    tx.set('savings', count, 'counted');
  });
  expect(await text('savings', count)).toBe('skipped');
});

test("the transactions of one round fail only by writes that commit, and leave the others'", async () => {
  const [list, paid, spoilt] = keysApart(3);
  await client.command('savings', list, 'rpush', ['a', 'b', 'c']);
  const spoiler = client.transaction((tx) => {
    tx.set('cash', paid, 'text');
    tx.command('savings', spoilt, 'lset', [0, 'a']);
  });
  const takers = Array.from({ length: 40 }, () =>
    client.transaction((tx) => {
      tx.command('cash', paid, 'incrby', [1]);
      tx.command('savings', list, 'lset', [0, 'taken']);
      tx.command('savings', list, 'lpop');
    }),
  );
  const ends = await Promise.all([spoiler, ...takers].map(endOf));
  expect(ends.toSorted()).toEqual([...Array(3).fill('committed'), ...Array(38).fill('rejected: unknown-entry')]);
  expect(await text('cash', paid)).toBe('3');
});

test('a writer that races with the commit never parts a transfer', async () => {
  const [ann, bob] = keysApart(2);
  let isOver = false;
  const race = async (): Promise<void> => {
    for (let i = 0; !isOver; i++) await client.set('savings', bob, i % 3 === 0 ? '0.5' : '0');
  };
  const racing = race();
  const ends: string[] = [];
  while (ends.length < 20 || new Set(ends).size < 2)
    ends.push(await endOf(client.transaction((tx) => transfer(tx, ann, 'savings', bob))));
  isOver = true;
  await racing;
  expect(new Set(ends)).toEqual(new Set(['committed', 'rejected: not-an-integer']));
  expect(await text('cash', ann)).toBe(String(-30 * ends.filter((end) => end === 'committed').length));
});

test('a consumer tries its record again, and then moves it to the dead letters', async () => {
  const [bob] = keysApart(1);
  await client.set('cash', bob, '0.5');
  await client.append('orders', [{ value: 'pay' }, { value: 'end' }]);
  const stop = new AbortController();
  const failures = { retries: 1, backoffMs: 0, deadLetterTopic: 'failed', logger: { error: () => undefined } };
  await client.consume('orders', { group: 'pay', signal: stop.signal, ...failures }, ({ value }, { transaction }) =>
    String(value) === 'end' ? stop.abort() : transaction((tx) => tx.command('cash', bob, 'incrby', [1])),
  );
  const [{ headers }] = (await client.fetch('failed', { from: 0 })).records;
  expect(Object.fromEntries(headers.map(({ name, value }) => [name, String(value)]))).toMatchObject({
    'dead-letter-attempts': '2',
    'dead-letter-error': expect.stringContaining('nothing is written'),
  });
});
