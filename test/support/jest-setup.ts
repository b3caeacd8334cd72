import { afterEach, expect } from '@jest/globals';
import { cleanups } from '../../libs/kernel/src/testing/index.js';

/** By default Jest compares buffers slowly, as objects with a property for each byte. */
expect.addEqualityTesters([(a, b) => (Buffer.isBuffer(a) && Buffer.isBuffer(b) ? a.equals(b) : undefined)]);

/** Runs for each spec file, while the code above runs once for each worker. */
export default (): void =>
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).toReversed()) await cleanup();
  });
