import { expect, test } from '@jest/globals';
import * as forApplications from '#client';
import * as client from './index.js';

const EXPORTS_OF_FIRST_RELEASE = [
  'ArchivedViewEntry',
  'BatchingProducer',
  'CONTENT_TYPE_HEADER',
  'RecordTail',
  'TAIL_CREDIT_BYTES',
  'TidelineClient',
  'TidelineError',
  'TypedValue',
  'USER_HEADER',
  'ViewEntry',
  'ViewExportReader',
  'isTidelineError',
  'json',
  'keyBytes',
  'passingKeyBytes',
  'positionOf',
  'restoredRecord',
  'tailBatches',
  'valueBytes',
];

test('the client still exports every name of 0.1.0', () => {
  expect(EXPORTS_OF_FIRST_RELEASE.filter((name) => !(name in client))).toEqual([]);
});

test('the entry point lists every value that the client has for applications', () => {
  expect(Object.keys(forApplications).filter((name) => !(name in client))).toEqual([]);
});
