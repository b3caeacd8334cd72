import { spawnSync } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from '@jest/globals';
import { SCENARIO_MUTANTS, copyWithMutant } from '../sim/mutants.js';

const folder = dirname(fileURLToPath(import.meta.url));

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
