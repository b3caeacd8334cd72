import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { call } from '../rest-calls.js';
import { onSeededNodes, type SeededCluster } from '../seeded-cluster.js';
import { Plant } from './plant.js';

const started = async (cluster: SeededCluster, { nodes = 1, isInKafka = false, kinds = ['windows'] }) => {
  const plant = new Plant(cluster, { isInKafka, delayMs: 0, isRekeyed: true, kinds, hasLateTo: false });
  await plant.start(nodes);
  return plant;
};

/** Produces punctual readings before, during and after the fault, and expects the results of the naive folds. */
const produceThrough = async (plant: Plant, fault: () => Promise<unknown>) => {
  const state = { isOver: false };
  const appends = [
    pause(2500)
      .then(fault)
      .then(() => pause(2000))
      .finally(() => (state.isOver = true)),
  ];
  for (; !state.isOver; await pause(150)) appends.push(plant.produce(0));
  await Promise.all(appends);
  expect(await plant.compare(new Set())).toBe(0);
};

test.each([1, 3])('a leader that stands still makes no punctual event late, on %d nodes', (nodes) =>
  onSeededNodes(async (cluster) => {
    await produceThrough(await started(cluster, { nodes }), async () => {
      (await cluster.leader('readings', 0)).process!.pause(9000);
      await pause(9000);
    });
  })(),
);

test(
  'after a handover, a default read has the next write within half a second',
  onSeededNodes(async (cluster) => {
    const plant = await started(cluster, { nodes: 3, kinds: ['steps'] });
    await pause(4000);
    await plant.produce(0);
    expect(await plant.read()).toBe(1);
    const leader = await cluster.leader('readings', 0);
    await leader.handOver();
    const beganMs = Date.now();
    await plant.produce(0);
    expect(await plant.read()).toBe(2);
    expect(Date.now() - beganMs).toBeLessThan(500);
  }),
);

test(
  'producers that come back seconds after Kafka have no late event',
  onSeededNodes(async (cluster) => {
    const { teamKafka } = cluster.simulation;
    await produceThrough(await started(cluster, { isInKafka: true }), async () => {
      teamKafka.isDown = true;
      await pause(7000);
      teamKafka.isDown = false;
    });
  }),
);

test(
  'an open transaction in Kafka fails reads and is named in the status, and changes no result',
  onSeededNodes(async (cluster) => {
    const plant = await started(cluster, { isInKafka: true });
    const [node] = plant.running;
    await produceThrough(plant, async () => {
      plant.inKafka[0].begin();
      await pause(3000);
      expect(await plant.read()).toBeNull();
      await pause(3000);
      expect((await call<any>(node, '/v1/cluster')).problems).toMatchObject([
        {
          code: 'view-waiting',
          detail: expect.stringMatching(/transaction .*from offset \d+ of Kafka's partition 0.*commits or aborts/),
        },
      ]);
      expect((await cluster.tideline(node, 'intake', 'list')).stdout).toMatch(/\b1\d(\.0)? s/);
      plant.inKafka[0].end();
    });
  }),
);
