import { spawnSync } from 'node:child_process';
import { readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from '@jest/globals';
import { SCENARIO_MUTANTS, copyWithMutant } from '../sim/mutants.js';
import { play } from './scenario.js';

// REWRITE=1 writes the actual output into the scenario files. Review the diff like any other change.
const folder = dirname(fileURLToPath(import.meta.url));
const rewrite = process.env.REWRITE === '1';

for (const file of readdirSync(folder).filter((name) => /^\w.*\.txt$/.test(name))) {
  test(`scenario: ${file.replace(/\.txt$/, '').replaceAll('-', ' ')}`, () => {
    const path = join(folder, file);
    const expected = readFileSync(path, 'utf8');
    const actual = play(expected);
    if (rewrite) writeFileSync(path, actual);
    else expect(actual).toBe(expected);
  });
}

test('a command that does not exist is an error', () => {
  expect(() => play('> fly 1')).toThrow(/unknown command/);
});

const PLAY = `
  import { readFileSync } from 'node:fs';
  import { play } from './dist/test/scenarios/scenario.js';
  process.stdout.write(play(readFileSync(0, 'utf8')));
`;

test.each(Object.entries(SCENARIO_MUTANTS))(
  'scenario %s fails with the mutant that it guards against',
  (name, mutant) => {
    const copy = copyWithMutant(mutant, join(folder, '..', '..'));
    const input = readFileSync(join(folder, `${name}.txt`), 'utf8');
    const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', PLAY], {
      cwd: copy,
      input,
    });
    rmSync(copy, { recursive: true });
    expect(String(stderr)).toMatch(/^$|AssertionFailure/);
    expect(String(stdout)).not.toBe(input);
  },
);
