import { beforeEach, describe, expect, test } from '@jest/globals';
import { THIS_PROGRAM, asGroupId, asLogTime, asNodeId, asOffset, asTerm, type NodeId } from '#kernel';
import { encodeBatch, stampBatch, type Beat, type Newcomer } from '#wire';
import {
  decideEntry,
  decideMembers,
  decideMetadataMembers,
  decideNodeChange,
  emptiedNodes,
  foundersOf,
  votersAmong,
  type Neighbour,
  type NodeWish,
} from './membership.js';
import { ClusterMetadata, Members } from './metadata.js';
import { nodeKey, type NodeRecord } from './records.js';
import { LEASE_MS, Reports } from './reports.js';
import { beatOf } from './testing/index.js';

/** Nodes `a`, `b`, … answer as new ones; `a*` has a cluster, `a?` does not answer, `a+` is a name of several machines. */
const neighbours = (...names: string[]): Neighbour[] =>
  names.map((name) => ({
    address: `host-${name[0]}:7410`,
    hello: name.endsWith('?') ? null : { directory: name[0], clusterId: name.endsWith('*') ? 'c1' : '' },
    isShared: name.endsWith('+'),
  }));

describe('a new node', () => {
  test('founds with all others when it is the first of the list and they have answered that they are new', () => {
    expect(decideEntry('a', neighbours('a', 'b', 'c'))).toEqual({ kind: 'found', founders: ['a', 'b', 'c'] });
    expect(decideEntry('a', neighbours('a'))).toEqual({ kind: 'found', founders: ['a'] });
    // The same node under two addresses.
    expect(decideEntry('a', neighbours('a', 'b', 'a'))).toEqual({ kind: 'found', founders: ['a', 'b'] });
  });

  test.each([
    ['somebody is silent', 'a', ['a', 'b', 'c?'], 'host-c:7410 does not answer yet'],
    ['another one is the first', 'b', ['a', 'b', 'c'], 'host-a:7410 is about to found the cluster'],
    ['it is not in the list', 'd', ['a', 'b'], 'start one of them without --join'],
    ['a name stands for several nodes', 'a', ['a+'], 'start one of them without --join'],
  ])('waits when %s', (_, directory, names, reason) => {
    expect(decideEntry(directory, neighbours(...names))).toEqual({
      kind: 'wait',
      reason: expect.stringContaining(reason),
    });
  });

  test('joins whoever has a cluster, also if it is the first of the list, or others are silent', () => {
    for (const names of [
      ['a', 'b', 'c*'],
      ['a', 'b?', 'c*'],
      ['a+', 'c*'],
    ])
      expect(decideEntry('a', neighbours(...names))).toEqual({ kind: 'join', address: 'host-c:7410' });
  });
});

test('founders get ids in the order of the list, and one or three of them vote', () => {
  const ids = (...directories: string[]) => [...foundersOf(directories).values()];
  expect(ids('x', 'y')).toEqual([1, 2]);
  expect(votersAmong(ids('x'))).toEqual([1]);
  expect(votersAmong(ids('x', 'y'))).toEqual([1]);
  expect(votersAmong(ids('x', 'y', 'z'))).toEqual([1, 2, 3]);
  expect(votersAmong(ids('x', 'y', 'z', 'w'))).toEqual([1, 2, 3]);
});

