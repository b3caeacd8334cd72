import { describe, expect, test } from '@jest/globals';
import { asGroupId, unknownTopic } from '#kernel';
import { errorOf, setUp } from './testing/connected-client.js';
import { FakePartition } from './testing/fake-partition.js';

describe('writes to a topic that the client does not know yet', () => {
  test('keep their order, although one gateway describes the topic later than another', async () => {
    const { time, cluster, client } = await setUp({ seeds: 3 });
    cluster.topics.set('new', [new FakePartition(asGroupId(9), time)]);
    const { router } = client as unknown as { router: { topic(name: string): Promise<unknown> } };
    const lookUp = router.topic.bind(router);
    const delaysMs = [30, 20, 10];
    router.topic = async (name) => {
      const found = await lookUp(name);
      await new Promise<void>((resolve) => time.after(delaysMs.shift() ?? 0, resolve));
      return found;
    };
    const offsetOf = async (value: string) => (await client.append('new', { key: 'k', value }))[0].firstOffset;
    const offsets = [offsetOf('1'), client.set('new', 'k', '2').then(({ offset }) => offset), offsetOf('3')];
    await time.advance(9);
    expect(client.cluster.topics.map(({ name }) => name)).toContain('new');
    const found = await time.until(Promise.all([...offsets, offsetOf('4')]));
    expect(found).toEqual(found.toSorted((a, b) => a - b));
  });

  test('find a topic that was created while an earlier write looked for it in vain', async () => {
    const { time, cluster, client } = await setUp();
    let created = false;
    let second: Promise<unknown> = Promise.resolve();
    const partitionOf = cluster.partition.bind(cluster);
    cluster.partition = (topic, partition) => {
      if (created) return partitionOf(topic, partition);
      created = true;
      cluster.topics.set('new', [new FakePartition(asGroupId(9), time)]);
      second = client.set('new', 'k', '2');
      throw unknownTopic(topic);
    };
    expect((await time.until(errorOf(client.set('new', 'k', '1')))).code).toBe('unknown-topic');
    expect(await time.until(second)).toMatchObject({ partition: 0 });
  });
});
