import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { launchedServers } from '../../../apps/cli/src/node-flags.js';
import { RawKafka } from '../../e2e/kafka/raw-kafka.js';
import { TopicRequests, batchOf, record } from '../../e2e/kafka/requests.js';
import { namesBelow } from '../../support/names-below.js';
import { RespClient } from '../../support/resp-client.js';
import { untilTrue } from '../../support/until-true.js';
import { CappedNode } from './capped-node.js';
import { times } from './greedy-clients.js';

const ROUNDS = 500;
/** The first rounds fill caches and compile code. */
const WARM_ROUNDS = 150;
const AT_ONCE = 10;
/**
 * The lasting logs and views keep their recent batches and results, and the history its last minute, in caches of a fixed size. A view
 * makes the arrays of each of its slots at the first use.
 */
const CACHED = /^(Object|Array|Buffer|ArrayBuffer|Float32Array)$/;

(process.platform === 'linux' ? describe : describe.skip)('what is deleted', () => {
  let node: CappedNode;
  let client: TidelineClient;
  beforeAll(async () => {
    node = await CappedNode.start(1024, launchedServers.nodeFlags);
    client = await TidelineClient.connect({ addresses: [`127.0.0.1:${node.port.native}`] });
  });
  afterAll(async () => {
    await client.close();
    await node.stop();
  });

  const ok = async (...request: Parameters<CappedNode['rest']>): Promise<string> => {
    const response = await node.rest(...request);
    const text = await response.text();
    if (!response.ok) throw new Error(text);
    return text;
  };

  /** Creates a topic, a group, a channel and an entry, uses them through several doors, and deletes them. */
  const round = async (n: number): Promise<void> => {
    const name = `gone-${n}`;
    await ok('/v1/topics', 'POST', { name, view: { archive: n % 10 === 0 } });
    await ok(`/v1/views/${name}/entries/k`, 'PUT', 'v');
    await client.set(name, 'k', 'w', { ifAbsent: false });
    await ok(`/v1/views/${name}/entries`);
    for await (const _record of client.tail(name, { from: 'earliest' })) break;
    for await (const _event of client.watch(name)) break;
    const [kafka, redis] = await Promise.all([RawKafka.connect(node.port.kafka), RespClient.connect(node.port.redis)]);
    const topic = new TopicRequests(kafka, name);
    await topic.sendBatch(batchOf([record('v')], { producerId: n + 1, producerEpoch: 0, baseSequence: 0 }));
    expect((await topic.read(0)).records).toHaveLength(3);
    await topic.offsetAt(1);
    for (const command of [
      ['SET', name, 'v'],
      ['DEL', name],
      ['SUBSCRIBE', name],
    ])
      await redis.ask(command);
    for (const connection of [kafka, redis]) connection.close();
    await ok(`/v1/groups/${name}/offsets`, 'PUT', { topic: name, to: 'latest' });
    await ok(`/v1/groups/${name}`, 'DELETE');
    await ok(`/v1/topics/${name}`, 'DELETE');
  };

  const rounds = async (from: number, to: number): Promise<void> => {
    for (let n = from; n < to; n += AT_ONCE) {
      await Promise.all(times(AT_ONCE, (i) => round(n + i)));
      if (n % 100 === 0) await ok('/metrics');
    }
  };

  test(`leaves nothing in memory, in open files, on disk or in an answer after ${ROUNDS} rounds`, async () => {
    await rounds(0, WARM_ROUNDS);
    const before = { objects: await node.liveObjects(), files: node.openFiles };
    await rounds(WARM_ROUNDS, ROUNDS);

    const mentions = async (): Promise<string[]> => {
      const { events: _history, ...status } = JSON.parse(await ok('/v1/cluster')) as { events: unknown };
      const answers = await Promise.all(
        ['/metrics', '/v1/topics', '/v1/views', '/v1/groups', '/readyz?verbose'].map((path) => ok(path)),
      );
      const texts = [...answers, JSON.stringify(status), ...namesBelow(node.directory)];
      return texts.flatMap((text) => text.match(/.{0,80}gone-\d+/) ?? []);
    };
    await untilTrue('the last deletions', async () => (await mentions()).length === 0, 15_000).catch(() => undefined);
    expect(await mentions()).toEqual([]);
    expect(namesBelow(node.directory).length).toBeLessThan(100);
    expect(node.openFiles).toBeLessThan(before.files + 20);
    const grown = [...(await node.liveObjects())].filter(
      ([name, count]) => !CACHED.test(name) && count - (before.objects.get(name) ?? 0) > (ROUNDS - WARM_ROUNDS) / 2,
    );
    expect(grown).toEqual([]);
  });
});
