import { expect, test } from '@jest/globals';
import type { PartialRow } from '#kernel';
import { RowAdmission } from './row-admission.js';

/** An update of `n` that lacks the large value `body`. A lookup finds a later version of the row, as the table has it at `position`. */
const update = (formerKey: string, n: number, found: { body: string; position: number }): PartialRow => ({
  formerKey,
  length: 0,
  complete: (former) => JSON.stringify({ n, body: JSON.parse(former).body }),
  readCurrent: async () => ({ value: JSON.stringify({ body: found.body }), isLater: true, position: found.position }),
});

const duringCopy = () => {
  const admission = new RowAdmission({
    stored: {},
    filter: null,
    leftOut: {},
    copiedKeys: {},
    lookupBudget: null,
  } as never);
  return (key: string, position: number, partial: PartialRow) =>
    admission.completeFromTable(key, partial, position, [partial]);
};

test('a row that is updated all the time is complete once the stream has passed its first lookup', async () => {
  const apply = duringCopy();
  expect(await apply('a', 1, update('a', 1, { body: 'own', position: 10 }))).toBeUndefined();
  expect(await apply('a', 2, update('a', 2, { body: 'own', position: 20 }))).toBeUndefined();
  expect(await apply('a', 10, update('a', 3, { body: 'later', position: 30 }))).toBe('{"n":3,"body":"own"}');
});

test('a row whose key changes does not get the large value of the next row with its former key', async () => {
  const apply = duringCopy();
  expect(await apply('a', 1, update('a', 1, { body: 'of another row', position: 10 }))).toBeUndefined();
  expect(await apply('b', 2, update('a', 2, { body: 'own', position: 11 }))).toBeUndefined();
  expect(await apply('b', 11, update('b', 3, { body: 'later', position: 30 }))).toBe('{"n":3,"body":"own"}');
});
