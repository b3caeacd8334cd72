import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { MUTANTS, SCENARIO_MUTANTS, replaceTexts } from './mutants.js';
import { DEPLOY_MUTANTS } from './nodes/deploys/mutants.js';
import { FOLLOW_MUTANTS } from './nodes/follow/mutants.js';
import { INTAKE_MUTANTS } from './nodes/intake/mutants.js';
import { MOMENT_MUTANTS } from './nodes/moments/mutants.js';
import { NODE_MUTANTS } from './nodes/mutants.js';
import { OUTLET_MUTANTS } from './nodes/outlet/mutants.js';
import { PUBLISH_MUTANTS } from './nodes/publish/mutants.js';
import { RESTART_MUTANTS } from './nodes/restarts/mutants.js';
import { TIME_MUTANTS } from './nodes/time/mutants.js';

const DIST = join(import.meta.dirname, '..', '..', 'dist');

test.each(
  Object.entries({
    ...MUTANTS,
    ...SCENARIO_MUTANTS,
    ...NODE_MUTANTS,
    ...INTAKE_MUTANTS,
    ...OUTLET_MUTANTS,
    ...FOLLOW_MUTANTS,
    ...PUBLISH_MUTANTS,
    ...TIME_MUTANTS,
    ...RESTART_MUTANTS,
    ...DEPLOY_MUTANTS,
    ...MOMENT_MUTANTS,
  }),
)('the mutant %s applies to the compiled program', (_name, replacements) => {
  expect(() => replaceTexts(replacements, DIST)).not.toThrow();
});

test.each([
  ['a text that is not there', 'no such text', 0],
  ['a text that is there twice', 'export ', /[2-9]|\d\d/],
])('replacing %s throws', (_name, find, times) => {
  const replacements = [{ file: 'test/sim/mutants.js', find, replace: '' }];
  expect(() => replaceTexts(replacements, DIST)).toThrow(
    new RegExp(`test/sim/mutants.js has (${times instanceof RegExp ? times.source : times}) times`),
  );
});
