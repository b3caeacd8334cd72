import { afterEach, expect, test } from '@jest/globals';
import { decideUser, tokenHash } from '#access';
import { ClusterMetadata } from '#cluster';
import { FixedLogNodeDirectory, RoutingCommandLog, type TailChunk } from '#command-log';
import { META_GROUP, NO_NODE, NO_OFFSET, SeededRng, asLogTime, asOffset, asTerm } from '#kernel';
import type { ViewQuery } from '#views';
import { encodeBatch, stampBatch, type RecordInput } from '#wire';
import { Subject } from 'rxjs';
import { MemoryLogCluster, VirtualTime, type MemoryLogNode } from '../../../../libs/command-log/src/testing/index.js';
import { Access, TOKEN_PREFIX } from '../access/access.js';
import { SYSTEM_USER } from '../access/user.js';
import { GatewayServices } from '../gateway-services.js';

const views = { projections: async () => [] } as unknown as ViewQuery;
const cleanups: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup();
});

/** Three log nodes, of which the first and the last have a gateway. */
const setUp = async (regions = ['', '', '']) => {
  const time = new VirtualTime();
  const timed = { clock: time, scheduler: time };
  const cluster = new MemoryLogCluster({ nodes: 3, topics: [{ name: 'old' }], ...timed });
  for (const node of cluster.nodes) {
    const describe = node.describe.bind(node);
    node.describe = async () => {
      const description = await describe();
      return { ...description, nodes: description.nodes.map((each, at) => ({ ...each, region: regions[at] })) };
    };
  }
  const [first, last] = [cluster.nodes[0], cluster.nodes[2]].map((node) => {
    const directory = new FixedLogNodeDirectory({ local: node, others: cluster.nodes });
    const log = new RoutingCommandLog({ directory, rng: new SeededRng(1), ...timed });
    const services = new GatewayServices({ log, cluster: log, views, time: timed, rng: new SeededRng(2) });
    cleanups.push(() => time.until(services.close().then(() => log.close())));
    return { node, log, topics: services.topics };
  });
  await time.advance(100);
  const msOf = async (call: Promise<unknown>): Promise<number> => {
    const startMs = time.monotonicMs();
    return (await time.until(call.then(() => time.monotonicMs()))) - startMs;
  };
  return { time, timed, cluster, first, last, msOf };
};

/** The node applies no further metadata until the returned function is called. */
const holdBack = async (node: MemoryLogNode): Promise<() => void> => {
  const describe = node.describe.bind(node);
  const description = await describe();
  node.describe = async () => description;
  return () => (node.describe = describe);
};

const never = (): Promise<never> => new Promise(() => undefined);

test('a node that has missed a change describes it, although the metadata have no leader', async () => {
  const { time, cluster, first, last } = await setUp();
  await holdBack(last.node);
  await time.until(first.topics.create(SYSTEM_USER, 'new', {}));
  await time.until(first.topics.alter(SYSTEM_USER, 'old', { retention: { ms: 7_200_000 } }));
  cluster.elect(NO_NODE);
  const { topics } = await time.until(last.topics.describe(SYSTEM_USER));
  expect(topics).toMatchObject([{ name: 'old', retention: { ms: 7_200_000 } }, { name: 'new' }]);
});

test('a description does not wait for a silent leader, and only briefly if all others are silent', async () => {
  const { cluster, first, last, msOf } = await setUp();
  first.node.describe = never;
  expect(await msOf(last.topics.describe(SYSTEM_USER))).toBe(0);
  cluster.nodes[1].describe = never;
  expect(await msOf(last.topics.describe(SYSTEM_USER))).toBeLessThan(1_000);
});

test('a description does not wait for another region', async () => {
  const { cluster, last, msOf } = await setUp(['eu', 'eu', 'us']);
  for (const node of cluster.nodes.slice(0, 2)) node.describe = never;
  expect(await msOf(last.topics.describe(SYSTEM_USER))).toBe(0);
});

test('a change is acknowledged when a slow node has it, and does not wait for a node that is down', async () => {
  const { time, first, last, msOf } = await setUp();
  time.after(300, await holdBack(last.node));
  const waitedMs = await msOf(first.topics.alter(SYSTEM_USER, 'old', { copies: 1 }));
  expect(waitedMs).toBeGreaterThanOrEqual(300);
  expect(waitedMs).toBeLessThan(500);
  last.node.stop();
  expect(await msOf(first.topics.delete(SYSTEM_USER, 'old'))).toBe(0);
});

test('a node that has missed a new user catches up before it judges the credentials', async () => {
  const { time, timed, cluster, last } = await setUp();
  const tail = new Subject<TailChunk>();
  last.node.tail = () => tail;
  const access = new Access({ cluster: last.log, time: timed, usersRequired: false });
  const addUser = (name: string): (() => void) => {
    const tokens = [{ id: 'abcd1234', hash: tokenHash(TOKEN_PREFIX + name), since: 0 }];
    const record = JSON.stringify({ name, allow: ['admin'], passwords: [], tokens });
    const decided = decideUser(new ClusterMetadata().users, { name, expected: NO_OFFSET, record }) as RecordInput;
    const commitOffset = cluster.recordChange();
    const batches = encodeBatch([decided], { createTime: 0 });
    stampBatch(batches, { firstOffset: commitOffset, term: asTerm(1), logTime: asLogTime(0), group: META_GROUP });
    return () => tail.next({ batches, commitOffset, nextOffset: asOffset(commitOffset + 1), release: () => undefined });
  };
  await time.advance(10);
  addUser('root')();
  await holdBack(last.node);
  time.after(300, addUser('ada'));
  const identified = access.identify({ name: null, secret: `${TOKEN_PREFIX}ada` }, { door: 'http', address: '' });
  await time.advance(300);
  expect((await identified).name).toBe('ada');
  access.close();
});
