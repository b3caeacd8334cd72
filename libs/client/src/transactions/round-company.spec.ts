import { expect, test } from '@jest/globals';
import { THIS_PROGRAM } from '#kernel';
import { gatewayServiceV1 } from '#wire';
import { setUp } from '../testing/connected-client.js';

const { transact } = gatewayServiceV1;
const RELEASED = { version: '0.4.0', level: 6 };
const KEYS = Array.from({ length: 32 }, (_, i) => `key-${i}`);

/** The gateways answer a transaction across partitions after `roundMs`, and note each attempt of one that has a single write. */
const start = async (roundMs = 20, callers = 8) => {
  const { time, cluster, client } = await setUp({ seeds: 3 });
  const attempts: { gateway: number; joinsRound: boolean }[] = [];
  const faults = { answersToLose: 0 };
  for (const gateway of cluster.gateways) {
    const serve = gateway.request.bind(gateway);
    gateway.request = (method, payload, responder, connection) => {
      if (method !== transact.method) return serve(method, payload, responder, connection);
      const { writes, joinsRound = false } = transact.decodeRequest(payload, responder.level).request;
      if (writes.length === 1) attempts.push({ gateway: gateway.id, joinsRound });
      if (writes.length === 1 && faults.answersToLose-- > 0) return;
      const answer = transact.encodeResponse({ isSkipped: false, writes: [] }, responder.level);
      time.after(writes.length === 1 ? 1 : roundMs, () => responder.ok(answer));
    };
  }
  const across = () =>
    Promise.all(
      Array.from({ length: callers }, () =>
        client.transaction((tx) => KEYS.forEach((key) => tx.set('wide', key, '1'))),
      ),
    );
  const within = (topic = 'wide') => client.transaction((tx) => tx.set(topic, 'key', '1'));
  const besideRounds = async (topic?: string) => {
    await time.until(across());
    await time.until(Promise.all([across(), within(topic)]));
  };
  const restartAsReleased = async (gateways: typeof cluster.gateways) => {
    for (const gateway of gateways) {
      await time.until(gateway.stop());
      gateway.program = RELEASED;
      await time.until(gateway.start());
    }
  };
  const ways = () => attempts.map(({ joinsRound }) => (joinsRound ? 'round' : 'batch'));
  return { time, cluster, client, attempts, faults, within, besideRounds, restartAsReleased, ways };
};

test('a transaction of one partition joins the rounds only while others of its topic are in them', async () => {
  const { time, within, besideRounds, ways } = await start();
  await time.until(within());
  await besideRounds();
  time.pass(100);
  await time.until(within());
  await besideRounds('orders');
  expect(ways()).toEqual(['batch', 'round', 'batch', 'batch']);
});

test.each([
  ['slow', 600, 8],
  ['nearly empty', 20, 2],
])('it joins no %s rounds', async (_, roundMs, callers) => {
  const { besideRounds, ways } = await start(roundMs, callers);
  await besideRounds();
  expect(ways()).toEqual(['batch']);
});

test('its repeat at another gateway asks for a round too, although the others have ended', async () => {
  const { faults, attempts, besideRounds, ways } = await start();
  faults.answersToLose = 1;
  await besideRounds();
  expect(ways()).toEqual(['round', 'round']);
  expect(attempts[1].gateway).not.toBe(attempts[0].gateway);
});

test('it takes a batch during an upgrade', async () => {
  const { time, cluster, client, besideRounds, ways } = await start();
  cluster.program = RELEASED;
  await time.until(client.describe());
  await besideRounds();
  expect(ways()).toEqual(['batch']);
});

test('it takes a batch at a gateway that is older than its cluster', async () => {
  const { cluster, client, restartAsReleased, besideRounds, ways } = await start();
  await restartAsReleased(cluster.gateways);
  await besideRounds();
  expect([client.cluster.level, ways()]).toEqual([THIS_PROGRAM.level, ['batch']]);
});

test('an attempt in doubt is never repeated at such a gateway', async () => {
  const { cluster, faults, restartAsReleased, besideRounds, ways } = await start();
  await restartAsReleased(cluster.gateways.slice(1));
  faults.answersToLose = 1;
  await expect(besideRounds()).rejects.toMatchObject({ outcome: 'unknown' });
  expect(ways()).toEqual(['round']);
});
