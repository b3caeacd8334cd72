import { expect, test } from '@jest/globals';
import { TidelineError, type ErrorCode } from '#kernel';
import { KafkaError, fetchErrorNumberOf, transactionErrorNumberOf } from './errors.js';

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

test.each<[ErrorCode, Record<string, unknown>, number]>([
  ['not-leader', {}, KafkaError.notCoordinator],
  ['no-leader', {}, KafkaError.coordinatorNotAvailable],
  ['timeout', {}, KafkaError.coordinatorNotAvailable],
  ['connection-lost', {}, KafkaError.coordinatorNotAvailable],
  ['storage-full', {}, KafkaError.coordinatorNotAvailable],
  ['transaction-open', {}, KafkaError.concurrentTransactions],
  ['overloaded', { option: 'request-memory', limit: 1 }, KafkaError.coordinatorNotAvailable],
  ['overloaded', { limit: 10_000 }, KafkaError.policyViolation],
  ['no-room', { limit: 100_000 }, KafkaError.policyViolation],
])('a step of a transaction that fails with %s and %j gives its producer the number %i', (code, details, number) => {
  expect(transactionErrorNumberOf(new TidelineError(code, '', { details }))).toBe(number);
});
