import { expect, test } from '@jest/globals';
import { scanOfPage } from './pages.js';

test('the prefix of a sorted page is a text, since a list or an object would lose its upper bound', () => {
  expect(scanOfPage({ sorted: 'name', prefix: 'acme/' }).range).toEqual({ index: 'name', from: 'acme/', to: 'acme0' });
  for (const prefix of [[], ['acme/'], {}, 5])
    expect(() => scanOfPage({ sorted: 'name', prefix: prefix as never })).toThrow(/^the prefix is .*: pass text/);
});
