/* Orders of events that the seeds meet too rarely. They are no specs, so that `--only` can play them with a mutant. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { TidelineClient, json } from '#client';
import type { Pin } from '#wire';
import { barriersOf, cutOf, placesOf } from '../../../../apps/gateway/src/transactions/pin-cuts.js';
import { untilTrue } from '../../../support/until-true.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';

const LEGS = ['debits', 'credits'];
const VIEWS = `
  import { z } from 'zod';
  import { sum, table, topic } from 'tideline/views';
  export const debits = topic('debits', { value: z.int() });
  export const credits = topic('credits', { value: z.int() });
  export const balance = table(debits).union(table(credits)).aggregate({ sum: sum((leg) => leg) }).view({ name: 'balance', version: 1 });`;

const transfer = (client: TidelineClient, cents: number): Promise<void> =>
  client.transaction(async (tx) => {
    tx.set('debits', 'from', json(-cents));
    tx.set('credits', 'to', json(cents));
  });

const startNode = async (cluster: SeededCluster): Promise<{ node: SeededNode; client: TidelineClient }> => {
  const [node] = await cluster.start({ nodes: 1, views: VIEWS });
  const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
  await transfer(client, 1);
  return { node, client };
};

/** Runs the work in the node's process, and resolves in that of the test. */
const within = <Result>(
  { simulation }: SeededCluster,
  node: SeededNode,
  work: () => Promise<Result>,
): Promise<Result> =>
  new Promise((resolve) =>
    node.process!.io.defer(() => void work().then((result) => simulation.test.io.defer(() => resolve(result)))),
  );

const cutNow = (cluster: SeededCluster, node: SeededNode, topic: string): Promise<Pin['cut']> =>
  within(cluster, node, async () => {
    const { log, topics } = node.gateway!.transactions.pins['parts'];
    const places = placesOf([await topics.topic(topic)]);
    return cutOf(places, await barriersOf(log, places, 1_000));
  });

const tell = (cluster: SeededCluster, node: SeededNode, pin: Pin): Promise<void> =>
  within(cluster, node, () => node.gateway!.transactions.pins['parts'].views.pin(pin));

export const STORIES: Readonly<Record<string, (cluster: SeededCluster) => Promise<void>>> = {
  // A deposed coordinator can tell the hosts of such a cut, and then die.
  'a derived view publishes no unproven cut within a round': async (cluster) => {
    const { node, client } = await startNode(cluster);
    const sums = new Set<number>();
    const watch = client.view<{ sum: number }>('balance').watch();
    watch.subscribe((event) => event.type === 'put' && sums.add(event.entry.value.sum));
    await untilTrue('the first row', async () => sums.size > 0);

    const before = await cutNow(cluster, node, 'credits');
    const resumes = LEGS.map((topic) => node.holdView(topic));
    await transfer(client, 7);
    const cut = [...before, ...(await cutNow(cluster, node, 'debits'))];
    await tell(cluster, node, { id: 'divided', views: ['balance'], cut, isProven: false });
    for (const resume of resumes) resume();
    await client.set('credits', 'last', json(100));
    await untilTrue('the last row', async () => sums.has(100));
    assert.deepEqual([...sums], [0, 100]);
  },

  // Most reads go to the host beside the leader, which hears of a pin before the hold's release.
  'a host that hears of a pin after a later write does not answer at it': async (cluster) => {
    const { node, client } = await startNode(cluster);
    const cut = await cutNow(cluster, node, 'credits');
    const readAt = async (id: string): Promise<unknown> =>
      (await client['reader'].at({ id }).get('credits', 'to', {}))?.json();
    await tell(cluster, node, { id: 'early', views: ['credits'], cut, isProven: true });
    await transfer(client, 7);
    assert.equal((await client.get('credits', 'to'))?.json(), 7);
    await tell(cluster, node, { id: 'late', views: ['credits'], cut, isProven: true });
    assert.equal(await readAt('early'), 1);
    await assert.rejects(readAt('late'), { code: 'pin-lost' });
  },

  // The appends of a round overtake a hold's requests in only some partitions, and only if one of them has to be repeated.
  'a round appends nothing while a hold waits for an earlier round': async (cluster) => {
    const { node, client } = await startNode(cluster);
    const holds = node.gateway!.transactions['pinHolds'];
    const pinned = within(cluster, node, () => holds.pin({ views: LEGS, topics: LEGS, holdsWrites: true }));
    // This round begins while the coordinator still looks whether the leaders answer.
    const earlier = within(cluster, node, async () => {
      while (holds['running'].size === 0) await Promise.resolve();
      await holds.undivided(LEGS, () => pause(300));
    });
    await pause(100);
    const transferred = transfer(client, 7).then(() => 'the round');
    assert.equal(await Promise.race([transferred, earlier.then(() => 'the earlier round')]), 'the earlier round');
    await Promise.all([pinned, transferred]);
  },

  // Writes pass a hold only at a change of leader, so this attempt does without one.
  'the coordinator makes no pin of barriers between which writes have passed': async (cluster) => {
    const { node, client } = await startNode(cluster);
    const holds = node.gateway!.transactions['pinHolds'];
    const { log } = holds['parts'];
    const barrier: typeof log.barrier = async (target, options) => {
      if (target.topic === 'credits') await pause(200);
      return log.barrier(target, options);
    };
    Object.assign(holds['parts'], { log: { barrier } });
    const request = { views: LEGS, topics: LEGS, holdsWrites: false };
    const outcome = within(cluster, node, () => holds.pin(request).catch(({ message }: Error) => message));
    await pause(50);
    for (const topic of LEGS) await client.set(topic, 'in order', json(1));
    assert.match(await outcome, /the topics were written/);
  },

  'a live page follows a key that has changed between its pin and its first read of that key': async (cluster) => {
    const { client } = await startNode(cluster);
    const get = (topic: string, key: string): Promise<number | null> => client.view<number>(topic).get(key);
    const gates = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const results: (number | null)[] = [];
    let runs = 0;
    const page = async (): Promise<number | null> => {
      await get('debits', 'from');
      await gates[runs++]?.promise;
      return get('credits', runs === 1 ? 'to' : 'late');
    };
    client.live(page).subscribe((result) => results.push(result));
    // The transfer overtakes the first run, so the second reads at a pin.
    for (const [run, write] of [() => transfer(client, 7), () => client.set('credits', 'late', json(5))].entries()) {
      await untilTrue('the run', async () => runs > run);
      await write();
      await pause(100);
      gates[run].resolve();
    }
    await pause(1_000);
    assert.deepEqual(results, [null, 5]);
  },
};
