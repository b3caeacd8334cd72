import { test } from '@jest/globals';
import { otherLanguages } from './support/other-languages.js';
import { testThroughFailover } from './support/through-failover.js';

if (otherLanguages.length > 0) testThroughFailover(otherLanguages);
else test.skip('the Redis libraries of Go and Java need `go` or `mvn`', () => undefined);
