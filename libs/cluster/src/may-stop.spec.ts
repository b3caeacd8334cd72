import { expect, test } from '@jest/globals';
import { asNodeId, asOffset, asTerm } from '#kernel';
import type { Beat, LogCopy, ViewCopy } from '#wire';
import { decideStop } from './may-stop.js';
import { ClusterMetadata } from './metadata.js';
import { applyRecords, beatOf, logCopyOf, viewCopyOf } from './testing/index.js';

interface Situation {
  readonly voters?: number[];
  readonly silent?: number[];
  readonly logs?: Record<number, Partial<LogCopy>>;
  readonly views?: Record<number, Partial<ViewCopy>>;
}

/** Asks whether the node may stop in a cluster of five, of which the first three vote on the metadata and node 1 leads orders/0. */
const verdictOf = (node: number, { voters = [1, 2, 3], silent = [], logs = {}, views = {} }: Situation) => {
  const metadata = new ClusterMetadata();
  const leads = { term: asTerm(1), voters: voters.map(asNodeId), learners: [] };
  const all = [1, 2, 3, 4, 5].map((id): Beat => {
    const hasCopy = voters.includes(id);
    return beatOf(id, {
      logs: [logCopyOf(0, id), ...(hasCopy ? [logCopyOf(1, id, { leads: id === 1 ? leads : null, ...logs[id] })] : [])],
      views: [{ name: 'orders', copies: hasCopy ? [viewCopyOf(1, views[id])] : [] }],
    });
  });
  for (const beat of all)
    applyRecords(metadata, { [`node/${beat.node}`]: { ...beat, id: beat.node, state: 'up', since: 0 } });
  applyRecords(metadata, { 'topic/orders': { name: 'orders', partitions: [1] }, 'place/1': { first: voters, voters } });
  const earlier = new Map(all.map((beat) => [beat.node, beat]));
  const beats = new Map([...earlier].filter(([id]) => !silent.includes(id)));
  const configuration = { voters: [1, 2, 3].map(asNodeId), outgoing: [] };
  return decideStop(asNodeId(node), { metadata, configuration, earlier, beats });
};

const HALTED = { state: 'halted' } as const;
const NO_MAJORITY = 'no majority would be left, since';

test.each<[string, number, Situation, string[]]>([
  ['all is well', 1, {}, []],
  ['a node without replicas is silent', 1, { silent: [4] }, []],
  ['it is the silent one', 2, { silent: [2] }, []],
  ['one of five replicas is silent', 1, { voters: [1, 2, 3, 4, 5], silent: [5] }, []],
  ['another voter is silent', 1, { silent: [2] }, [`the metadata and 1 more: ${NO_MAJORITY} node 2 does not answer`]],
  [
    'a replica lags',
    3,
    { logs: { 2: { endOffset: asOffset(99) } } },
    [`orders/0: ${NO_MAJORITY} node 2 is catching up`],
  ],
  ['a disk is full', 1, { logs: { 3: { state: 'full' } } }, [`orders/0: ${NO_MAJORITY} the replica on node 3 is full`]],
  ['the view has halted everywhere', 1, { views: { 1: HALTED, 2: HALTED, 3: HALTED } }, []],
  [
    'only it has not halted',
    1,
    { views: { 2: HALTED, 3: HALTED } },
    ['orders/0: view orders has halted on the other hosts, so give one of those the new code first'],
  ],
  ['one other host builds the view', 1, { views: { 2: { state: 'building' } } }, []],
  [
    'both other hosts build the view',
    1,
    { views: { 2: { state: 'building' }, 3: { state: 'building' } } },
    ['orders/0: no other host serves the view yet'],
  ],
])('the reasons against a stop when %s', (_what, node, situation, reasons) => {
  expect(verdictOf(node, situation)).toEqual({ reasons, unavailable: [] });
});

test('a sole replica is named, and forbids nothing, since no wait would help', () => {
  expect(verdictOf(1, { voters: [1] })).toEqual({
    reasons: [],
    unavailable: ['orders/0: node 1 has the only replica'],
  });
});
