import { expect, test } from '@jest/globals';
import type { ViewSettings } from '#kernel';
import type { LogRecord } from '#wire';
import { foldVersions } from './entry-versions.js';

const key = Buffer.from('key');
const deletion = { key, value: null, offset: 7, logTime: 1, timestamp: 1, headers: [] } as unknown as LogRecord;

test.each([
  ['were not read', 'delete', false],
  ['do not exist', 'none', true],
])('a deletion whose earlier records %s has the change %s', (_earlier, change, complete) => {
  expect(foldVersions([deletion], { key, view: {} as ViewSettings, complete }).versions).toMatchObject([{ change }]);
});
