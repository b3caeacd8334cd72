import { expect, test } from '@jest/globals';
import { TidelineClient, type TidelineError } from '#client';
import { NET_LIMITS } from '#net';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';

const start = async (limit: number): Promise<TestNode> => {
  const node = await startTestNode({ topics: ['mails'], options: { 'tail-subscribers-max': String(limit) } });
  cleanups.push(() => node.stop());
  await node.client.append('mails', { key: 'ann', value: 'hello' });
  return node;
};

const firstKeyOf = async (client: TidelineClient, group: string): Promise<string> => {
  const stop = new AbortController();
  let found = '';
  await client.consume('mails', { group, signal: stop.signal }, ({ key }) => {
    found = String(key);
    stop.abort();
  });
  return found;
};

test('watches beyond the limit fail with its name, and the consumers of this client and another get their records', async () => {
  const limit = NET_LIMITS.streamsMax + 1;
  const { client, address } = await start(limit);
  const events: string[] = [];
  const errors: TidelineError[] = [];
  for (let n = 0; n < limit + 3; n++)
    client.watch('default', { prefix: `${n}/` }).subscribe({
      next: ({ type }) => events.push(type),
      error: (error: TidelineError) => errors.push(error),
    });
  await untilTrue('every watch to be live or refused', async () => events.length + errors.length >= limit + 3);
  expect(events).toEqual(Array(limit).fill('live'));
  expect(errors[0]).toMatchObject({
    code: 'overloaded',
    message: `${limit} watches are open on this node already (--tail-subscribers-max)`,
  });
  const other = await TidelineClient.connect({ addresses: [address] });
  cleanups.push(() => other.close());
  expect(await Promise.all([firstKeyOf(client, 'own'), firstKeyOf(other, 'other')])).toEqual(['ann', 'ann']);
});

test('a consumer for whose tail no node has room fails with the name of the limit', async () => {
  const { client } = await start(1);
  await new Promise((resolve) => client.tail('mails', { from: 'earliest' }).subscribe(resolve));
  await expect(firstKeyOf(client, 'late')).rejects.toThrow(
    '1 tails are open on this node already (--tail-subscribers-max)',
  );
});
