import { expect, test } from '@jest/globals';
import { asNodeId } from '#kernel';
import type { ServedCode } from '#wire';
import { CODE_SETTLES_MS, CodeAges, differingCodeProblems } from './code-differences.js';

const release = (hash: string): ServedCode[] => [
  { kind: 'view', name: 'totals', hash },
  { kind: 'view', name: 'counts', hash: 'same' },
  { kind: 'topic', name: 'orders', hash },
];

const problemsOf = (...nodes: ServedCode[][]): string[] =>
  differingCodeProblems(new Map(nodes.map((served, i) => [asNodeId(i + 1), served]))).map(({ detail }) => detail);

test('the status names the nodes whose code differs, with the views and topics', () => {
  expect(problemsOf(release('new'), release('new'), release('old'))).toEqual([
    expect.stringContaining('different code runs on node 3 and on nodes 1, 2, for view totals, topic orders.'),
  ]);
});

test('a node that sends no code, as one of 0.6.0, is not compared', () => {
  expect(problemsOf(release('new'), [], release('new'))).toEqual([]);
});

test('changed code counts only once it has served for some seconds', () => {
  const ages = new CodeAges();
  ages.note(release('old'), 0);
  ages.note(release('new'), 10_000);
  ages.note(release('new'), 10_000 + CODE_SETTLES_MS - 1);
  expect(ages.settled.map(({ name }) => name)).toEqual(['counts']);
  ages.note(release('new'), 10_000 + CODE_SETTLES_MS);
  expect(ages.settled).toEqual(release('new'));
});
