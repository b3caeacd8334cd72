import { expect, test } from '@jest/globals';
import { KAFKA_INTAKE } from '#kernel';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import { Intake } from './intake.js';

test('a call that waits for a runner ends with its node, and leaves no timer', async () => {
  const time = new VirtualTime();
  const log = { topics: [{ name: 'orders', intake: KAFKA_INTAKE }] };
  const cluster = { describe: () => ({ topics: [], nodes: [] }) };
  const intake = new Intake({ source: null, kafka: null, log, cluster, clock: time, scheduler: time } as never);
  const ended = intake.drainIntake({ topic: 'orders', timeoutMs: 10_000, isForwarded: false }).catch((error) => error);
  await time.advance(1000);
  expect(time.pendingTimers).toBe(1);

  intake.close();
  await time.advance(200);
  expect(time.pendingTimers).toBe(0);
  expect(await ended).toMatchObject({ code: 'shutting-down' });
});
