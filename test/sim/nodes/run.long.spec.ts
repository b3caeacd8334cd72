import { expect, test } from '@jest/globals';
import { expectNoFailure, simulate } from '../simulate.js';
import { runLife } from './run.js';

test('a seed of whole nodes has the same trace in a new process and after another seed', async () => {
  const only = 'new topics';
  const alone = simulate('--nodes', '--seed', '2', '--only', only);
  const [other, after] = [await runLife(1, { only }), await runLife(2, { only })];
  expectNoFailure(await alone);
  expect([other.failure, after.failure]).toEqual([null, null]);
  expect((await alone).output).toContain(`trace hash ${after.hash}`);
  expect(other.hash).not.toBe(after.hash);
});
