import { afterEach, expect } from '@jest/globals';
import { SERVER_NODE_FLAGS, launchedServers } from '../../apps/cli/src/node-flags.js';
import { cleanups } from '../../libs/kernel/src/testing/index.js';
import { SHORT_LIVED_NODE } from './short-life-flags.js';

// Reading the source maps takes a fifth of a server's start. Without them, its stack traces still name the functions.
launchedServers.nodeFlags = [
  ...SERVER_NODE_FLAGS.filter((flag) => flag !== '--enable-source-maps'),
  ...SHORT_LIVED_NODE,
];

/** By default Jest compares buffers slowly, as objects with a property for each byte. */
expect.addEqualityTesters([(a, b) => (Buffer.isBuffer(a) && Buffer.isBuffer(b) ? a.equals(b) : undefined)]);

/** Runs for each spec file, while the code above runs once for each worker. */
export default (): void => {
  // Jest asks for 100 frames, which every `expect` and every refused request would pay for.
  Error.stackTraceLimit = 10;
  // No test trusts the machine's own certificates, and each child of Node 20 would take 0.1 s to parse them.
  delete process.env['NODE_EXTRA_CA_CERTS'];
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).toReversed()) await cleanup();
  });
};
