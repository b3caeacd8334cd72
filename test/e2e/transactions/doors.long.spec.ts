import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { TidelineClient, topic, type Where } from '#client';
import { TRANSACTION_PARTITIONS_MAX } from '#kernel';
import { ScriptedBroker } from '../../../libs/kafka-log/src/testing/index.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { DOORS, basic, keysApart, rest, type Command } from './doors.js';

const plans = topic('plans', { value: z.object({ seats: z.int().positive() }) });
const WIDE = TRANSACTION_PARTITIONS_MAX;

let broker: ScriptedBroker;
let node: TestNode;
beforeAll(async () => {
  broker = await ScriptedBroker.start();
  broker.create('foreign', 1);
  const options = { kafka: `127.0.0.1:${broker.address.port}`, 'kafka-topics': 'foreign' };
  node = await startTestNode({ topics: ['accounts:2', 'mails', `wide:${WIDE}`], views: [plans], options });
  await node.client.createTopic('outbox', { view: { kind: 'none' } });
});
afterAll(async () => {
  await node.stop();
  await broker.close();
});

const put = (key: string, value: string | null, name = 'accounts'): Command => ({ topic: name, key, value });
const add = (key: string, amount: number): Command => ({
  topic: 'accounts',
  key,
  op: { name: 'incrby', args: [`${amount}`] },
});
const stored = (...keys: string[]): Promise<(string | null)[]> =>
  Promise.all(keys.map(async (key) => (await node.client.get('accounts', key))?.text() ?? null));

