import { expect, test } from '@jest/globals';
import { asNodeId } from '#kernel';
import type { ServedCode } from '#wire';
import { CODE_SETTLES_MS, CodeAges, GatewayCodes, differingCodeProblems } from './code-differences.js';

const release = (hash: string): ServedCode[] => [
  { kind: 'view', name: 'totals', hash },
  { kind: 'view', name: 'counts', hash: 'same' },
  { kind: 'topic', name: 'orders', hash },
];

const problemsOf = (...nodes: ServedCode[][]): string[] =>
  differingCodeProblems(nodes.map((code, i) => ({ name: asNodeId(i + 1), code }))).map(({ detail }) => detail);

test('the status names the nodes whose code differs, with the views and topics', () => {
  expect(problemsOf(release('new'), release('new'), release('old'))).toEqual([
    expect.stringContaining('different code runs on node 3 and on nodes 1, 2, for view totals, topic orders.'),
  ]);
});

test('a node that sends no code, as one of 0.6.0, is not compared', () => {
  expect(problemsOf(release('new'), [], release('new'))).toEqual([]);
});

test('a separate gateway is compared until it has other code, or has been silent for a while', () => {
  const gateways = new GatewayCodes();
  const problemsAt = (nowMs: number) =>
    differingCodeProblems([{ name: asNodeId(1), code: release('new') }, ...gateways.at(nowMs)]);
  for (const address of ['a:1', 'b:1']) gateways.note({ address, code: release('old') }, 0);
  expect(problemsAt(20_000)[0].detail).toContain('on node 1 and on gateways a:1, b:1, for');
  gateways.note({ address: 'a:1', code: release('new') }, 20_000);
  expect(problemsAt(20_000)[0].detail).toContain('on gateway b:1 and on node 1, gateway a:1, for');
  expect(problemsAt(30_000)).toEqual([]);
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
