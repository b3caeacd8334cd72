import { expect, test } from '@jest/globals';
import { asNodeId, pause } from '#kernel';
import { VirtualTime } from '../../../kernel/src/testing/index.js';
import { FullHosts } from './full-hosts.js';

const FULL = { bytes: 2048, bytesMax: 1024, pendingBytes: 0, topics: [{ topic: 'orders', partitions: [0] }] };
const FULL_AFTER_MS = 1_010;

test.each([1, 600])('a steady writer is refused soon after a host is full that answers in %d ms', async (answerMs) => {
  const time = new VirtualTime();
  const fullAtMs = time.monotonicMs() + FULL_AFTER_MS;
  const fullnessOf = () => pause(time, answerMs).then(() => (time.monotonicMs() >= fullAtMs ? FULL : null));
  const hosts = new FullHosts(
    { local: null, others: () => [asNodeId(2)], fullnessOf },
    { clock: time, scheduler: time },
  );
  const refusalAfter = async (ms: number) => {
    for (let passed = 0; passed < ms; passed++) {
      hosts.refusalOf({ topic: 'orders', partition: 0 });
      await time.advance(1);
    }
    return hosts.refusalOf({ topic: 'orders', partition: 0 });
  };
  expect(await refusalAfter(FULL_AFTER_MS - 1)).toBeNull();
  expect(await refusalAfter(100 + answerMs)).toMatchObject({ code: 'storage-full' });
  expect(hosts.refusalOf({ topic: 'orders', partition: 1 })).toBeNull();
  hosts.close();
});
