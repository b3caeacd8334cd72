import { test } from '@jest/globals';
import { PublishedTopic } from '../publish/published-topic.js';
import { onSeededNodes } from '../seeded-cluster.js';

test(
  'the records of a published topic reach Kafka once and in order, also after their node is killed',
  onSeededNodes(async (cluster) => {
    const out = await new PublishedTopic(cluster).start();
    await out.write('a=1', 'b=2');
    await out.untilArrived('a=1', 'b=2');

    const { node } = out;
    await out.write('a=3');
    await node.stop('SIGKILL');
    node.start();
    await cluster.ready();
    await out.client.del('out', 'b');
    await out.untilArrived('a=1', 'b=2', 'a=3', 'b=null');
  }),
);
