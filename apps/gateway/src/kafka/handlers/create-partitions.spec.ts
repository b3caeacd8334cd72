import { expect, test } from '@jest/globals';
import { TidelineError, systemScheduler, topicSettingsOf } from '#kernel';
import { DeclaredTopics } from '#views';
import { KafkaError } from '../errors.js';
import { createPartitionsHandler } from './create-partitions.js';
import type { KafkaCall } from './handler.js';

const ATTEMPT_MS = 10_000;

/** Returns the error number of a request whose first two attempts to record the split run into the metadata's time limit. */
const errorNumberWithin = async (timeoutMs: number): Promise<number> => {
  let nowMs = 0;
  const described = { ...(topicSettingsOf({}) as object), name: 'slow', partitions: [{ replicas: [1] }] };
  const topics = {
    topic: async () => undefined,
    describe: async () => ({ topics: [described] }),
    alter: async () => {
      if ((nowMs += ATTEMPT_MS) <= 2 * ATTEMPT_MS)
        throw new TidelineError('timeout', 'no answer', { outcome: 'unknown' });
    },
    untilPartitions: async () => undefined,
  };
  const call = {
    server: {
      services: {
        topics,
        declared: new DeclaredTopics(),
        time: { scheduler: systemScheduler, clock: { monotonicMs: () => nowMs } },
      },
    },
    client: { user: { allowAll: () => undefined, know: () => undefined } },
  } as unknown as KafkaCall;
  const request = { topics: [{ name: 'slow', count: 2, assignments: null }], timeoutMs, validateOnly: false };
  return (await createPartitionsHandler.answer(request, call))!.results[0].errorCode;
};

test('a busy cluster has until the timeout of the request to record a split', async () => {
  expect([await errorNumberWithin(60_000), await errorNumberWithin(15_000)]).toEqual([
    KafkaError.none,
    KafkaError.requestTimedOut,
  ]);
});
