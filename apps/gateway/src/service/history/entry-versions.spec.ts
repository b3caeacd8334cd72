import { expect, test } from '@jest/globals';
import type { ViewSettings } from '#kernel';
import { encodeOp, type LogRecord } from '#wire';
import { foldVersions } from './entry-versions.js';

const key = Buffer.from('key');
const deletion = { key, value: null, offset: 7, logTime: 1, timestamp: 1, headers: [] } as unknown as LogRecord;

test.each([
  ['were not read', 'delete', false],
  ['do not exist', 'none', true],
])('a deletion whose earlier records %s has the change %s', (_earlier, change, complete) => {
  expect(
    foldVersions([deletion], { key, view: {} as ViewSettings, complete, limit: 1, bytesMax: 0 }).versions,
  ).toMatchObject([{ change }]);
});

test('a replay keeps only the newest versions that fit the page', () => {
  const op = encodeOp('append', [Buffer.from('x')]);
  const records = Array.from({ length: 50 }, (_, i) => ({ ...deletion, offset: i + 1, op }) as LogRecord);
  const options = { key, view: {} as ViewSettings, complete: true, limit: 20, bytesMax: 150 };
  const { versions, hasOlder } = foldVersions(records, options);
  expect([versions.map(({ entry }) => entry!.value.length), hasOlder]).toEqual([[50, 49, 48], true]);
});
