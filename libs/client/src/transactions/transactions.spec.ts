import { expect, test } from '@jest/globals';
import { gatewayServiceV1 } from '#wire';
import { setUp } from '../testing/connected-client.js';

const { transact } = gatewayServiceV1;
const SILENT = 3_600_000;

/** Commits a transaction whose attempts are answered after these times, and returns the number of attempts. */
const attemptsOf = async (megabytes: number, delayMsOf: (attempt: number) => number): Promise<number> => {
  const { time, cluster, client } = await setUp();
  let attempts = 0;
  for (const gateway of cluster.gateways) {
    const request = gateway.request.bind(gateway);
    gateway.request = (method, payload, responder, connection) => {
      if (method !== transact.method) return request(method, payload, responder, connection);
      const answer = transact.encodeResponse({ isSkipped: false, writes: [] }, responder.level);
      time.after(delayMsOf(attempts++), () => responder.ok(answer));
    };
  }
  const values = ['1', ...Array.from({ length: megabytes }, () => Buffer.alloc(1_000_000))];
  await time.until(client.transaction((tx) => values.forEach((value, i) => tx.set('wide', `key-${i}`, value))));
  return attempts;
};

test('a large transaction that takes six seconds is sent once', async () => {
  expect(await attemptsOf(3, () => 6_000)).toBe(1);
});

test('a small transaction goes to another gateway before that', async () => {
  expect(await attemptsOf(0, (attempt) => (attempt === 0 ? 6_000 : 1))).toBe(2);
});

test('a large transaction still gets past a gateway that does not answer', async () => {
  expect(await attemptsOf(7, (attempt) => (attempt === 0 ? SILENT : 1_000))).toBe(2);
});