describe.each(DOORS)('a transaction over %s', (name, door) => {
  test('writes to several partitions and topics, and answers with the place of each record', async () => {
    const [ann, bob] = keysApart(2);
    await node.client.set('accounts', bob, 'old');
    const commands = [put(ann, '1'), { topic: 'outbox', value: name, type: 'paid' }, put(bob, null)];
    const { skipped, results } = await door(node, { commands });
    expect([skipped, await stored(ann, bob)]).toEqual([false, ['1', null]]);
    expect(results).toMatchObject([
      { topic: 'accounts', partition: 0, offset: (await node.client.get('accounts', ann))!.offset, ok: true },
      { topic: 'outbox', partition: 0, ok: true },
      { topic: 'accounts', partition: 1, ok: true },
    ]);
    const { records } = await node.client.fetch('outbox', { from: results[1].offset });
    expect(records).toMatchObject([{ key: null, value: Buffer.from(name), type: 'paid', offset: results[1].offset }]);
  });

  test('writes nothing if a condition fails, also one in a partition that it only reads', async () => {
    const [ann, bob] = keysApart(2);
    const { offset } = await node.client.set('mails', ann, 'sent');
    const commands = [put(ann, '1'), put(bob, '2')];
    const about = { topic: 'mails', key: ann };
    for (const condition of [{ ifNoneMatch: '*' }, { ifMatch: `${offset + 1}` }]) {
      await expect(door(node, { conditions: [{ ...about, ...condition }], commands })).rejects.toMatchObject({
        code: 'condition-failed',
        outcome: 'rejected',
        details: about,
      });
    }
    const inOnePartition = {
      conditions: [{ ...about, ifNoneMatch: '*' }],
      commands: [{ ...put(ann, '1'), topic: 'mails' }],
    };
    await expect(door(node, inOnePartition)).rejects.toMatchObject({ code: 'condition-failed', details: about });
    expect(await stored(ann, bob)).toEqual([null, null]);
    await door(node, {
      conditions: [
        { ...about, ifMatch: `${offset}` },
        { topic: 'accounts', key: bob, ifNoneMatch: '*' },
      ],
      commands,
    });
    expect(await stored(ann, bob)).toEqual(['1', '2']);
  });

  test('without commands checks its conditions', async () => {
    const keys = keysApart(2);
    const conditions = keys.map((key) => ({ topic: 'accounts', key, ifNoneMatch: '*' }));
    for (const some of [conditions, conditions.slice(1)])
      expect(await door(node, { conditions: some })).toEqual({ skipped: false, results: [] });
    await node.client.set('accounts', keys[1], '1');
    for (const some of [conditions, conditions.slice(1)])
      await expect(door(node, { conditions: some })).rejects.toMatchObject({ code: 'condition-failed' });
  });

  test('has the result of each command, and one that fails leaves the others', async () => {
    const [ann, bob] = keysApart(2);
    const push = { topic: 'accounts', key: ann, op: { name: 'rpush', args: ['a'] } };
    const { results } = await door(node, { commands: [add(ann, 5), add(bob, -5), push, add(ann, 2)] });
    expect(results).toMatchObject([{ result: 5 }, { result: -5 }, { ok: false, code: 'wrong-type' }, { result: 7 }]);
    expect(await stored(ann, bob)).toEqual(['7', '-5']);
  });

  test('with allOrNothing, writes nothing if a command fails, and a repeat gets that answer', async () => {
    const [ann, bob] = keysApart(2);
    await node.client.set('accounts', bob, '0.5');
    const body = { commands: [add(ann, -5), add(bob, 5)], allOrNothing: true };
    const refusal = { code: 'not-an-integer', outcome: 'rejected', details: { key: bob, command: 'incrby' } };
    await expect(door(node, { ...body, idempotencyKey: ann })).rejects.toMatchObject(refusal);
    await node.client.set('accounts', bob, '1');
    await expect(door(node, { ...body, idempotencyKey: ann })).rejects.toMatchObject(refusal);
    expect(await stored(ann, bob)).toEqual([null, '1']);
    expect((await door(node, body)).results).toMatchObject([{ result: -5 }, { result: 6 }]);
  });

  test('writes entries that expire, and a condition sees them expired', async () => {
    const [ann, bob] = keysApart(2);
    await door(node, { commands: [{ ...put(ann, '1'), ttlMs: 60_000 }, put(bob, '2')] });
    const again = { conditions: [{ topic: 'accounts', key: ann, ifNoneMatch: '*' }], commands: [put(bob, '3')] };
    await expect(door(node, again)).rejects.toMatchObject({ code: 'condition-failed' });
    await node.advance('61s');
    await door(node, again);
    expect(await stored(ann, bob)).toEqual([null, '3']);
  });

  test.each([1, 2])('in %i partitions takes effect once for an idempotency key', async (count) => {
    const keys = keysApart(2).slice(0, count);
    const conditions = [{ topic: 'accounts', key: keys[0], ifNoneMatch: '*' }];
    const body = { conditions, commands: keys.map((key) => add(key, 1)), idempotencyKey: keys[0] };
    const [first, concurrent] = await Promise.all([door(node, body), door(node, body)]);
    expect([concurrent, await door(node, body)]).toEqual([first, first]);
    await expect(door(node, { ...body, commands: keys.map((key) => add(key, 2)) })).rejects.toMatchObject({
      code: 'idempotency-conflict',
    });
    expect(await stored(...keys)).toEqual(keys.map(() => '1'));
  });

  test("commits a group's offset, and is skipped once the group is past the record", async () => {
    const [ann] = keysApart(2);
    const { offset } = await node.client.set('mails', ann, 'hello');
    const body = { commands: [add(ann, 1)], consumed: { group: ann, topic: 'mails', partition: 0, offset } };
    expect(await door(node, body)).toMatchObject({ skipped: false, results: [{ result: 1 }] });
    expect(await door(node, body)).toEqual({ skipped: true, results: [] });
    expect(await stored(ann)).toEqual(['1']);
    expect(await (await fetch(`${node.url}/v1/groups/${ann}`)).json()).toMatchObject({
      partitions: [{ topic: 'mails', partition: 0, committedOffset: offset + 1 }],
    });
  });

  test.each<[string, Command[], object]>([
    ['a value that its declared topic refuses', [put('p', '{"seats":0}', 'plans')], { code: 'invalid-value' }],
    ['an unknown topic', [put('k', '1', 'absent')], { code: 'unknown-topic' }],
    [
      "the groups' own topic",
      [put('c', '1', '__groups')],
      { code: expect.stringMatching(/^(unknown-topic|bad-request|forbidden)$/) },
    ],
    ['an unknown command', [{ topic: 'mails', key: 'k', op: { name: 'fly', args: [] } }], { code: 'unknown-command' }],
    ['a topic of another Kafka', [put('k', '1', 'foreign')], { message: expect.stringMatching(/foreign.*Kafka/) }],
    [
      'too many partitions',
      keysApart(WIDE).map((key) => put(key, '1', 'wide')),
      { message: expect.stringContaining(`${TRANSACTION_PARTITIONS_MAX} partitions`) },
    ],
  ])('is refused whole for %s', async (_what, commands, error) => {
    const [ann] = keysApart(2);
    await expect(door(node, { commands: [put(ann, '1'), ...commands] })).rejects.toMatchObject({
      outcome: 'rejected',
      ...error,
    });
    expect(await stored(ann)).toEqual([null]);
  });
});

test('a transaction may have as many partitions as the limit says', async () => {
  const { results } = await rest(node, { commands: keysApart(WIDE).map((key) => put(key, '1', 'wide')) });
  expect(new Set(results.map(({ partition }) => partition)).size).toBe(WIDE);
});

