import { describe, expect, test } from '@jest/globals';
import { THIS_PROGRAM, asNodeId, copyName, nodeOfCopy, type NodeId } from '#kernel';
import { choosePlaces, viewHostsOf } from './places.js';
import type { NodeRecord, Place } from './records.js';

const node = (id: number, overrides: Partial<NodeRecord> = {}): NodeRecord => ({
  id: asNodeId(id),
  directory: `directory-${id}`,
  addresses: {},
  region: '',
  zone: `zone-${id}`,
  holds: ['log', 'views'],
  state: 'up',
  leaving: null,
  program: THIS_PROGRAM,
  since: 0,
  ...overrides,
});
const nodes = (count: number): NodeRecord[] => Array.from({ length: count }, (_, i) => node(i + 1));
const voters = (places: readonly Place[]): (readonly NodeId[])[] => places.map((place) => place.voters);

describe('places of a new topic', () => {
  test('are spread evenly, also over several topics', () => {
    const first = choosePlaces({ partitions: 3, copies: 3 }, nodes(5), []);
    const second = choosePlaces({ partitions: 7, copies: 3 }, nodes(5), first);
    const counts = nodes(5).map(({ id }) => voters([...first, ...second]).filter((ids) => ids.includes(id)).length);
    expect(counts).toEqual([6, 6, 6, 6, 6]);
    expect(first[0]).toEqual({ first: [1, 2, 3], added: 0, voters: [1, 2, 3], far: {}, hosts: [], move: null });
  });

  test('have one voter on one or two nodes, and never four voters', () => {
    const voterCount = (count: number, copies: number): number =>
      choosePlaces({ partitions: 1, copies }, nodes(count), [])[0].voters.length;
    expect([1, 2, 3, 4].map((count) => voterCount(count, 3))).toEqual([1, 1, 3, 3]);
    expect([3, 4, 5, 6].map((count) => voterCount(count, 5))).toEqual([3, 3, 5, 5]);
  });

  test('are in different zones as long as an unused zone is left', () => {
    const zones = ['a', 'a', 'a', 'b', 'c'].map((zone, i) => node(i + 1, { zone }));
    expect(voters(choosePlaces({ partitions: 3, copies: 3 }, zones, []))).toEqual([
      [1, 4, 5],
      [2, 4, 5],
      [3, 4, 5],
    ]);
    expect(voters(choosePlaces({ partitions: 1, copies: 3 }, zones.slice(0, 4), []))).toEqual([[1, 2, 4]]);
  });

  test('are on nodes that are away only when too few are up, and then on fewer than half', () => {
    const withAway = (...away: number[]): NodeRecord[] =>
      nodes(5).map((each) => (away.includes(each.id) ? { ...each, state: 'away' as const } : each));
    expect(voters(choosePlaces({ partitions: 1, copies: 3 }, withAway(1, 2), []))).toEqual([[3, 4, 5]]);
    expect(voters(choosePlaces({ partitions: 1, copies: 3 }, withAway(1, 2, 3), []))).toEqual([[1, 4, 5]]);
    expect(voters(choosePlaces({ partitions: 1, copies: 3 }, withAway(1, 2, 3, 4), []))).toEqual([[5]]);
  });

  test('are never on a removed node, whether as voter, learner or view host', () => {
    const all = [
      node(1, { region: 'eu' }),
      node(2, { region: 'eu' }),
      node(3, { region: 'eu', state: 'gone' }),
      node(4, { region: 'eu', state: 'gone', holds: ['views'] }),
      node(5, { region: 'us', state: 'gone' }),
    ];
    const [{ voters, far, hosts }] = choosePlaces({ partitions: 1, copies: 3, home: 'eu', far: ['us'] }, all, []);
    expect({ voters, far, hosts }).toEqual({ voters: [1], far: {}, hosts: [] });
  });

  test('name the nodes without logs that host the views', () => {
    const split = [...nodes(3), ...[4, 5, 6, 7].map((id) => node(id, { holds: ['views'] }))];
    const places = choosePlaces({ partitions: 4, copies: 1 }, split, []);
    expect(places.map(({ hosts }) => hosts)).toEqual([[4], [5], [6], [7]]);
    expect(voters(places)).toEqual([[1], [2], [3], [1]]);
  });

  test('have their voters in the home region, and one learner in each other region', () => {
    const inRegions = ['eu', 'eu', 'eu', 'au', 'au', 'us'].map((region, i) => node(i + 1, { region }));
    const places = choosePlaces({ partitions: 2, copies: 3, home: 'eu', far: ['au', 'us'] }, inRegions, []);
    expect(voters(places)).toEqual([
      [1, 2, 3],
      [1, 2, 3],
    ]);
    expect(places.map(({ far, added }) => [added, far])).toEqual([
      [2, { au: [copyName(asNodeId(4), 1)], us: [copyName(asNodeId(6), 2)] }],
      [2, { au: [copyName(asNodeId(5), 1)], us: [copyName(asNodeId(6), 2)] }],
    ]);
  });

  test('have voters in three regions if the topic is spread', () => {
    const inRegions = ['eu', 'eu', 'eu', 'au', 'us', 'sa'].map((region, i) => node(i + 1, { region }));
    const [place] = choosePlaces(
      { partitions: 1, copies: 3, home: 'eu', far: ['au', 'us', 'sa'], spread: true },
      inRegions,
      [],
    );
    expect(place.voters).toEqual([1, 4, 5]);
    expect(place.far).toEqual({ sa: [copyName(asNodeId(6), 1)] });
  });

  test('count copies that are moving in, but not copies that are moving out', () => {
    const move = { in: [copyName(asNodeId(3), 1)], out: [asNodeId(1)] };
    const moving = { ...choosePlaces({ partitions: 1, copies: 1 }, nodes(1), [])[0], move };
    expect(voters(choosePlaces({ partitions: 2, copies: 1 }, nodes(3), [moving]))).toEqual([[1], [2]]);
    expect(nodeOfCopy(move.in[0])).toBe(3);
  });
});

