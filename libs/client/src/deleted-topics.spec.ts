import { expect, test } from '@jest/globals';
import { asGroupId } from '#kernel';
import { setUp } from './testing/connected-client.js';
import { FakePartition } from './testing/fake-partition.js';
import { RoundCompany } from './transactions/round-company.js';

const TOPICS = 20;

test('a client keeps no leader and few offsets of the topics that it has written before their deletion', async () => {
  const { time, cluster, client, one } = await setUp();
  for (let i = 0; i < TOPICS; i++) {
    cluster.topics.set(`passing-${i}`, [new FakePartition(asGroupId(100 + i), time)]);
    cluster.elect(one.id);
    await time.until(client.set(`passing-${i}`, 'key', 'value'));
    cluster.topics.delete(`passing-${i}`);
  }
  await time.until(client.describe());
  expect([...client['router']['leaders'].keys()]).toEqual(['orders', 'wide']);
  expect(client['writer'].seen['topics'].size).toBe(1);
});

test('a client forgets the traffic of a topic whose transactions have ended', async () => {
  const company = new RoundCompany({ wallMs: () => 0, monotonicMs: () => 0 });
  for (let i = 0; i < TOPICS; i++) await company.send(new Map([[`passing-${i}`, new Set([0, 1])]]), async () => null);
  expect([...company['byTopic'].keys()]).toEqual([`passing-${TOPICS - 1}`]);
});
