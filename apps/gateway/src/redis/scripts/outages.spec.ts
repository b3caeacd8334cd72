import { expect, test } from '@jest/globals';
import { TidelineError } from '#kernel';
import { decodeError, encodeError } from '#wire';
import { isOutage } from './outages.js';

test("a script is repeated after its leader's log has failed, but not after a defect", () => {
  const failed = new TidelineError('internal', 'the log cannot be written', { details: { failedLog: 1 } });
  expect(isOutage(decodeError(encodeError(failed)))).toBe(true);
  expect(isOutage(new TidelineError('internal', 'a defect'))).toBe(false);
});

test("a script is repeated after the log has evicted its gateway's producer id", () => {
  expect(isOutage(new TidelineError('session-expired', 'producer id 3 is not known', { outcome: 'unknown' }))).toBe(
    true,
  );
});
