import { expect, test } from '@jest/globals';
import { asOffset } from '#kernel';
import { allocateElsewhere, heldBytes } from '../../../kernel/src/testing/index.js';
import { ReplicaCluster } from '../testing/replica-cluster.js';

test("the small batches in a leader's cache hold no more memory than the cache counts", () => {
  const cluster = new ReplicaCluster();
  const { firstOffset } = cluster.write('first');
  for (let i = 0; i < 20; i++) {
    allocateElsewhere();
    cluster.write('x'.repeat(i * 100));
  }
  const { core } = cluster.leader()!.group();
  const batches = core.recentEntries(asOffset(firstOffset), Infinity)!.map(({ bytes }) => bytes);
  expect(batches).toHaveLength(21);
  expect(heldBytes(batches)).toBeLessThanOrEqual(1.25 * Buffer.concat(batches).length);
});
