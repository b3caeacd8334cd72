import { expect, test } from '@jest/globals';
import { pathMistake } from './option-kind.js';

test.each(['C:\\my data\\v1.2', '.', '..\\..\\data', './data/', '\\\\server\\share\\console', 'D:/data'])(
  '%s is a path on Windows',
  (path) => {
    expect(pathMistake(path, 'win32')).toBeNull();
  },
);

test.each(['data.', 'C:\\data \\node', 'aux', 'data\\NUL\\1'])('%s is refused only on Windows', (path) => {
  expect(pathMistake(path, 'win32')).toContain('Windows');
  expect(pathMistake(path, 'linux')).toBeNull();
});

test('a variable that only cmd replaces is refused', () => {
  expect(pathMistake('%APPDATA%\\tideline', 'win32')).toContain('write the whole path');
});
