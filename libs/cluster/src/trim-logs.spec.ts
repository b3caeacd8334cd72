import { expect, test } from '@jest/globals';
import { asGroupId, asOffset, type TopicConfigs } from '#kernel';
import type { ReplicaNode } from '#replica';
import { trimLogs } from './log-needs.js';
import { parseTopicEntry } from './records.js';

const END = 1_000;

/** Returns how much a parent keeps of a log with one byte at each offset, right after a topic with 100 bytes has grown from 1 to 4. */
const keptAfterSplit = (configs: TopicConfigs): number => {
  const splits = [{ from: 1, to: 4, fences: [END], atMs: 1, keys: 'free' }];
  const stored = { name: 'sized', partitions: [1, 2, 3, 4], retention: { bytes: 100 }, splits, configs };
  let start = 0;
  const parent = {
    checkpoints: { deletableBefore: 0 },
    log: {},
    retainedFrom: ({ bytes }: { readonly bytes: number }) => END - bytes,
    trimBefore: (offset: number) => (start = offset),
  };
  const node = { group: () => parent } as unknown as ReplicaNode;
  trimLogs(node, [parseTopicEntry(JSON.stringify(stored))!], new Map([[asGroupId(1), asOffset(END)]]));
  return END - start;
};

test('a parent keeps what it had before a split, whether the size is the topic’s or that of each partition', () => {
  expect([keptAfterSplit({}), keptAfterSplit({ 'retention.bytes': '100' })]).toEqual([100, 100]);
});
