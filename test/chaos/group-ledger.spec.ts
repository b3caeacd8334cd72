import { expect, test } from '@jest/globals';
import { GroupLedger, type GroupJson } from './group-ledger.js';

const groupState = (generation: number, owners: readonly string[], committedOffset: number): GroupJson => ({
  generation,
  lag: 0,
  members: owners.map((id) => ({ id, partitions: [{ topic: 'orders', partition: 0 }] })),
  partitions: [{ partition: 0, committedOffset }],
});

test('a partition with two owners in one generation is reported', () => {
  const ledger = new GroupLedger('group');
  ledger.observe(groupState(1, ['ada'], 5));
  ledger.observe(groupState(2, ['bob'], 5));
  expect(ledger.sharedPartitions).toEqual([]);
  ledger.observe(groupState(2, ['ada'], 5));
  expect(ledger.sharedPartitions).toEqual(['partition 0 in generation 2 belongs to bob and ada']);
});

test('a committed offset that moves back in a later generation is reported', () => {
  const ledger = new GroupLedger('group');
  ledger.observe(groupState(1, ['ada'], 5));
  ledger.observe(groupState(2, ['bob'], 9));
  ledger.observe(groupState(2, ['bob'], 8));
  expect(ledger.lateCommits).toEqual([]);
  ledger.observe(groupState(3, ['ada'], 7));
  expect(ledger.lateCommits).toHaveLength(1);
});
