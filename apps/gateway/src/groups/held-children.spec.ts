import { expect, test } from '@jest/globals';
import type { LogTopic } from '#command-log';
import { writeAssignment, writeSubscription } from '#kafka';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import { HeldFetches } from '../kafka/held-fetches.js';
import { AddedPartitions } from './added-partitions.js';
import { HeldChildren } from './held-children.js';
import { TopicConsumers } from './topic-consumers.js';

/** The topic has grown from 1 partition to 2 and then to 4. Every parent has a record at each offset up to its fence. */
const topic = {
  name: 'orders',
  id: 'orders',
  partitions: 4,
  splits: [
    { from: 1, to: 2, fences: [100], atMs: 0, keys: 'hashed' },
    { from: 2, to: 4, fences: [200, 200], atMs: 0, keys: 'hashed' },
  ],
} as unknown as LogTopic;

const children = new HeldChildren({
  extent: async () => ({ lastOffset: 300 }),
  read: async (_user: unknown, _target: unknown, { offset }: { offset: number }) => ({ records: [{ offset }] }),
} as never);
const offsetsOf = (...offsets: number[]) =>
  offsets.map((offset, partition) => ({ topic: 'orders', partition, offset, metadata: '' }));
const memberOf = (...partitions: number[]) => ({
  clientId: 'app',
  clientHost: 'here',
  rebalanceTimeoutMs: 300_000,
  protocols: [{ name: 'range', metadata: writeSubscription(['orders']) }],
  assignment: writeAssignment([{ topic: 'orders', partitions }]),
});
const recordOf = (member: unknown) => ({
  protocolType: 'consumer',
  protocol: 'range',
  assigned: true,
  members: [member],
});

test('a group that is two splits behind gets a grandchild only after the child', async () => {
  const heldAt = (...offsets: number[]) =>
    children.among(topic, [0, 1, 2, 3], { positions: new Map(offsets.entries()), isPatient: false, effects: false });
  expect(await heldAt(50)).toEqual([1, 2, 3]);
  expect(await heldAt(150)).toEqual([2, 3]);
  expect(await heldAt(150, 200)).toEqual([2]);
  expect(await heldAt(200, 200)).toEqual([]);
  expect(await heldAt()).toEqual([]);
});

const connectionOf = (committed: { offsets: ReturnType<typeof offsetsOf> }) => {
  const clock = new VirtualTime();
  const store = { list: async () => [{ group: 'workers', record: recordOf(memberOf(0, 1)) }] };
  const groups = { children, store, offsets: { of: async () => committed.offsets } };
  const fetches = new HeldFetches({ groups, time: { clock } } as never);
  return (afterMs: number, { parentOffset = 0, clientId = 'app' } = {}) => {
    clock.pass(afterMs);
    const asked = [parentOffset, 101].map((fetchOffset, partition) => ({ partition, fetchOffset }));
    return fetches.among(topic, asked, { clientId, host: 'here' });
  };
};

test("a Kafka consumer's fetches of a child are held while its group advances in the parent", async () => {
  const committed = { offsets: offsetsOf(10) };
  const heldAfter = connectionOf(committed);
  expect(await heldAfter(0)).toEqual([1]);
  for (const offset of [20, 30, 99]) {
    committed.offsets = offsetsOf(offset);
    expect(await heldAfter(200_000)).toEqual([1]);
  }
  committed.offsets = offsetsOf(100);
  expect(await heldAfter(1_000)).toEqual([]);
});

test('a hold of fetches ends for a group that is stuck or commits nothing, and never begins for other readers', async () => {
  const stuck = connectionOf({ offsets: offsetsOf(10) });
  expect([await stuck(0), await stuck(299_000), await stuck(1_000)]).toEqual([[1], [1], []]);
  const silent = connectionOf({ offsets: [] });
  expect([await silent(0), await silent(29_000), await silent(1_000)]).toEqual([[1], [1], []]);
  expect(await connectionOf({ offsets: [] })(0, { parentOffset: 100 })).toEqual([]);
  expect(await connectionOf({ offsets: offsetsOf(10) })(0, { clientId: 'other' })).toEqual([]);
});

test('a new coordinator asks a member to join again once a child that it may lack is due', async () => {
  const { assignment } = memberOf(0, 1);
  let committed = offsetsOf(10);
  const consumers = new TopicConsumers({
    children,
    time: { clock: new VirtualTime() },
    topics: { known: () => topic },
    offsets: { of: async () => committed, at: async () => [null] },
    coordinator: { heartbeat: async () => undefined, live: async () => ({ assignmentOf: () => assignment }) },
  } as never);
  const heartbeat = () => consumers.heartbeat({ group: 'workers', member: 'a', generation: 1 });
  await heartbeat();
  committed = offsetsOf(100);
  await expect(heartbeat()).rejects.toMatchObject({ code: 'rebalancing' });
});

test('a leader whose assignment lacks the children of a new split is asked for another one, once', async () => {
  const record = recordOf(memberOf(0, 1));
  let rebalances = 0;
  const added = new AddedPartitions({
    time: { scheduler: { after: () => () => undefined } },
    topics: { known: () => topic },
    coordinator: { live: async () => ({ state: 'stable', record }), rebalance: async () => rebalances++ },
  } as never);
  for (let round = 0; round < 3; round++) await added['check']('workers');
  expect(rebalances).toBe(1);
});
