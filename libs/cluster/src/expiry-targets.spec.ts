import { expect, test } from '@jest/globals';
import { checkExpiryTarget } from './expiry-targets.js';
import { ClusterMetadata } from './metadata.js';

test('expiredTo is refused until the cluster has the level at which all nodes know it', () => {
  expect(() => checkExpiryTarget('carts', 'left', new ClusterMetadata())).toThrow(/expiredTo/);
  expect(() => checkExpiryTarget('carts', 'left', new ClusterMetadata())).toThrow(
    expect.objectContaining({ code: expect.stringMatching(/^(not-ready|unsupported-version)$/) }),
  );
});
