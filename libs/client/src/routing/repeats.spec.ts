import { expect, test } from '@jest/globals';
import { REPEAT_MS_MAX, TidelineError } from '#kernel';
import { gatewayServiceV1 } from '#wire';
import { errorOf, setUp } from '../testing/connected-client.js';
import type { TidelineClient } from '../tideline-client.js';

const HOUR = 3_600_000;
const RECORD = { key: 'k', value: 'v' };
const WRITES = {
  'an append': (client: TidelineClient) => client.append('orders', RECORD, { idempotencyKey: 'a' }),
  'an atomic append': (client: TidelineClient) => client.appendAtomically('orders', [RECORD], { idempotencyKey: 'a' }),
  'a transaction': (client: TidelineClient) => client.transaction(async (tx) => void tx.set('orders', 'k', 'v')),
};

/** Gateways that answer writes as `failureAt` says, and serve them once it gives no error. Returns the times of all attempts. */
const setUpFailing = async (timeoutMs: number, failureAt: (nowMs: number) => TidelineError | 'silence' | null) => {
  const { time, cluster, client, orders } = await setUp({ timeoutMs, pollMs: HOUR });
  const attempts: number[] = [];
  for (const gateway of cluster.gateways) {
    const request = gateway.request.bind(gateway);
    gateway.request = (method, payload, responder, connection) => {
      const isWrite = method === gatewayServiceV1.append.method || method === gatewayServiceV1.transact.method;
      if (isWrite) attempts.push(time.monotonicMs());
      const failure = isWrite ? failureAt(time.monotonicMs()) : null;
      if (failure === null) request(method, payload, responder, connection);
      else if (failure !== 'silence') responder.fail(failure);
    };
  }
  return { time, client, orders, attempts };
};

test.each(Object.entries(WRITES))('%s in doubt is not repeated once its key may be forgotten', async (_name, write) => {
  const { time, client, attempts } = await setUpFailing(HOUR, () => 'silence');
  const error = await time.until(errorOf(write(client)), HOUR);
  expect(error).toMatchObject({ code: 'timeout', outcome: 'unknown', message: expect.stringContaining('forgotten') });
  expect(attempts.at(-1)! - attempts[0]).toBeGreaterThan(REPEAT_MS_MAX - 10_000);
  expect(attempts.at(-1)! - attempts[0]).toBeLessThan(REPEAT_MS_MAX + 100);
});

test.each(Object.entries(WRITES))(
  '%s in doubt is not repeated after the machine was suspended',
  async (_name, write) => {
    const { time, client, attempts } = await setUpFailing(10_000, () => 'silence');
    const failed = errorOf(write(client));
    await time.advance(1000);
    time.wallOffsetMs += HOUR;
    expect(await time.until(failed)).toMatchObject({ code: 'timeout', outcome: 'unknown' });
    expect(attempts).toHaveLength(1);
  },
);

test('a write that no attempt can have stored is repeated for its whole timeout', async () => {
  const refusal = new TidelineError('overloaded', 'busy');
  const { time, client, attempts } = await setUpFailing(HOUR, () => (attempts.length < 3 ? refusal : null));
  const appended = WRITES['an append'](client);
  await time.until(time.advance(5));
  time.wallOffsetMs += HOUR / 2;
  expect(await time.until(appended)).toHaveLength(1);
});

test('a batch of a producer id is repeated for its whole timeout, since a log that has forgotten the id refuses it', async () => {
  const { time, client } = await setUpFailing(HOUR, (nowMs) => (nowMs < REPEAT_MS_MAX + 30_000 ? 'silence' : null));
  expect(await time.until(client.set('orders', 'k', 'v'), HOUR)).toMatchObject({ partition: 0 });
});
