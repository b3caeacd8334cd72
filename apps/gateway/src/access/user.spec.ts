import { expect, test } from '@jest/globals';
import { isCollected } from '../../../../libs/kernel/src/testing/index.js';
import { SYSTEM_USER } from './user.js';

const abandonedReader = () => {
  const errors: Error[] = [];
  const end = (error: Error) => errors.push(error);
  SYSTEM_USER.whileAllowed(() => SYSTEM_USER.enter(), end);
  SYSTEM_USER.onEnd(end);
  return new WeakRef(errors);
};

test('the system user does not keep the readers of a node that has ended in memory', async () => {
  expect(await isCollected(abandonedReader())).toBe(true);
});
