import { afterEach, expect } from '@jest/globals';
import { cleanups } from '../../libs/kernel/src/testing/index.js';
import { launchShortLivedServers } from './short-life-flags.js';

launchShortLivedServers();

/** By default Jest compares buffers slowly, as objects with a property for each byte. */
expect.addEqualityTesters([(a, b) => (Buffer.isBuffer(a) && Buffer.isBuffer(b) ? a.equals(b) : undefined)]);

/** Runs for each spec file, while the code above runs once for each worker. */
export default (): void => {
  // Jest asks for 100 frames, which every `expect` and every refused request would pay for.
  Error.stackTraceLimit = 10;
  // No test trusts the machine's own certificates, and each child would take time to parse them.
  delete process.env['NODE_EXTRA_CA_CERTS'];
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).toReversed()) await cleanup();
  });
};
