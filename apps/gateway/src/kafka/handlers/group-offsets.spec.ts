import { expect, test } from '@jest/globals';
import { KafkaError } from '../errors.js';
import { offsetFetchHandler } from './group-offsets.js';
import type { KafkaCall } from './handler.js';

test('OffsetFetch reveals neither the offset nor the metadata of a topic that the user may not read', async () => {
  const names = ['open', 'secret'];
  const committed = names.map((topic) => ({ topic, partition: 0, offset: 7, metadata: 'note' }));
  const groups = { allow: () => undefined, offsets: { at: async () => committed } };
  const user = { may: (_action: string, topic: string) => topic === 'open' };
  const call = {
    version: 7,
    server: { services: { groups, topics: { known: () => null } } },
    client: { user },
  } as unknown as KafkaCall;
  const request = { groupId: 'billing', topics: names.map((name) => ({ name, partitions: [0] })) };

  expect(await offsetFetchHandler.answer(request as never, call)).toMatchObject({
    topics: [
      { partitions: [{ committedOffset: 7, metadata: 'note', errorCode: KafkaError.none }] },
      { partitions: [{ committedOffset: -1, metadata: '', errorCode: KafkaError.topicAuthorizationFailed }] },
    ],
  });
});
