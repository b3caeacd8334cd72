import { expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { count, table } from '#views';
import { startTestNode } from './testing.js';

const DEADLINE_MS = 180_000;
const HOUR_MS = 3_600_000;

test('a test node serves its topics and views, and an advance of its clock expires what is due', async () => {
  const wanted = table<{ item: string }>('carts')
    .groupBy(({ item }) => ({ item }))
    .aggregate({ carts: count() })
    .view({ name: 'wanted', version: 1 });
  const options = { 'request-timeout-ms': String(DEADLINE_MS), 'view-time-max': String(DEADLINE_MS) };
  const node = await startTestNode({ topics: ['carts:1'], views: [wanted], options, operators: 'marked' });
  let client: TidelineClient | undefined;
  try {
    // The node's own client has the default deadlines, which a busy machine can miss.
    const deadlines = { timeoutMs: DEADLINE_MS, connectTimeoutMs: DEADLINE_MS };
    client = await TidelineClient.connect({ addresses: [node.address], clock: node.clock, ...deadlines });
    await client.view('carts').set('ann', { item: 'tea' }, { ttlMs: HOUR_MS });
    await client.view('carts').set('bob', { item: 'tea' }, { ttlMs: 3 * HOUR_MS });
    expect(await client.view('wanted').get('tea')).toEqual({ item: 'tea', carts: 2 });
    await expect(node.client.find('wanted', { where: { carts: { gt: 1 } } })).rejects.toThrow("operators: 'marked'");

    await node.advance('2h');
    expect(await client.get('carts', 'ann')).toBeNull();
    expect(await (await fetch(`${node.url}/v1/views/wanted/entries/tea`)).json()).toEqual({ item: 'tea', carts: 1 });
  } finally {
    await client?.close();
    await node.stop();
  }
});
