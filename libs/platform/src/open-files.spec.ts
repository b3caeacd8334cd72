import { expect, test } from '@jest/globals';
import { POSIX, runsOn } from '../../kernel/src/testing/index.js';
import { openFilesMaxOn, systemOpenFiles } from './open-files.js';

test('Windows has no limit on open files', () => {
  expect(openFilesMaxOn('win32')).toBe(Infinity);
});

(runsOn(POSIX, 'the limit on open files') ? test : test.skip)(
  "a system without /proc learns the process's limit from a shell",
  () => {
    expect(openFilesMaxOn('darwin')).toBe(systemOpenFiles.max);
  },
);
