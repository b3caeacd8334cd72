import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { firstValueFrom } from 'rxjs';
import { TidelineClient } from '#client';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { keysOf, placeOf } from './split-node.js';

const CHILD = 1;
const CHILD_KEY = keysOf(20).find((key) => placeOf(key, 2) === CHILD)!;

let node: TestNode;
const clients: TidelineClient[] = [];
beforeAll(async () => {
  node = await startTestNode();
});
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await node.stop();
});

/** Returns a client that does not describe the cluster again by itself. */
const connect = async (): Promise<TidelineClient> => {
  clients.push(await TidelineClient.connect({ addresses: [node.address], pollMs: 3_600_000 }));
  return clients.at(-1)!;
};

test('a client that has not heard of a split reaches a child by every call that names a partition', async () => {
  await node.client.createTopic('named', {});
  const outdated: TidelineClient[] = [];
  for (let n = 0; n < 8; n++) outdated.push(await connect());
  await node.client.alterTopic('named', { partitions: 2 });
  const { offset: from } = await node.client.set('named', CHILD_KEY, 'first');
  const partition = CHILD;
  const [tailing, resuming, fetching, watching, scanning, sending, appending, wrong] = outdated;

  expect((await firstValueFrom(tailing.tail('named', { partition, from }))).offset).toBe(from);
  expect((await fetching.fetch('named', { partition, from })).records).toHaveLength(1);
  expect(await firstValueFrom(watching.watch('named', { partition }))).toMatchObject({ type: 'put', partition });
  expect((await scanning.scan('named', { partition })).entries).toHaveLength(1);
  const sent = await new Promise((resolve) => {
    sending.send('named', { key: CHILD_KEY, value: 'sent' }, { partition }, (error, place) => resolve(error ?? place));
  });
  expect(sent).toMatchObject({ partition });

  const appended = await Promise.all(keysOf(5).map((value) => appending.append('named', { value }, { partition })));
  const offsets = appended.map(([{ firstOffset }]) => firstOffset);
  expect(offsets).toEqual(offsets.toSorted((a, b) => a - b));
  const positions = new Map([
    [0, await node.client.endOffset('named', 0)],
    [partition, offsets[4]],
  ]);
  expect((await firstValueFrom(resuming.tail('named', { from: positions }))).offset).toBe(offsets[4]);

  const refusal = { code: 'unknown-partition', details: { partitions: 2 } };
  await expect(wrong.append('named', { value: 'v' }, { partition: 2 })).rejects.toMatchObject(refusal);
  for (const named of [2, -1, Number.NaN])
    await expect(firstValueFrom(wrong.tail('named', { partition: named }))).rejects.toMatchObject(refusal);
});

test('a consumer goes on when its group gives it a child that its client has not heard of', async () => {
  await node.client.createTopic('consumed', { view: { kind: 'none' } });
  const client = await connect();
  const ending = new AbortController();
  const values: string[] = [];
  const options = { group: 'billing', signal: ending.signal, sessionTimeoutMs: 6000 };
  const consuming = client.consume('consumed', options, ({ value }) => values.push(String(value)));
  await node.client.append('consumed', { key: CHILD_KEY, value: 'before' });
  await untilTrue('the first record', async () => values.length === 1);
  await node.client.alterTopic('consumed', { partitions: 2 });
  await node.client.append('consumed', { key: CHILD_KEY, value: 'after' });
  await Promise.race([consuming, untilTrue('the second record', async () => values.length === 2, 60_000)]);
  ending.abort();
  await consuming;
  expect(values).toEqual(['before', 'after']);
});
