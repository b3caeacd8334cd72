import { expect, test } from '@jest/globals';
import { NO_OFFSET, THIS_PROGRAM, asGroupId, asNodeId, asOffset } from '#kernel';
import type { ViewReport } from '#wire';
import { BEAT_EVERY_MS, Beats } from './beats.js';
import { MemoryLogCluster, VirtualTime } from './testing/index.js';

const DISK_SPACE = { free: 1, size: 2 };

const setUp = () => {
  const time = new VirtualTime();
  const cluster = new MemoryLogCluster({ topics: [{ name: 'orders' }], clock: time, scheduler: time });
  const [node] = cluster.nodes;
  const beats = new Beats({
    controller: node.controller,
    scheduler: time,
    identity: {
      node: asNodeId(7),
      directory: 'd',
      addresses: {},
      region: 'eu',
      zone: 'a',
      holds: ['log', 'views'],
      program: THIS_PROGRAM,
    },
    room: (viewBytes) => ({ disk: DISK_SPACE, memory: { free: 10 - viewBytes, size: 10 } }),
    logs: { logCopies: () => [], metadataOffset: NO_OFFSET },
  });
  return { time, cluster, node, beats };
};

test('a node sends its current status once a second and gets the answer, also after a lost beat', async () => {
  const { time, cluster, node, beats } = setUp();
  const reportedLeaders: number[] = [];
  beats.onAnswer(({ logs }) => reportedLeaders.push(logs[0].leader));
  const passSecond = (): Promise<void> => time.advance(BEAT_EVERY_MS);
  beats.start();
  await passSecond();
  expect(cluster.metadata.beats.get(asNodeId(7))).toMatchObject({
    holds: ['log', 'views'],
    views: [],
    disk: DISK_SPACE,
  });
  node.stop();
  await passSecond();
  node.start();
  const copy = { group: asGroupId(1), offset: asOffset(3), snapshotOffsets: [], bytes: 5, state: 'ready' as const };
  const views: ViewReport[] = [{ name: 'orders', copies: [copy] }];
  beats.views = { viewCopies: () => views, viewBytes: 7 };
  await passSecond();
  expect(cluster.metadata.beats.get(asNodeId(7))).toMatchObject({ views, viewBytes: 7, memory: { free: 3, size: 10 } });
  expect(reportedLeaders).toEqual([node.id, node.id]);
  beats.close();
  cluster.metadata.beats.clear();
  await passSecond();
  expect(cluster.metadata.beats.size).toBe(0);
});

test("a problem is the node's own only when the others have had two beats to report it too", async () => {
  const { time, node, beats } = setUp();
  const answer = node.controller.beat.bind(node.controller);
  const isAloneAfterEach: boolean[] = [];
  beats.start();
  for (const isNamed of [true, true, false, true, true, true, false]) {
    node.controller.beat = async (beat) => ({ ...(await answer(beat)), ownProblems: isNamed ? ['disk-full'] : [] });
    await time.advance(BEAT_EVERY_MS);
    isAloneAfterEach.push(beats.isAloneWith('disk-full'));
  }
  beats.close();
  expect(isAloneAfterEach).toEqual([false, false, false, false, false, true, false]);
});