describe('records of nodes', () => {
  const VOTERS = [1, 2, 3].map(asNodeId);
  const WALL_MS = 1_700_000_000_000;

  /** A leader of group 0 whose decisions are committed at once. */
  class Leader {
    nowMs = 0;
    readonly reports = new Reports({ monotonicMs: () => this.nowMs });

    constructor(readonly members = new Members()) {}

    hear(...beats: Beat[]): void {
      for (const beat of beats) this.reports.renew(beat);
    }

    decide(newcomers: readonly Newcomer[] = []): NodeRecord[] {
      const { members, reports, nowMs } = this;
      const wallMs = WALL_MS + nowMs;
      const records = decideMembers({ members, configured: VOTERS, reports }, { newcomers, wallMs });
      for (const record of records) members.applyRecord(nodeKey(record.id), Buffer.from(JSON.stringify(record)));
      return records;
    }

    /** Id and state of each record that is logged. */
    states(): string[] {
      return this.decide().map(({ id, state }) => `${id} ${state}`);
    }
  }

  test('nodes are recorded when they are heard, and again only when something about them has changed', () => {
    const leader = new Leader();
    leader.hear(beatOf(1), beatOf(2), beatOf(3));
    expect(leader.states()).toEqual(['1 up', '2 up', '3 up']);
    leader.nowMs = 1000;
    leader.hear(
      beatOf(1),
      beatOf(2, { addresses: { log: 'elsewhere:7410' } }),
      beatOf(3, { disk: { free: 0, size: 1 } }),
    );
    expect(leader.decide()).toEqual([
      {
        id: 2,
        program: THIS_PROGRAM,
        directory: 'directory-2',
        addresses: { log: 'elsewhere:7410' },
        region: 'eu',
        zone: 'rack-2',
        holds: ['log', 'views'],
        state: 'up',
        leaving: null,
        since: WALL_MS,
      },
    ]);
  });

  test('a node is away after ten seconds of silence, and up with its next beat', () => {
    const leader = new Leader();
    leader.hear(beatOf(1), beatOf(2), beatOf(3));
    leader.decide();
    leader.nowMs = LEASE_MS - 1;
    leader.hear(beatOf(1), beatOf(2));
    expect(leader.states()).toEqual([]);
    leader.nowMs = LEASE_MS;
    expect(leader.states()).toEqual(['3 away']);
    expect(leader.members.nodes.get(asNodeId(3))).toMatchObject({
      directory: 'directory-3',
      since: WALL_MS + LEASE_MS,
    });
    leader.nowMs = LEASE_MS + 500;
    expect(leader.states()).toEqual([]);
    leader.hear(beatOf(3));
    expect(leader.states()).toEqual(['3 up']);
  });

  test('a new leader takes nobody for away, nor for back, before it could have heard', () => {
    const { members } = (() => {
      const before = new Leader();
      before.hear(beatOf(1), beatOf(2));
      before.decide();
      before.nowMs = LEASE_MS;
      before.hear(beatOf(1), beatOf(2));
      expect(before.states()).toEqual(['3 away']);
      return before;
    })();
    const leader = new Leader(members);
    expect(leader.states()).toEqual([]);
    leader.nowMs = LEASE_MS - 1;
    leader.hear(beatOf(1));
    expect(leader.states()).toEqual([]);
    leader.nowMs = LEASE_MS;
    expect(leader.states()).toEqual(['2 away']);
  });

  test('a node without an id gets one that nobody ever had, and keeps it', () => {
    const leader = new Leader();
    const host = beatOf(0, { directory: 'host-a', holds: ['views'] });
    const other = beatOf(0, { directory: 'host-b', holds: ['views'] });
    leader.hear(beatOf(1), beatOf(2), beatOf(3), host);
    expect(leader.decide().at(-1)).toMatchObject({ id: 4, directory: 'host-a', holds: ['views'] });
    leader.nowMs = LEASE_MS;
    leader.hear(beatOf(1), beatOf(2), beatOf(3), other);
    expect(leader.states()).toEqual(['5 up', '4 away']);
    leader.hear(host);
    expect(leader.states()).toEqual(['4 up']);
  });

  test('newcomers get the next ids, two that come at once different ones, and are not away before their first beat', () => {
    const leader = new Leader();
    leader.hear(beatOf(1), beatOf(2), beatOf(3));
    leader.decide();
    leader.nowMs = LEASE_MS * 3;
    leader.hear(beatOf(1), beatOf(2), beatOf(3));
    const newcomers = ['d4', 'd5'].map((directory) => ({ ...beatOf(0), directory }));
    for (const { directory } of newcomers) leader.reports.admit(directory);
    expect(leader.decide(newcomers)).toMatchObject([
      { id: 4, directory: 'd4', state: 'up' },
      { id: 5, directory: 'd5', state: 'up' },
    ]);
    leader.nowMs += 1000;
    expect(leader.states()).toEqual([]);
  });

  test('a node that is drained stays so, and one that was removed is never up again, though both are heard', () => {
    const leader = new Leader();
    leader.hear(beatOf(1), beatOf(2), beatOf(3));
    for (const record of leader.decide()) {
      const state = record.id === 2 ? 'draining' : record.id === 3 ? 'gone' : 'up';
      const leaving = record.id === 2 ? 'drained' : null;
      leader.members.applyRecord(nodeKey(record.id), Buffer.from(JSON.stringify({ ...record, state, leaving })));
    }
    leader.hear(beatOf(1), beatOf(2), beatOf(3));
    expect(leader.states()).toEqual([]);
    leader.nowMs = LEASE_MS;
    leader.hear(beatOf(1), beatOf(2));
    expect(leader.states()).toEqual([]);
  });
});

