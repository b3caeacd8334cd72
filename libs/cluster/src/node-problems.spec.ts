import { expect, test } from '@jest/globals';
import type { ProblemCode } from '#kernel';
import type { Beat } from '#wire';
import { ownProblemsOf, reportedProblems } from './node-problems.js';
import { beatOf, logCopyOf } from './testing/index.js';

const beatsOf = (...nodes: Partial<Beat>[]) =>
  new Map(nodes.map((each, i) => beatOf(i + 1, each)).map((beat) => [beat.node, beat]));
const FULL = { logs: [logCopyOf(1, 1, { state: 'full' })] };

test.each<[string, Partial<Beat>[], string[]]>([
  ['one of three', [FULL, {}, {}], ['disk-full']],
  ['two of three', [FULL, FULL, {}], []],
  ['the only node', [FULL], []],
  ['the only node with logs', [FULL, { holds: ['views'] }, { holds: ['views'] }], []],
])('the own problems of a full node that is %s', (_what, nodes, own) => {
  const beats = beatsOf(...nodes);
  expect(ownProblemsOf([...beats.values()][0], beats)).toEqual(own);
});

test('a problem of one view is named once for all nodes', () => {
  const halted = (view: string, offset: number) => ({
    code: 'view-halted' as const,
    view,
    detail: `${view} at ${offset}`,
  });
  expect(
    reportedProblems(beatsOf({ problems: [halted('a', 1)] }, { problems: [halted('a', 2), halted('b', 3)] })),
  ).toEqual([
    { code: 'view-halted', detail: 'nodes 1, 2: a at 1' },
    { code: 'view-halted', detail: 'node 2: b at 3' },
  ]);
});

test("a stream's wait is left out if a stream before it has stopped on any node", () => {
  const waiting = { code: 'view-waiting' as const, view: 'c', detail: 'c waits', causes: ['b', 'a'] };
  const codesBeside = (code: ProblemCode, view: string): string[] =>
    reportedProblems(beatsOf({ problems: [waiting] }, { problems: [{ code, view, detail: '' }] })).map(
      (each) => each.code,
    );
  expect(codesBeside('view-stalled', 'a')).toEqual(['view-stalled']);
  expect(codesBeside('view-stalled', 'other')).toEqual(['view-waiting', 'view-stalled']);
  expect(codesBeside('view-late-events', 'b')).toEqual(['view-waiting', 'view-late-events']);
});
