import { describe, expect, test } from '@jest/globals';
import { LEVEL_OF, THIS_PROGRAM, asGroupId, asNodeId, copyName, nodeOfCopy, type NodeId } from '#kernel';
import { CLUSTER_DEFAULTS, type NodeRecord, type Place } from './records.js';
import {
  CopyLags,
  checkRegions,
  decideFarCopies,
  decideHome,
  farAfterMove,
  regionStatuses,
  regionsOf,
  type FarNodes,
} from './regions.js';
import { beatOf } from './testing/index.js';

/** Nodes by their ids, each with the first two letters of its region. */
const members = (text: string, options: { readonly home?: string; readonly level?: number } = {}) => {
  const nodes = text.split(' ').map((each, i): [NodeId, NodeRecord] => {
    const [region, state = 'up'] = each.split('-') as [string, NodeRecord['state']];
    const { addresses, directory, holds, zone } = beatOf(i + 1);
    const id = asNodeId(i + 1);
    return [
      id,
      { id, directory, addresses, region, zone, holds, state, leaving: null, since: 0, program: THIS_PROGRAM },
    ];
  });
  return {
    nodes: new Map(nodes),
    cluster: { ...CLUSTER_DEFAULTS, home: options.home ?? null },
    level: options.level ?? LEVEL_OF.regions,
  };
};

const place = (voters: readonly number[], options: Partial<Place> = {}): Place => {
  const names = voters.map(asNodeId);
  return { first: names, added: 0, voters: names, far: {}, hosts: [], move: null, ...options };
};

const far = (node: number, added = 1): NodeId => copyName(asNodeId(node), added);

describe('the home region of a cluster', () => {
  test('is recorded when there is a second region, and is that of the founder', () => {
    expect(decideHome(members('eu eu eu'))).toBeNull();
    expect(decideHome(members('eu au eu'))).toBe('eu');
    expect(decideHome(members('eu au eu', { level: LEVEL_OF.regions - 1 }))).toBeNull();
  });

  test('stays while it has a node, whether it answers or not', () => {
    expect(decideHome(members('eu-away au au', { home: 'eu' }))).toBeNull();
    expect(decideHome(members('eu-gone au us', { home: 'eu' }))).toBe('au');
  });
});

test('a topic has copies in all regions or in those it names, and its voters in the first', () => {
  expect(regionsOf({ regions: [], spread: false }, members('eu eu'))).toEqual({ home: null, far: [], voting: null });
  expect(regionsOf({ regions: [], spread: false }, members('eu au us', { home: 'us' }))).toEqual({
    home: 'us',
    far: ['eu', 'au'],
    voting: ['us'],
  });
  expect(regionsOf({ regions: ['au', 'eu'], spread: false }, members('eu au us', { home: 'us' }))).toEqual({
    home: 'au',
    far: ['eu'],
    voting: ['au'],
  });
});

test('a region without nodes is refused, and so is any region while the feature level is too low', () => {
  expect(() => checkRegions(['eu', 'mars'], members('eu au'))).toThrow('no node is in region mars, there are eu, au');
  expect(() => checkRegions(['eu'], members('eu', { level: 2 }))).toThrow('upgrade them first');
  expect(() => checkRegions([], members('eu', { level: 2 }))).not.toThrow();
});

