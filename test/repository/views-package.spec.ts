import { expect, test } from '@jest/globals';
import { VIEWS_PACKAGE } from '#view-files';
import * as published from '../../apps/package/src/projections.js';

test('a views file gets every function of tideline/views', () => {
  const functions = Object.keys(published).filter((name) => /^[a-z]/.test(name));
  expect(functions.filter((name) => !(name in VIEWS_PACKAGE))).toEqual([]);
});