test('a query takes all partitions of its topic unless it names its keys, and none of another Kafka', async () => {
  const query = (name: string, where: Where<unknown>) =>
    node.client.transaction(async (tx) => tx.set('mails', 'queried', String((await tx.find(name, { where })).total)));
  await expect(query('wide', {})).rejects.toThrow(`${WIDE} partitions, and this one has ${WIDE + 1}`);
  await expect(query('foreign', {})).rejects.toThrow('topic foreign is of another Kafka');
  await query('wide', { $key: ['absent', 'missing'] });
  expect((await node.client.get('mails', 'queried'))?.text()).toBe('0');
});

test.each<[string, object]>([
  ['a misspelled condition', { conditions: [{ topic: 'accounts', key: 'k', ifMatch: '*', ifAbsent: true }] }],
  ['a condition that says nothing', { conditions: [{ topic: 'accounts', key: 'k' }] }],
  ['a record without a topic', { commands: [{ key: 'k', value: '1' }] }],
  ['misspelled conditions', { condition: [], commands: [put('k', '1')] }],
  ['nothing', {}],
])('REST refuses a transaction with %s', async (_what, body) => {
  await expect(rest(node, body)).rejects.toMatchObject({ code: 'bad-request', status: 400 });
});

describe('with users', () => {
  const root = { user: 'root', password: 'right' };
  const clerk = { user: 'clerk', password: 'right' };
  let client: TidelineClient;
  beforeAll(async () => {
    for (const [{ user, password }, allow] of [
      [root, ['admin']],
      [clerk, ['read,write accounts/k*', 'write mails', 'read plans', 'read own*']],
    ] as const) {
      const headers = { 'content-type': 'application/json', ...(user !== 'root' && { authorization: basic(root) }) };
      await fetch(`${node.url}/v1/users/${user}`, {
        method: 'PUT',
        headers,
        body: JSON.stringify({ password, allow }),
      });
    }
    client = await TidelineClient.connect({ addresses: [node.address], ...root });
  });
  afterAll(() => client.close());

  test.each(DOORS)('%s checks the rights to each key, and signs the records', async (_name, door) => {
    const [ann] = keysApart(2);
    const consumed = { group: `own-${ann}`, topic: 'plans', partition: 0, offset: 1 };
    for (const { commands = [], ...more } of [
      { commands: [put('other', '1')] },
      { commands: [put('k', '1', 'absent')] },
      { commands: [{ ...add('k', 1), topic: 'mails' }] },
      { conditions: [{ topic: 'mails', key: 'k', ifNoneMatch: '*' }] },
      { consumed: { ...consumed, group: 'billing' } },
      { consumed: { ...consumed, topic: 'mails' } },
    ])
      await expect(door(node, { ...more, commands: [put(ann, '1'), ...commands] }, clerk)).rejects.toMatchObject({
        code: 'forbidden',
      });
    expect(await client.get('accounts', ann)).toBeNull();
    const { results } = await door(node, { commands: [put(ann, '1', 'mails'), put(ann, '1')], consumed }, clerk);
    const [{ headers }] = (await client.fetch('mails', { from: results[0].offset })).records;
    expect(headers).toContainEqual({ name: 'tideline-user', value: Buffer.from('clerk') });
  });

  test("one user's idempotency key does not give another the answer", async () => {
    const keys = keysApart(2);
    const body = { commands: keys.map((key) => add(key, 1)), idempotencyKey: 'shared' };
    await rest(node, body, root);
    expect((await rest(node, body, clerk)).results).toMatchObject([{ result: 2 }, { result: 2 }]);
  });

  test("the client's transaction has the rights of its user", async () => {
    const own = await TidelineClient.connect({ addresses: [node.address], ...clerk });
    const write = (key: string) =>
      own.transaction((tx) => ['mails', 'accounts'].forEach((name) => tx.set(name, key, '1')));
    await expect(write('other')).rejects.toMatchObject({ code: 'forbidden', outcome: 'rejected' });
    await write('k');
    await own.close();
    expect([await client.get('mails', 'other'), (await client.get('mails', 'k'))?.text()]).toEqual([null, '1']);
  });

  test('a query in a transaction needs the right to all its keys, also at the commit', async () => {
    const own = await TidelineClient.connect({ addresses: [node.address], ...clerk });
    const grant = (allow: string[]) =>
      fetch(`${node.url}/v1/users/clerk`, {
        method: 'PUT',
        headers: { 'content-type': 'application/json', authorization: basic(root) },
        body: JSON.stringify({ password: clerk.password, allow }),
      });
    const count = (prefix: string, meanwhile = (): unknown => null) =>
      own.transaction(async (tx) => [(await tx.find('accounts', { prefix })).total, await meanwhile()][0]);
    await expect(count('')).rejects.toMatchObject({ code: 'forbidden' });
    expect(await count('k-none')).toBe(0);
    await expect(count('k-none', () => grant(['read accounts/kk*']))).rejects.toMatchObject({ code: 'forbidden' });
    await own.close();
  });
});