describe('hosts of the views of a partition', () => {
  const [one, two, three, four, five] = [1, 2, 3, 4, 5].map(asNodeId);

  const node = (id: NodeId, ...holds: NodeRecord['holds']): [NodeId, NodeRecord] => [
    id,
    {
      id,
      directory: `directory-${id}`,
      addresses: {},
      region: '',
      zone: '',
      holds,
      state: 'up',
      leaving: null,
      program: THIS_PROGRAM,
      since: 0,
    },
  ];

  const place = (overrides: Partial<Place> = {}): Place => {
    const voters = [one, two];
    return { first: voters, added: 0, voters, far: {}, hosts: [], move: null, ...overrides };
  };

  test('are the nodes with its log, plus the view-only nodes that the place names (by default all)', () => {
    const nodes = new Map([node(one, 'log', 'views'), node(two, 'log'), node(four, 'views'), node(five, 'views')]);
    expect(viewHostsOf(place(), nodes)).toEqual({ hosts: [one, four, five], nextHosts: [] });
    expect(viewHostsOf(place({ hosts: [five] }), nodes)).toEqual({ hosts: [one, five], nextHosts: [] });
    // These nodes have not sent a beat yet.
    expect(viewHostsOf(place(), new Map())).toEqual({ hosts: [one, two], nextHosts: [] });
  });

  test('stay the same until a move is complete', () => {
    const nodes = new Map([one, two, three].map((id) => node(id, 'log', 'views')));
    const moving = place({ move: { in: [copyName(three, 1)], out: [two] } });
    expect(viewHostsOf(moving, nodes)).toEqual({ hosts: [one, two], nextHosts: [three] });
    // A node that gets another copy in place of a lost one goes on answering.
    const replaced = place({ move: { in: [copyName(two, 1)], out: [two] } });
    expect(viewHostsOf(replaced, nodes)).toEqual({ hosts: [one, two], nextHosts: [] });
  });
});
