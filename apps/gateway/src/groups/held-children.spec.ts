import { expect, test } from '@jest/globals';
import type { LogTopic } from '#command-log';
import { writeAssignment, writeSubscription } from '#kafka';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import { HeldChildren } from './held-children.js';

/** The topic has grown from 1 partition to 2 and then to 4. Every parent has records right up to its fence. */
const topic = {
  name: 'orders',
  id: 'orders',
  partitions: 4,
  splits: [
    { from: 1, to: 2, fences: [100], atMs: 0, keys: 'hashed' },
    { from: 2, to: 4, fences: [200, 200], atMs: 0, keys: 'hashed' },
  ],
} as unknown as LogTopic;

test('a group that is two splits behind gets a grandchild only after the child, however long it takes', async () => {
  const time = new VirtualTime();
  const children = new HeldChildren({
    time: { clock: time, scheduler: { after: () => () => undefined } },
    log: { extent: () => Promise.resolve({ firstOffset: 1 }) },
    recordsEnd: { before: (_target: unknown, _first: number, fence: number) => Promise.resolve(fence) },
  } as unknown as ConstructorParameters<typeof HeldChildren>[0]);
  const heldAt = async (...offsets: number[]): Promise<string[]> => {
    const committed = offsets.map((offset, partition) => ({ topic: 'orders', partition, offset, metadata: '' }));
    return [...(await children['heldOf']('workers', [topic], committed))];
  };
  expect(await heldAt(50)).toEqual(['orders/1', 'orders/2', 'orders/3']);
  time.pass(3_600_000);
  expect(await heldAt(150)).toEqual(['orders/2', 'orders/3']);
  expect(await heldAt(150, 200)).toEqual(['orders/2']);
  expect(await heldAt(200, 200)).toEqual([]);
});

test('a leader whose assignment lacks the children of a new split is asked for another one, once', async () => {
  const member = {
    protocols: [{ name: 'range', metadata: writeSubscription(['orders']) }],
    assignment: writeAssignment([{ topic: 'orders', partitions: [0, 1] }]),
  };
  const record = { protocolType: 'consumer', protocol: 'range', members: [member] };
  const committed = [0, 1].map((partition) => ({ topic: 'orders', partition, offset: 300, metadata: '' }));
  let rebalances = 0;
  const children = new HeldChildren({
    time: { clock: new VirtualTime(), scheduler: { after: () => () => undefined } },
    topics: { known: () => topic },
    offsets: { of: async () => committed },
    coordinator: {
      live: async () => ({ state: 'stable', record }),
      sync: async () => member,
      rebalance: async () => rebalances++,
    },
  } as unknown as ConstructorParameters<typeof HeldChildren>[0]);
  for (let round = 0; round < 3; round++) {
    await children.sync('workers', { assignments: [{ memberId: 'a', assignment: member.assignment }] } as never);
    await children['check']('workers');
    expect(rebalances).toBe(1);
  }
});
