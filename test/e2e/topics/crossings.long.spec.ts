import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { z } from 'zod';
import { count, table, topic } from '#views';
import { ScriptedBroker } from '../../../libs/kafka-log/src/testing/index.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';

const customer = z.object({ plan: z.string().default('free') });
/** A topic of Kafka with one partition, so its stated setting does not apply. */
const customers = topic('customers', { value: customer, partitions: 4 });
const sessions = topic('sessions', { value: customer, expiredTo: 'ended' });
const ended = topic('ended', { events: { expired: customer } });
const planSizes = topic('plan-sizes', { value: z.object({ plan: z.string(), sessions: z.int().max(1) }) });
const plansTo = (publishTo: string) =>
  table(sessions)
    .groupBy(({ plan }) => ({ plan }))
    .aggregate({ sessions: count() })
    .view({ name: 'plans', version: 1, publishTo });

let broker: ScriptedBroker;
let node: TestNode;
beforeAll(async () => {
  broker = await ScriptedBroker.start();
  const [partition] = broker.create('customers', 1);
  for (const [key, value] of Object.entries({ old: '{}', odd: '{"plan":1}' }))
    partition.append({ key: Buffer.from(key), value: Buffer.from(value) });
  const options = { kafka: `127.0.0.1:${broker.address.port}`, 'kafka-topics': 'customers', 'kafka-write': 'true' };
  node = await startTestNode({ views: [customers, ended, planSizes, plansTo(planSizes.name)], options });
});
afterAll(async () => {
  await node.stop();
  await broker.close();
});

test('a topic of an external Kafka has its reads parsed and its writes checked, and keeps its settings', async () => {
  const { client } = node;
  const typed = client.topic(customers);
  const invalid = { code: 'invalid-value', details: { field: 'plan' } };
  expect(await typed.get('old')).toEqual({ plan: 'free' });
  await expect(typed.get('odd')).rejects.toMatchObject(invalid);
  const writes = [client.set('customers', 'bad', '{"plan":2}'), typed.set('new', { plan: 'pro' })];
  expect(await Promise.allSettled(writes)).toMatchObject([{ reason: invalid }, { status: 'fulfilled' }]);
  const put = await fetch(`${node.url}/v1/views/customers/entries/bad`, { method: 'PUT', body: '{"plan":2}' });
  expect(put.status).toBe(422);
  expect([await typed.get('new'), await typed.get('bad')]).toEqual([{ plan: 'pro' }, null]);
  await expect(typed.update('new', (old) => old)).rejects.toThrow('Kafka');
  expect((await client.describeTopic('customers')).partitions).toHaveLength(1);
});

test('typed readers get what publishTo and expiredTo append, and fail on a row that does not fit', async () => {
  const { client } = node;
  const published = (size: number): Promise<void> =>
    untilTrue(`${size} sessions`, async () => {
      return (await client.view<{ sessions: number }>('plan-sizes').get('free'))?.sessions === size;
    });
  await client.topic(sessions).set('a', {}, { ttlMs: 60_000 });
  await published(1);
  expect(await client.topic(planSizes).get('free')).toEqual({ plan: 'free', sessions: 1 });
  await client.topic(sessions).set('b', {});
  await published(2);
  await expect(client.topic(planSizes).get('free')).rejects.toThrow('topic plan-sizes, key "free", field sessions');

  await node.advance('2m');
  const { value: event } = await client.topic(ended).tail({ from: 'earliest' })[Symbol.asyncIterator]().next();
  expect(event).toMatchObject({ key: 'a', type: 'expired', value: { plan: 'free' } });
});

test('a target of publishTo or expiredTo whose typed readers would skip every record stops the start', async () => {
  await expect(startTestNode({ views: [ended, plansTo('ended')] })).rejects.toThrow(
    'view plans publishes rows to ended: declare that topic with value',
  );
  await expect(startTestNode({ views: [sessions, topic('ended', { events: { left: customer } })] })).rejects.toThrow(
    'topic sessions has expiredTo ended: declare that topic with value, or with the events expired',
  );
});

test('the documentation shows a user only the schemas of the topics that its rules name', async () => {
  const as = (name: string) => ({ authorization: `Basic ${btoa(`${name}:a long password`)}` });
  for (const [name, rule] of Object.entries({ root: 'admin', ada: 'read sessions' })) {
    const headers = { 'content-type': 'application/json', ...(name !== 'root' && as('root')) };
    const body = JSON.stringify({ password: 'a long password', allow: [rule] });
    expect((await fetch(`${node.url}/v1/users/${name}`, { method: 'PUT', headers, body })).status).toBe(204);
  }
  for (const path of ['/docs', '/openapi.json']) {
    const shown = async (headers: Record<string, string>): Promise<string[]> => {
      const text = await (await fetch(`${node.url}${path}`, { headers })).text();
      return ['sessions', 'plan-sizes'].filter((name) => new RegExp(`(<h3><code>|"topic\\.)${name}\\b`).test(text));
    };
    expect(await shown(as('root'))).toEqual(['sessions', 'plan-sizes']);
    expect(await shown(as('ada'))).toEqual(['sessions']);
    expect(await shown({})).toEqual([]);
  }
});
