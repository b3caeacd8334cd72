import { expect, test } from '@jest/globals';
import { revealed, systemClock, withheld } from '#kernel';
import { queryOf, type FieldLists } from '#views';
import { QueryHints, REPORTS_MAX, REPORT_MINUTES, SUBJECTS_MAX } from './query-hints.js';

const open = () => {
  let nowMs = 0;
  const hints = new QueryHints({ ...systemClock, monotonicMs: () => nowMs });
  const lines: string[] = [];
  hints.log = (line) => lines.push(withheld(line));
  const ask = (field: string | null, share: number, declared: FieldLists = []): void => {
    const search = { usedShare: share, missingIndex: field === null ? null : { by: [[field]], caveat: '' } };
    hints.note({ view: 'v', query: queryOf({}), search, declared, uncheckedRows: () => [] });
  };
  const details = (): string[] => hints.problems.map(({ detail }) => revealed(detail));
  return { hints, lines, ask, details, pass: (minutes: number) => (nowMs += minutes * 60_000) };
};

test('a query is reported from half of its limit on, then as refused, and no longer once it is not asked', () => {
  const { lines, ask, details, pass } = open();
  const [near, refused] = [/more than half.*Add \['a'\] to the option by of v$/, /refused with no-index.*\['a'\]/];
  ask('a', 0.49);
  expect(details()).toEqual([]);
  for (const share of [0.5, 0.9]) ask('a', share);
  expect(details()).toEqual([expect.stringMatching(near)]);
  ask('a', 1);
  pass(REPORT_MINUTES - 1);
  ask('a', 0.6);
  expect(details()).toEqual([expect.stringMatching(refused)]);
  pass(1);
  expect(details()).toEqual([expect.stringMatching(near)]);
  pass(REPORT_MINUTES);
  expect([details(), lines]).toEqual([[], [expect.stringMatching(near), expect.stringMatching(refused)]]);
});

test('a report ends when the view has other indexes, and not with a query that they serve', () => {
  const { ask, details } = open();
  ask('a', 1, [['b']]);
  ask(null, 0, [['b']]);
  expect(details()).toHaveLength(1);
  ask(null, 0, [['b'], ['a']]);
  expect(details()).toEqual([]);
});

test('a name that may be data stays out of the log, and breaks no line', () => {
  const { lines, ask, details } = open();
  ask('members.ann@example.com\n', 1);
  expect(lines).toEqual([expect.stringContaining('Add [only for readers of v] to')]);
  expect(details()).toEqual([expect.stringContaining("['members.ann@example.com\\n']")]);
});

test('any number of shapes leaves few reports, lines and warnings, and the query that is still asked is among the reports', () => {
  const { hints, lines, ask, details } = open();
  const warnings: string[] = [];
  hints.warn = (text) => warnings.push(text);
  for (let i = 0; i < 2 * SUBJECTS_MAX; i++) ask(i % 10 === 0 ? 'usual' : `f${i}`, 1);
  expect([details().length, lines.length, warnings.length]).toEqual([REPORTS_MAX, 10, SUBJECTS_MAX + 1]);
  expect(details()).toContainEqual(expect.stringContaining("['usual']"));
  expect(warnings.at(-1)).toContain('further ones cause no warning');
});
