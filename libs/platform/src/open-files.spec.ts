import { expect, test } from '@jest/globals';
import { openFilesMaxOn, systemOpenFiles } from './open-files.js';

test('Windows has no limit on open files', () => {
  expect(openFilesMaxOn('win32')).toBe(Infinity);
});

(process.platform === 'win32' ? test.skip : test)(
  "a system without /proc learns the process's limit from a shell",
  () => {
    expect(openFilesMaxOn('darwin')).toBe(systemOpenFiles.max);
  },
);
