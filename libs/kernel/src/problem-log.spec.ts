import { expect, test } from '@jest/globals';
import { ProblemLog } from './problem-log.js';

test('a problem is logged once under its key, and again when it comes back', () => {
  const lines: string[] = [];
  const log = new ProblemLog(
    (line) => lines.push(line),
    (text) => text.replace(/\d+/, ''),
  );
  for (const texts of [['1 s late'], ['2 s late', 'full'], ['full'], ['3 s late', 'full']]) log.update(texts);
  expect(lines).toEqual(['1 s late', 'full', '3 s late']);
});
