import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { TidelineClient, json } from '#client';
import { GROUPS_TOPIC } from '#kernel';
import { untilTrue } from '../../support/until-true.js';
import { holdsOn } from './moments/faults.js';
import { call } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';

const TOPICS = ['debits', 'credits', 'fees'];

test(
  'a coordinator that stands still during a hold delays a write for half a second, and no more is counted',
  onSeededNodes(async (cluster) => {
    cluster.simulation.network.weather.delayMsMax = 1;
    const nodes = await cluster.start();
    const client = await TidelineClient.connect({ addresses: [nodes[0].nativeAddress] });
    for (const name of TOPICS) await client.createTopic(name);
    await client.transaction(async (tx) => TOPICS.forEach((topic) => tx.set(topic, 'k', json(0))));
    const coordinator = nodes.find((node) => node.leads(GROUPS_TOPIC))!;
    const topic = TOPICS.find((name) => !coordinator.leads(name))!;
    const leader = await cluster.leader(topic);
    coordinator.process!.io.defer(
      () =>
        void coordinator
          .gateway!.transactions.served.pin({ views: [topic], topics: [topic], holdsWrites: true })
          .catch(() => null),
    );
    while (holdsOn(coordinator).every(({ told }) => told === null)) await pause(0.1);
    coordinator.process!.pause(3_000);

    const beganMs = performance.now();
    await call(leader, `/v1/topics/${topic}/records`, { body: { records: [{ key: 'k', value: 1 }] } });
    expect(performance.now() - beganMs).toBeGreaterThan(400);
    expect(performance.now() - beganMs).toBeLessThan(600);
    await untilTrue('the end of the hold', async () => holdsOn(coordinator).length === 0);
    const { values } = await coordinator.metrics!.counter('tideline_writes_held_seconds_total').get();
    expect(values.map(({ value }) => value)).toEqual([0.5]);
  }),
);