describe('copies in other regions', () => {
  const { nodes } = members('eu eu eu au au us');
  const regions = { home: 'eu', far: ['au', 'us'] };
  const farNodes = (
    options: { readonly leaving?: readonly NodeId[]; readonly ready?: readonly NodeId[] } = {},
  ): FarNodes => ({
    regionOf: (id) => nodes.get(id)!.region,
    next: (region) => {
      const leaving = options.leaving?.map(nodeOfCopy) ?? [];
      return [...nodes.values()].find((node) => node.region === region && !leaving.includes(node.id))?.id ?? null;
    },
    isLeaving: (name) => options.leaving?.includes(name) === true,
    isReady: (name) => options.ready?.includes(name) === true,
  });
  const complete = place([1, 2, 3], { added: 2, far: { au: [far(4)], us: [far(6, 2)] } });

  test('are one per region of the topic, and none in other regions', () => {
    expect(decideFarCopies(place([1, 2, 3]), regions, farNodes())).toEqual(complete);
    expect(decideFarCopies(complete, regions, farNodes())).toBeNull();
    expect(decideFarCopies(complete, { home: 'eu', far: ['us'] }, farNodes())?.far).toEqual({ us: [far(6, 2)] });
  });

  test('are replaced within their region before they are removed', () => {
    const leaving = [far(4)];
    const both = decideFarCopies(complete, regions, farNodes({ leaving }))!;
    expect(both).toMatchObject({ added: 3, far: { au: [far(4), far(5, 3)] } });
    expect(decideFarCopies(both, regions, farNodes({ leaving }))).toBeNull();
    expect(decideFarCopies(both, regions, farNodes({ leaving, ready: [far(5, 3)] }))!.far['au']).toEqual([far(5, 3)]);
    expect(decideFarCopies(complete, regions, farNodes({ leaving: [far(6, 2)] }))!.far).toEqual({ au: [far(4)] });
  });

  test('are not added in a region with a voter, and the learner in a new home region is kept', () => {
    const everywhere = place([1, 4, 6]);
    expect(decideFarCopies(everywhere, regions, farNodes())).toBeNull();
    expect(decideFarCopies(complete, { home: 'au', far: ['eu', 'us'] }, farNodes())).toBeNull();
  });

  test('leave their node also in a new home region, which may have too few nodes to take the voters', () => {
    const [moving, leaving] = [{ home: 'au', far: ['eu', 'us'] }, [far(4)]];
    const both = decideFarCopies(complete, moving, farNodes({ leaving }))!;
    expect(both.far['au']).toEqual([far(4), far(5, 3)]);
    expect(decideFarCopies(both, moving, farNodes({ leaving, ready: [far(5, 3)] }))!.far['au']).toEqual([far(5, 3)]);
    expect(decideFarCopies(place([1, 2, 3], { far: { us: [far(6, 2)] } }), moving, farNodes())).toBeNull();
  });

  test('become voters when their region becomes home, and one old voter stays as a learner', () => {
    const move = { in: [far(4), far(5, 3)], out: [1, 2, 3].map(asNodeId) };
    const after = farAfterMove(complete, move, { regions: { far: ['eu', 'us'] }, nodes: farNodes() });
    expect(after).toEqual({ eu: [1], us: [far(6, 2)] });
    const alone = farAfterMove(complete, move, { regions: { far: [] }, nodes: farNodes() });
    expect(alone).toEqual({});
  });
});

test('the status of a region has the round-trip time and the replication lag of its nodes', () => {
  const lags = new CopyLags();
  const log = (endOffset: number, leads: boolean) => {
    const leading = leads ? { term: 1, voters: [], learners: [] } : null;
    return { group: asGroupId(1), endOffset, leads: leading } as unknown as ReturnType<typeof beatOf>['logs'][number];
  };
  for (const atMs of [0, 1000, 2000, 3000]) {
    lags.note(beatOf(1, { logs: [log(atMs, true)] }), atMs);
    lags.note(beatOf(2, { logs: [log(Math.min(atMs, 1000), false)] }), atMs + 500);
  }
  const observed = { lags, isUp: (id: NodeId) => id !== 3, rttMs: () => 150.4 };
  expect(regionStatuses(members('eu au us us', { home: 'eu' }) as never, observed)).toEqual([
    { region: 'eu', nodes: 1, rttMs: null, behindMs: null },
    { region: 'au', nodes: 1, rttMs: 151, behindMs: 1500 },
    { region: 'us', nodes: 2, rttMs: 151, behindMs: 76 },
  ]);
  expect(regionStatuses(members('eu eu') as never, observed)).toEqual([]);
});
