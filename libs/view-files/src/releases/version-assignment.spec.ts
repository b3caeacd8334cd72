import { expect, test } from '@jest/globals';
import type { AssignedVersion, CodePrint, VersionedView } from '#views';
import { NO_CODE, assignVersions, declaredRule, releaseRule, watchRule, type StartRule } from './version-assignment.js';

const print = (whole: string, own: string, isComplete = true): CodePrint => ({ whole, own, isComplete, topics: {} });
const FIRST: VersionedView = {
  name: 'totals',
  declared: 2,
  kind: 'projection',
  countedTopics: ['payments'],
  from: null,
  migratesFrom: null,
  hasArchive: false,
  print: print('a', 'a'),
};
const HARMLESS = { print: print('b', 'a') };
const CHANGED = { print: print('b', 'b') };

const released = (
  log: 'whole' | 'not trimmed yet' | 'trimmed' | 'external',
  option?: 'keepStates' | 'forget',
): StartRule =>
  releaseRule({ keepStates: [], forget: [], ...(option && { [option]: ['totals'] }) }, () => ({
    isWhole: log === 'whole' || log === 'not trimmed yet',
    hasRetention: log === 'not trimmed yet' || log === 'trimmed',
    isExternal: log === 'external',
  }));

/** Assigns the versions of a first view, and then those of its change. */
const assign = (first: Partial<VersionedView>, change: Partial<VersionedView>, rule: StartRule): AssignedVersion => {
  const views = [{ ...FIRST, ...first }];
  return assignVersions([{ ...views[0], ...change }], { views, ...assignVersions(views, NO_CODE, rule) }, rule)
    .versions['totals'];
};

test.each<[string, Partial<VersionedView>, Partial<VersionedView>, StartRule, string]>([
  ['nothing has changed', {}, {}, released('trimmed'), '2 declared'],
  ['code that no print covers may have changed', { print: print('a', 'a', false) }, {}, released('whole'), '3 log'],
  ['a whole log gives exact states', {}, HARMLESS, released('whole'), '3 log'],
  ['a harmless change costs no states', {}, HARMLESS, released('trimmed'), '3 carried'],
  ['a retention may trim the log at any moment', {}, HARMLESS, released('not trimmed yet'), '3 carried'],
  ['changed code still finds its events', {}, CHANGED, released('not trimmed yet'), '3 log'],
  ['migrated states are not those of the log', { migratesFrom: 1 }, HARMLESS, released('whole'), '3 carried'],
  ['the hosts judge changed code on a trimmed log', {}, CHANGED, released('trimmed'), '3 log'],
  ['a leftover from forgets nothing', { from: 'retained' }, CHANGED, released('trimmed'), '3 log'],
  ['a new from counts', {}, { ...CHANGED, from: 'retained' }, released('trimmed'), '3 declared'],
  ['a leftover migrate does not run', { migratesFrom: 1 }, CHANGED, released('whole'), '3 log'],
  ['a migrate runs with a raised version', {}, { declared: 7, migratesFrom: 2 }, released('trimmed'), '7 declared'],
  ['a rollback gets a higher version', {}, { ...CHANGED, declared: 1 }, released('whole'), '3 log'],
  ['the user keeps the states', {}, CHANGED, released('trimmed', 'keepStates'), '3 carried'],
  ['the user gives the states up', {}, {}, released('trimmed', 'forget'), '3 retained'],
  ['a save builds from the retained log', {}, HARMLESS, watchRule, '3 retained'],
  ['mere files keep their version', {}, CHANGED, declaredRule, '2 declared'],
])('a view gets its version and its start when %s', (_, first, change, rule, expected) => {
  const { version, start } = assign(first, change, rule);
  expect(`${version} ${start}`).toBe(expected);
});

test.each<[Partial<VersionedView>, Partial<VersionedView>, StartRule, string]>([
  [{ migratesFrom: 1 }, { declared: 3 }, released('whole'), 'its states are those of version 2'],
  [
    { kind: 'stream', migratesFrom: 1 },
    { ...CHANGED, declared: 1, migratesFrom: null },
    released('whole'),
    'cannot read the states',
  ],
  [{ from: 'latest' }, CHANGED, released('whole'), 'Pass --keep-states totals'],
  [{ hasArchive: true }, HARMLESS, released('trimmed'), 'not its archive'],
  [{}, CHANGED, released('external', 'keepStates'), 'another Kafka'],
])('a release that would lose or misread states is refused: %j to %j', (first, change, rule, reason) => {
  expect(() => assign(first, change, rule)).toThrow(reason);
});

test('a view that was removed comes back after the version that it had', () => {
  const first = assignVersions([FIRST], NO_CODE, declaredRule);
  const without = assignVersions([], { ...first, views: [FIRST] }, declaredRule);
  const { versions, removed } = assignVersions([FIRST], { ...without, views: [] }, released('trimmed', 'keepStates'));
  expect([versions['totals'], removed]).toEqual([
    expect.objectContaining({ version: 3, before: 2, start: 'carried', wasRemoved: true }),
    {},
  ]);
});
