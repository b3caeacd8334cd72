import { expect, test } from '@jest/globals';
import { asGroupId } from '#kernel';
import { DiskTrend, ViewMemory, mostToFree } from './room.js';

const HOUR = 3_600_000;
const GIB = 1024 ** 3;

test('a disk that loses a gibibyte an hour is full in as many hours as it has free', () => {
  const trend = new DiskTrend({ free: 500 * GIB, atMs: 0 });
  expect(trend.daysUntilFull({ free: 499 * GIB, atMs: HOUR / 2 })).toBeNull();
  for (let hour = 1; hour <= 100; hour++) trend.note({ free: (500 - hour) * GIB, atMs: hour * HOUR });
  expect(trend.daysUntilFull({ free: 400 * GIB, atMs: 100 * HOUR })).toBe(16);
});

test('old samples do not count, and a disk with stable usage is never predicted to be full', () => {
  const trend = new DiskTrend({ free: 500 * GIB, atMs: 0 });
  for (let hour = 1; hour <= 48; hour++) trend.note({ free: 100 * GIB, atMs: hour * HOUR });
  expect(trend.daysUntilFull({ free: 100 * GIB, atMs: 48 * HOUR })).toBeNull();
  expect(trend.daysUntilFull({ free: 100 * GIB - 1, atMs: 48 * HOUR })).toBeNull();
});

const MIB = 1024 * 1024;
const sizes = new Map([
  [1, 300 * MIB],
  [2, 300 * MIB],
  [3, 900 * MIB],
  [4, 5000 * MIB],
]);
const bytesOf = (group: number): number => sizes.get(group)!;
const topic = (name: string, groups: number[], kind: 'map' | 'none', retention: 'state' | 'all' = 'all') => ({
  name,
  partitions: groups.map(asGroupId),
  retention: retention === 'state' ? retention : { ms: null, bytes: null },
  view: { kind },
});

test('the advice for a full disk names the topic that frees the most, and the command', () => {
  const orders = topic('orders', [1, 2], 'map');
  const events = topic('events', [3], 'none');
  const sessions = topic('sessions', [4], 'map', 'state');
  expect(mostToFree([sessions, events, orders], bytesOf)).toBe(
    'Give the node a larger disk, or keep the entries of orders and delete its records, even those that no consumer has read. That frees up to 600 MiB: tideline topic alter orders --retention state',
  );
  expect(mostToFree([sessions, events], bytesOf)).toBe(
    'Give the node a larger disk, or delete the older half of the records of events. That frees up to 450 MiB: tideline topic alter events --retention 450MiB',
  );
  expect(mostToFree([sessions, topic('__tideline.releases', [3], 'none')], bytesOf)).toBe(
    'Give the node a larger disk.',
  );
});

test('a node logs once when its views fill their memory, and once when they no longer do', () => {
  const messages: string[] = [];
  const memory = new ViewMemory(1000, (message) => messages.push(message));
  expect(memory.room(850)).toEqual({ free: 150, size: 1000 });
  expect(messages).toEqual([]);
  memory.room(950);
  expect(memory.room(1200)).toEqual({ free: 0, size: 1000 });
  memory.room(100);
  expect(messages).toEqual([expect.stringMatching(/^the views fill 95 %/), 'the views fill less memory again']);
});