describe('members of group 0', () => {
  const ids = (text: string): NodeId[] => [...text].map(Number).map(asNodeId);

  /** Nodes by their ids: up, unless `states` says so. */
  const decide = (
    members: string,
    nodes: string,
    more: {
      readonly states?: Record<number, NodeRecord['state']>;
      readonly lost?: string;
      readonly home?: string;
      readonly regions?: Record<number, string>;
    } = {},
  ): string | null => {
    const [voters, learners = ''] = members.split('+');
    const records = ids(nodes).map((id): [NodeId, NodeRecord] => [
      id,
      {
        id,
        directory: `d${id}`,
        addresses: {},
        region: more.regions?.[id] ?? '',
        zone: '',
        holds: id === 9 ? ['views'] : ['log', 'views'],
        state: more.states?.[id] ?? 'up',
        leaving: more.states?.[id] === 'draining' ? 'drained' : null,
        since: 0,
        program: THIS_PROGRAM,
      },
    ]);
    const target = decideMetadataMembers({
      configuration: { voters: ids(voters), outgoing: [], learners: ids(learners) },
      nodes: new Map(records),
      home: more.home ?? null,
      lost: new Set(ids(more.lost ?? '')),
    });
    return target === null ? null : `${target.voters.join('')}+${target.learners.join('')}`;
  };

  test('a node that joins learns first; one votes of two, and three of three or more', () => {
    expect(decide('1', '1')).toBeNull();
    expect(decide('1', '12')).toBe('1+2');
    expect(decide('1+2', '12')).toBeNull();
    expect(decide('1+2', '123')).toBe('1+23');
    expect(decide('1+23', '123')).toBe('123+');
    expect(decide('123+4', '1234')).toBeNull();
    expect(decide('123', '1239')).toBeNull();
  });

  test('founders that were never heard from keep their votes', () => {
    expect(decide('123', '')).toBeNull();
    expect(decide('123', '12')).toBeNull();
  });

  test('a node that is lost, drained or gone loses its vote to one that is up, as soon as there is one', () => {
    expect(decide('123', '123', { states: { 3: 'away' }, lost: '3' })).toBeNull();
    expect(decide('123+4', '1234', { states: { 3: 'away' } })).toBeNull();
    expect(decide('123+4', '1234', { states: { 3: 'away' }, lost: '3' })).toBe('124+3');
    expect(decide('123+4', '1234', { states: { 2: 'draining' } })).toBe('134+2');
    expect(decide('123+4', '1234', { states: { 1: 'gone' } })).toBe('234+');
    expect(decide('123', '123', { states: { 3: 'gone' } })).toBe('1+2');
  });

  test('nodes of other regions vote only where home has fewer than three', () => {
    const regions = { 1: 'eu', 2: 'au', 3: 'eu', 4: 'eu' };
    expect(decide('123+4', '1234', { home: 'eu', regions })).toBe('134+2');
    expect(decide('134+2', '1234', { home: 'eu', regions })).toBeNull();
    expect(decide('123', '123', { home: 'eu', regions })).toBeNull();
  });

  test('with three regions one node of each votes', () => {
    const regions = { 1: 'eu', 2: 'eu', 3: 'eu', 4: 'au', 5: 'us' };
    expect(decide('123+45', '12345', { home: 'eu', regions })).toBe('145+23');
    expect(decide('145+23', '12345', { home: 'eu', regions })).toBeNull();
  });
});

