import { expect, test } from '@jest/globals';
import { TidelineError } from '#kernel';
import { KafkaError } from '../errors.js';
import { leaveGroupHandler } from './group-members.js';
import type { KafkaCall } from './handler.js';

const member = { memberId: 'm1', groupInstanceId: null };

const leaveAt = (coordinator: object | null): unknown => {
  const call = { server: { services: { groups: { allow: () => undefined, coordinator } } }, client: {}, version: 3 };
  const request = { groupId: 'mailer', memberId: '', members: [{ ...member, reason: null }] };
  return leaveGroupHandler.answer(request, call as unknown as KafkaCall);
};

test('a node that does not coordinate refuses a LeaveGroup as a whole, and names no member', async () => {
  expect(await leaveAt(null)).toEqual({ errorCode: KafkaError.notCoordinator, members: [] });
});

test('an unknown member is an error of that member alone', async () => {
  const leave = (): Promise<void> => Promise.reject(new TidelineError('unknown-member', 'no such member'));
  expect(await leaveAt({ leave })).toEqual({
    errorCode: KafkaError.none,
    members: [{ ...member, errorCode: KafkaError.unknownMemberId }],
  });
});
