import { expect, test } from '@jest/globals';
import { encodeBookmarkedBatch, streamWriterOf, type Appended } from '#wire';
import { ReplicaCluster, textBatch } from '../testing/index.js';

test.each([
  ['is not before that of its events', 300, 300],
  ["is the leader's if its events are earlier", -300, 0],
  ["is the leader's if its events are an hour ahead", 3_600_000, 0],
])("the log time of a stream's batch %s", (_, eventsAheadMs, aheadMs) => {
  const cluster = new ReplicaCluster({ groups: [1] });
  const group = cluster.elect(1).group(1);
  cluster.time.pass(5000);
  const now = cluster.time.wallMs();
  const bookmark = { sequence: 2, time: now + eventsAheadMs, rank: 1 };
  const sent = encodeBookmarkedBatch([{ value: Buffer.from('v') }], streamWriterOf('visits'), bookmark);
  const appended: (Appended | null)[] = [];
  for (const batch of [sent, textBatch('next')]) group.append(batch, {}, (_error, each) => appended.push(each));
  cluster.time.pass(100);
  expect(appended.map((each) => each!.logTime - now)).toEqual([aheadMs, aheadMs]);
});
