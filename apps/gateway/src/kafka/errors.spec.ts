import { expect, test } from '@jest/globals';
import { TidelineError, type ErrorCode } from '#kernel';
import { KafkaError, fetchErrorNumberOf } from './errors.js';

test.each<[ErrorCode, number]>([
  ['no-leader', KafkaError.notLeaderOrFollower],
  ['not-ready', KafkaError.notLeaderOrFollower],
  ['timeout', KafkaError.notLeaderOrFollower],
  ['unknown-view', KafkaError.notLeaderOrFollower],
  ['offset-out-of-range', KafkaError.offsetOutOfRange],
  ['unknown-topic', KafkaError.unknownTopicOrPartition],
  ['forbidden', KafkaError.topicAuthorizationFailed],
])('a fetch that fails with %s gives a consumer the number %i', (code, number) => {
  expect(fetchErrorNumberOf(new TidelineError(code, ''))).toBe(number);
});
