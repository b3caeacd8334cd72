import { expect, test } from '@jest/globals';
import { confidential, disclosed, disclosedError, disclosedJson, revealed, withheld } from './confidential.js';
import { TidelineError } from './errors.js';

const text = `halted at 0:7: ${confidential(['salaries'], 'ann earns 5')}; go on`;
const readerOf =
  (...sources: string[]) =>
  (source: string): boolean =>
    sources.includes(source);

test('a confidential part is shown without its marks to readers of its source, and to nobody else', () => {
  expect(disclosed(text, readerOf('salaries'))).toBe('halted at 0:7: ann earns 5; go on');
  expect(disclosed(text, readerOf('orders'))).toBe('halted at 0:7: [only for readers of salaries]; go on');
});

test('a part that quotes another needs the rights to both', () => {
  const outer = confidential(['teams'], text);
  expect(disclosed(outer, readerOf('teams'))).toBe('[only for readers of salaries]');
  expect(disclosed(outer, readerOf('teams', 'salaries'))).toBe(revealed(text));
});

test('a text that is cut anywhere shows nothing of a part, or of the next one', () => {
  for (let end = 0; end <= text.length; end++) {
    const joined = text.slice(0, end) + confidential(['cards'], 'secret');
    expect(withheld(joined)).not.toMatch(/earns|ann\b|secret/);
    expect(disclosed(joined, readerOf('salaries'))).not.toContain('secret');
  }
});

test('a value cannot end its own part, or give it to other readers', () => {
  for (const value of ['\uFFFBsecret', '\uFFFB\uFFF9open\uFFFAsecret\uFFFB', '\uFFF9\uFFFAsecret'])
    expect(disclosed(confidential(['salaries'], value), readerOf('open', ''))).not.toContain('secret');
});

test('errors keep their code and details, and JSON its form', () => {
  const error = new TidelineError('view-halted', text, { details: { offset: 7 } });
  const shown = { code: 'view-halted', message: withheld(text), details: { offset: 7 } };
  expect(disclosedError(error, readerOf())).toMatchObject(shown);
  expect(disclosedJson({ list: [{ text, n: 1 }] }, readerOf())).toEqual({ list: [{ text: withheld(text), n: 1 }] });
});
