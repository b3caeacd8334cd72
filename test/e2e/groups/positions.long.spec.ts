import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { defer } from 'rxjs';
import type { ConsumeOptions, RecordHandler, TailRecord } from '#client';
import { LEVEL_OF } from '#kernel';
import { gatewayServiceV1 } from '#wire';
import { EffectPositions } from '../../../libs/client/src/testing/index.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { callRest } from '../repartition/split-node.js';

const COUNT = { commands: [{ key: 'count', op: { name: 'incr', args: [] } }] };

let node: TestNode;
beforeAll(async () => {
  node = await startTestNode({ topics: ['mails', 'levels', 'mixed', 'one', 'slow'] });
  await node.client.append('one', { key: 'a', value: '1' });
});
afterAll(() => node.stop());

const consuming = (topic: string, options: ConsumeOptions, handler: RecordHandler): (() => Promise<void>) => {
  const stop = new AbortController();
  const ended = node.client.consume(topic, { ...options, signal: stop.signal }, handler);
  return () => (stop.abort(), ended);
};
/** Returns the keys of a view up to their first slash. */
const keysOf = async (view: string): Promise<string[]> =>
  (await node.client.scan(view)).entries.map(({ key }) => String(key).split('/')[0]);

test('a transaction leaves only its own records and results, also in a returned Observable', async () => {
  const results: unknown[] = [];
  const stop = consuming('one', { group: 'confirm' }, (_record, { transaction }) =>
    defer(async () => results.push(await transaction('mails', COUNT))),
  );
  await node.caughtUp('confirm');
  await stop();
  const { records } = await node.client.fetch('mails', { from: 1 });
  expect([records.length, await keysOf('mails')]).toEqual([1, ['count']]);
  const { offset } = records[0];
  expect(results).toEqual([
    { partition: 0, firstOffset: offset, lastOffset: offset, results: [{ ok: true, result: 1 }] },
  ]);
});

test('each effect is applied once while positions pass between visible and hidden entries', async () => {
  const { client } = node;
  const member = (level: number, hasEarlierMembers: boolean) => {
    const router = {
      description: { ...client.cluster, level },
      topic: (name: string) => client.describeTopic(name),
      describe: async () => router.description,
    };
    const positions = Object.assign(new EffectPositions({ client, router }, 'g'), { hasEarlierMembers });
    return async (offset: number): Promise<boolean> =>
      (await positions.transactionOf({ partition: 0, offset } as TailRecord, 'one')('levels', COUNT)) !== null;
  };
  const earlier = member(LEVEL_OF.hiddenKeys - 1, false);
  const mixed = member(LEVEL_OF.hiddenKeys, true);
  const later = member(LEVEL_OF.hiddenKeys, false);
  expect([await earlier(1), await mixed(1), await mixed(2), await earlier(2)]).toEqual([true, false, true, false]);
  expect(await keysOf('levels')).toEqual(['consumed', 'count']);
  expect([await later(2), await later(3), await later(4)]).toEqual([false, true, true]);
  expect(await keysOf('levels')).toEqual(['count']);
  expect([await mixed(4), await mixed(5), await earlier(5), await later(5)]).toEqual([false, true, false, false]);
  expect((await client.get('levels', 'count'))?.text()).toBe('5');
});

test('positions are visible while the group has a member of an earlier release, and hidden afterwards', async () => {
  const router = node.client['router'];
  const earlier = { group: 'rolling', member: randomUUID() };
  const times = { sessionTimeoutMs: 60_000, rebalanceTimeoutMs: 60_000, startsAtEnd: false, effects: false };
  const request = { ...earlier, ...times, clientId: '', clientHost: '', topics: ['default'] };
  const { generation: first } = await router.ask(gatewayServiceV1.joinGroup, request, null);
  const stop = consuming('one', { group: 'rolling' }, (_record, { transaction }) => transaction('mixed', COUNT));
  await untilTrue('the earlier member to join again', async () => {
    const joined = await router.ask(gatewayServiceV1.joinGroup, request, null).catch(() => null);
    return joined !== null && joined.generation > first;
  });
  await untilTrue('the effect', async () => (await keysOf('mixed')).length > 0);
  expect(await keysOf('mixed')).toEqual(['consumed', 'count']);
  await router.ask(gatewayServiceV1.leaveGroup, earlier, null);
  await untilTrue('the position to be hidden', async () => {
    await node.client.append('one', { key: 'a', value: '1' });
    return (await keysOf('mixed')).length === 1;
  });
  await node.caughtUp('rolling');
  await stop();
  const { records } = await node.client.fetch('one', { from: 1 });
  expect((await node.client.get('mixed', 'count'))?.text()).toBe(String(records.length));
});

test('a handler that outlasts the session timeout keeps its partition through a rebalance', async () => {
  await node.client.append('slow', { key: 'a', value: '1' });
  const options = { group: 'slow', sessionTimeoutMs: 2_000 };
  const runs: string[] = [];
  const stopFirst = consuming('slow', options, async (_record, { signal }) => {
    runs.push('first');
    await untilTrue('the rebalance', async () => signal.aborted);
    await pause(1.5 * options.sessionTimeoutMs);
  });
  await untilTrue('the first run', async () => runs.length > 0);
  const stopSecond = consuming('slow', options, () => runs.push('second'));
  await node.caughtUp('slow');
  await Promise.all([stopFirst(), stopSecond()]);
  expect(runs).toEqual(['first']);
});

test('a group logs the records that were trimmed before it read them, and names a dead-letter topic that is missing', async () => {
  await node.client.createTopic('trimmed', { retention: { ms: 3_600_000 } });
  const append = async (key: string) => (await node.client.append('trimmed', { key, value: '1' }))[0].lastOffset;
  const lines: string[] = [];
  const keys: string[] = [];
  const readAll = async (): Promise<void> => {
    const options = { group: 'late', logger: { error: (line: string) => lines.push(line) } };
    const stop = consuming('trimmed', options, ({ key }) => keys.push(String(key)));
    await node.caughtUp('late');
    await stop();
  };
  const read = await append('read');
  await readAll();
  await append('missed');
  const before = await append('kept');
  expect(await callRest(node, 'POST', '/topics/trimmed/trim', { partition: 0, before: String(before) })).toMatchObject({
    status: 200,
  });
  await readAll();
  expect(keys).toEqual(['read', 'kept']);
  expect(lines).toEqual([expect.stringContaining(`missed offsets ${read + 1} to ${before - 1} of topic trimmed`)]);
  await expect(node.client.consume('trimmed', { group: 'late', deadLetterTopic: 'none' }, () => 0)).rejects.toThrow(
    'deadLetterTopic: there is no topic none',
  );
});
