import { expect, test } from '@jest/globals';
import { TidelineError, systemScheduler, topicSettingsOf, type GivenTopicSettings, type TopicConfigs } from '#kernel';
import { KafkaError } from '../errors.js';
import { createTopicsHandler } from './create-topics.js';
import type { KafkaCall } from './handler.js';

const LARGE = { name: 'large', partitions: 200, replicationFactor: 3, assignments: [], configs: [] };

/**
 * Returns the error number for a large topic. The cluster lists it at once, with these differences from the request. The attempt itself is
 * slow: it fails only after the third listing.
 */
const errorNumberWith = async (differences: object): Promise<number> => {
  let [recorded, listings] = [{}, 0];
  let fail = (_error: TidelineError): void => undefined;
  const topics = {
    known: () => null,
    nodeCount: 3,
    create: (_user: unknown, name: string, given: GivenTopicSettings, configs: TopicConfigs) => {
      const partitions = Array.from({ length: LARGE.partitions });
      recorded = { ...(topicSettingsOf(given) as object), name, configs, partitions, ...differences };
      return new Promise((_resolve, reject) => (fail = reject));
    },
    describe: () => {
      if (++listings === 3) fail(new TidelineError('topic-exists', 'topic large exists'));
      return Promise.resolve({ topics: [recorded] });
    },
  };
  const call = {
    server: { services: { topics, level: { has: () => true }, time: { scheduler: systemScheduler } } },
    client: { user: { allowAll: () => undefined } },
  } as unknown as KafkaCall;
  const answer = await createTopicsHandler.answer({ topics: [LARGE], timeoutMs: 600_000, validateOnly: false }, call);
  return answer!.topics[0].errorCode;
};

test('a large topic is answered once it is recorded, before its partitions have leaders', async () => {
  expect(await errorNumberWith({})).toBe(KafkaError.none);
});

test.each([{ copies: 1 }, { configs: { 'retention.ms': '1' } }, { partitions: [0] }])(
  'a large topic that another request has recorded with %j is reported to exist',
  async (differences) => {
    expect(await errorNumberWith(differences)).toBe(KafkaError.topicAlreadyExists);
  },
);