/** Four nodes, and partitions of `orders` on the first three. */
describe('a node that is to leave', () => {
  let metadata: ClusterMetadata;
  let beats: Map<NodeId, Beat>;

  const record = (values: Readonly<Record<string, object>>): void => {
    const records = Object.entries(values).map(([key, value]) => ({
      key: Buffer.from(key),
      value: Buffer.from(JSON.stringify(value)),
    }));
    const batch = encodeBatch(records, { createTime: 0 });
    const firstOffset = asOffset(metadata.offset + 1);
    stampBatch(batch, { firstOffset, term: asTerm(1), logTime: asLogTime(1), group: asGroupId(0) });
    metadata.apply(batch);
  };
  const wish = (node: number, what: NodeWish) => decideNodeChange(asNodeId(node), what, { metadata, beats });
  const grant = (node: number, what: NodeWish): void => record({ [nodeKey(asNodeId(node))]: wish(node, what)! });
  const rejection = (node: number, what: NodeWish): unknown => {
    try {
      return wish(node, what);
    } catch (error) {
      return error;
    }
  };

  beforeEach(() => {
    metadata = new ClusterMetadata();
    beats = new Map([1, 2, 3, 4].map((id) => [asNodeId(id), beatOf(id)]));
    for (const [id, { directory, addresses, region, zone, holds }] of beats)
      record({ [nodeKey(id)]: { id, directory, addresses, region, zone, holds, state: 'up', since: 0 } });
    record({ 'topic/orders': { name: 'orders', partitions: [1, 2] } });
    for (const group of [1, 2]) record({ [`place/${group}`]: { first: [1, 2, 3], voters: [1, 2, 3] } });
  });

  test('is drained, and stays when that is taken back; asked again there is nothing to do', () => {
    expect(wish(2, 'drain')).toMatchObject({ id: 2, state: 'draining', leaving: 'drained' });
    grant(2, 'drain');
    expect(wish(2, 'drain')).toBeNull();
    expect(wish(2, 'stay')).toMatchObject({ state: 'up', leaving: null });
    expect(wish(3, 'stay')).toBeNull();
  });

  test('is not drained when the others are too few, or have no room', () => {
    beats.set(asNodeId(2), beatOf(2, { logs: [{ ...emptyLog(1), bytes: 5000 * 1024 ** 3 }] }));
    expect(rejection(2, 'drain')).toMatchObject({ code: 'no-room', details: { missing: 'disk' } });
    grant(4, 'drain');
    const few = { code: 'no-room', details: { missing: 'nodes' }, message: expect.stringContaining('--join') };
    expect(rejection(1, 'drain')).toMatchObject(few);
    expect(rejection(1, 'remove')).toMatchObject(few);
  });

  test('is drained when its topic is spread and nodes of other regions can vote; else those of home have to be enough', () => {
    const regions = ['eu', 'us', 'au', 'eu'];
    for (const [id, { directory, addresses, zone, holds }] of beats)
      record({
        [nodeKey(id)]: { id, directory, addresses, region: regions[id - 1], zone, holds, state: 'up', since: 0 },
      });
    record({ cluster: { ...metadata.members.cluster, home: 'eu' } });
    expect(rejection(1, 'drain')).toMatchObject({
      code: 'no-room',
      message: expect.stringContaining('there is 1 node in region eu'),
    });
    record({ 'topic/orders': { name: 'orders', partitions: [1, 2], spread: true } });
    expect(wish(1, 'drain')).toMatchObject({ state: 'draining' });
  });

  test('is not removed while it is away; is replaced only then, and only if that leaves a majority', () => {
    expect(rejection(2, 'replace')).toMatchObject({ code: 'node-up', message: expect.stringContaining('remove 2') });
    beats.delete(asNodeId(2));
    expect(rejection(2, 'remove')).toMatchObject({ code: 'node-away', message: expect.stringContaining('replace 2') });
    expect(wish(2, 'replace')).toMatchObject({ state: 'gone' });
    beats.delete(asNodeId(3));
    expect(rejection(2, 'replace')).toMatchObject({
      code: 'majority-lost',
      details: { partitions: ['orders/0', 'orders/1'] },
    });
  });

  test('is gone when it has neither a copy nor a vote; its id is not used again', () => {
    grant(2, 'remove');
    expect(emptiedNodes(metadata, [])).toEqual([]);
    for (const group of [1, 2]) record({ [`place/${group}`]: { first: [1, 2, 3], voters: [1, 3, 65_540], added: 1 } });
    expect(emptiedNodes(metadata, [asNodeId(2)])).toEqual([]);
    const [gone] = emptiedNodes(metadata, [asNodeId(1)]);
    expect(gone).toMatchObject({ id: 2, state: 'gone' });
    record({ [nodeKey(gone.id)]: gone });
    expect(emptiedNodes(metadata, [])).toEqual([]);
    expect(wish(2, 'remove')).toBeNull();
    for (const [id, what] of [
      [2, 'drain'],
      [9, 'remove'],
    ] as const)
      expect(rejection(id, what)).toMatchObject({ code: 'not-a-member' });
  });
});

const emptyLog = (group: number): Beat['logs'][number] => ({
  group: asGroupId(group),
  name: asNodeId(2),
  state: 'ready',
  logStartOffset: asOffset(1),
  endOffset: asOffset(1),
  bytes: 0,
  leads: null,
  orphaned: null,
});
