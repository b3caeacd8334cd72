import { expect, test } from '@jest/globals';
import type { ClusterDescription } from '#command-log';
import { RELEASES_KEPT, ReleaseHistory, type ReleaseRecord, type Step } from './release-history.js';
import { SILENT_MS, faultOfOthers, hostsOf, mayBuild, maySwitch } from './release-turns.js';

const archive = { hash: '', offsets: [1] };
const proposed = (number: number, id = `${number}`): ReleaseRecord => ({
  type: 'proposed',
  number,
  id,
  user: 'ci',
  message: '',
  time: 0,
  packages: archive,
  own: archive,
  keepStates: [],
  forget: [],
  allowsSkips: false,
  allowsRemovals: false,
});
const assigned = (number: number, totals = number): ReleaseRecord => ({
  type: 'assigned',
  number,
  versions: {},
  removed: {},
  highest: { totals },
  changes: [],
});
const switched = (number: number): ReleaseRecord => ({ type: 'switched', number });
const abandoned = (number: number): ReleaseRecord => ({ type: 'abandoned', number, why: 'a fault' });
const served = (number: number): ReleaseRecord[] => [proposed(number), assigned(number), switched(number)];

const historyOf = (...records: ReleaseRecord[]): ReleaseHistory => {
  const history = new ReleaseHistory();
  for (const [i, record] of records.entries()) history.apply(record, i + 1);
  return history;
};
const statesOf = (...records: ReleaseRecord[]): string[] =>
  historyOf(...records).all.map(({ proposal, state }) => `${proposal.id} ${state}`);

test('the first proposal, the first assignment and the first decision of a release count', () => {
  const records = [
    proposed(1, 'a'),
    proposed(1, 'b'),
    assigned(1, 5),
    assigned(1, 6),
    switched(1),
    abandoned(1),
    proposed(1, 'c'),
  ];
  expect([statesOf(...records), historyOf(...records).lastAssignment?.highest]).toEqual([['a serving'], { totals: 5 }]);
  expect(statesOf(...served(1), proposed(2), assigned(2), abandoned(2), switched(2))).toEqual([
    '1 serving',
    '2 abandoned',
  ]);
  expect(statesOf(...served(1), ...served(2))).toEqual(['1 replaced', '2 serving']);
});

test('a release that no host has loaded cannot serve, and the versions of an abandoned one stay used', () => {
  expect(statesOf(proposed(1), switched(1))).toEqual(['1 staged']);
  expect(historyOf(...served(1), proposed(2), assigned(2), abandoned(2)).lastAssignment?.highest).toEqual({
    totals: 2,
  });
});

test('the serving release is kept, however many are abandoned after it', () => {
  const later = Array.from({ length: 2 * RELEASES_KEPT }, (_, i) => [proposed(i + 3), abandoned(i + 3)]);
  const states = statesOf(...served(1), ...served(2), ...later.flat());
  expect([states.length, states[0]]).toEqual([RELEASES_KEPT + 1, '2 serving']);
});

test('a reader that begins at any record before the serving release agrees on it', () => {
  const records = [
    ...served(1),
    proposed(2),
    assigned(2),
    abandoned(2),
    proposed(2, 'late'),
    ...served(3),
    proposed(4),
  ];
  for (let from = 0; from <= records.findIndex(({ number }) => number === 3); from++)
    expect(statesOf(...records.slice(from)).slice(-2)).toEqual(['3 serving', '4 staged']);
});

const stagedWith = (steps: Record<string, Step>) =>
  historyOf(
    proposed(1),
    ...Object.entries(steps).map(([by, step]): ReleaseRecord => ({ type: 'report', number: 1, by, step, text: '' })),
  ).staged!;
const clusterOf = (...partitions: number[][]): ClusterDescription =>
  ({
    nodes: [3, 1, 2].map((id) => ({ id, alive: true, addresses: { view: '' } })),
    topics: [{ partitions: partitions.map((hosts) => ({ hosts })) }],
  }) as unknown as ClusterDescription;

test.each<[Step[], number[][], number[]]>([
  [['loaded', 'loading', 'loaded'], [[1, 2, 3]], []],
  [['building', 'loaded', 'loaded'], [[1, 2, 3]], [1]],
  [['steady', 'loaded', 'loaded'], [[1, 2, 3]], [1, 2, 3]],
  [
    ['ready', 'loaded', 'loaded'],
    [[1], [2, 3]],
    [1, 2],
  ],
  [
    ['ready', 'ready', 'loaded'],
    [[1], [2, 3]],
    [1, 2, 3],
  ],
])(
  'at the steps %j, with partitions on the hosts %j, the hosts %j may run the functions',
  (steps, partitions, builders) => {
    const release = stagedWith(Object.fromEntries(steps.map((step, i) => [`node ${i + 1}`, step])));
    expect([1, 2, 3].filter((node) => mayBuild(release, node, clusterOf(...partitions)))).toEqual(builders);
  },
);

test('a host that stops abandons the release only if it was running its code, and a silent one only after a while', () => {
  expect(faultOfOthers(stagedWith({ 'node 1': 'building', 'node 2': 'loaded' }), ['node 2'], 0)).toMatch(
    /^node 1 has stopped/,
  );
  expect(faultOfOthers(stagedWith({ 'node 1': 'ready', 'node 2': 'loaded' }), ['node 2'], 0)).toBeNull();
  const faults = [0, SILENT_MS + 1].map((ageMs) =>
    faultOfOthers(stagedWith({ 'node 1': 'loaded' }), ['node 1', 'node 2'], ageMs),
  );
  expect(faults).toEqual([null, expect.stringMatching(/^node 2 .* --deploys/)]);
});

test('a host that the cluster has as away is not waited for, although its connections are open, and runs nothing', () => {
  const cluster = { ...clusterOf([1, 2, 3]), awayNodes: [3] } as unknown as ClusterDescription;
  const release = stagedWith({ 'node 1': 'loaded', 'node 2': 'loaded' });
  expect([1, 2, 3].map((node) => mayBuild(release, node, cluster))).toEqual([true, false, false]);
});

test('the switch waits for every host that is up, and for a gateway only for a while', () => {
  const hosts = hostsOf(clusterOf());
  const ready = Object.fromEntries(hosts.map((name) => [name, 'ready' as const]));
  expect(maySwitch(stagedWith({ ...ready, 'node 3': 'steady' }), hosts, Infinity)).toBe(false);
  expect(
    [0, SILENT_MS + 1].map((ageMs) => maySwitch(stagedWith({ ...ready, 'gateway a': 'loading' }), hosts, ageMs)),
  ).toEqual([false, true]);
});
