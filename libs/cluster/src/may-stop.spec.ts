import { expect, test } from '@jest/globals';
import { asGroupId, asNodeId, asOffset, asTerm } from '#kernel';
import type { Beat, DerivedReport, LogCopy, ViewCopy } from '#wire';
import { decideStop } from './may-stop.js';
import { ClusterMetadata } from './metadata.js';
import { applyRecords, beatOf, logCopyOf, viewCopyOf } from './testing/index.js';

interface Situation {
  readonly voters?: number[];
  readonly silent?: number[];
  readonly logs?: Record<number, Partial<LogCopy>>;
  readonly views?: Record<number, Partial<ViewCopy>>;
  readonly beats?: Record<number, Partial<Beat>>;
}

/** Asks whether the node may stop in a cluster of five, of which the first three vote on the metadata and node 1 leads orders/0. */
const verdictOf = (
  node: number,
  { voters = [1, 2, 3], silent = [], logs = {}, views = {}, beats: more = {} }: Situation,
) => {
  const metadata = new ClusterMetadata();
  const leads = { term: asTerm(1), voters: voters.map(asNodeId), learners: [] };
  const all = [1, 2, 3, 4, 5].map((id): Beat => {
    const hasCopy = voters.includes(id);
    return beatOf(id, {
      logs: [logCopyOf(0, id), ...(hasCopy ? [logCopyOf(1, id, { leads: id === 1 ? leads : null, ...logs[id] })] : [])],
      views: [{ name: 'orders', copies: hasCopy ? [viewCopyOf(1, views[id])] : [] }],
      ...more[id],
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

const derived = (state: DerivedReport['copies'][0]['state'], obstacle = '', group = 1): Partial<Beat> => ({
  viewNames: ['sums'],
  derivedViews: [{ name: 'sums', copies: [{ group: asGroupId(group), state }], obstacle, topics: ['orders'] }],
});
const [READY, BUILDING, STOPPED] = [derived('ready'), derived('building'), derived('halted', 'it is too large')];
const WITHOUT = { viewNames: [], derivedViews: [] };
const OF_050 = { viewNames: ['sums'] };
const HALTED_ON_050 = { ...OF_050, problems: [{ code: 'view-halted', view: 'sums', detail: '' }] };
const NOT_YET = 'orders/0: no other host serves view sums yet';

test.each<[string, Partial<Beat>[], string[], string[]?]>([
  ['one other host has it', [READY, BUILDING, READY], []],
  ['the others build it', [READY, BUILDING, BUILDING], [NOT_YET]],
  ['all build it', [BUILDING, BUILDING, BUILDING], []],
  ['it has halted on all', [STOPPED, STOPPED, STOPPED], []],
  [
    'it has halted on the others',
    [READY, STOPPED, STOPPED],
    [
      'orders/0: view sums has halted on the other hosts (on node 2, it is too large), so give one of those the new code first',
    ],
  ],
  [
    'a build waits',
    [READY, STOPPED, derived('building', 'it waits for rates/0')],
    [`${NOT_YET} (on node 3, it waits for rates/0)`],
  ],
  ['one host builds it, and one does not run it', [READY, WITHOUT, BUILDING], [NOT_YET]],
  ['no other host runs it', [READY, WITHOUT, WITHOUT], [], ['orders/0: only node 1 has view sums']],
  ['the others have it in another partition', [READY, derived('ready', '', 2), derived('ready', '', 2)], []],
  ['the last node of 0.5.0 runs it, and the others build it', [OF_050, BUILDING, BUILDING], [NOT_YET]],
  ['it has halted on that node too', [HALTED_ON_050, STOPPED, STOPPED], []],
  ['another host of 0.5.0 runs it', [READY, BUILDING, OF_050], []],
])('the verdict on a host of a derived view when %s', (_what, [one, two, three], reasons, unavailable = []) => {
  expect(verdictOf(1, { beats: { 1: one, 2: two, 3: three } })).toEqual({ reasons, unavailable });
});

test('a view that only this node runs does not hide one that the others are building', () => {
  const building = { state: 'building' } as const;
  const views = ['orders', 'totals@1'].map((name) => ({ name, copies: [viewCopyOf(1)] }));
  expect(verdictOf(1, { views: { 2: building, 3: building }, beats: { 1: { views } } })).toEqual({
    reasons: ['orders/0: no other host serves the view yet'],
    unavailable: ['orders/0: only node 1 has view totals'],
  });
});
