import { describe, expect, test } from '@jest/globals';
import { THIS_PROGRAM, asNodeId, type NodeId } from '#kernel';
import { type Beat, type Newcomer } from '#wire';
import {
  decideEntry,
  decideMembers,
  decideMetadataMembers,
  foundersOf,
  votersAmong,
  type Neighbour,
} from './membership.js';
import { Members } from './metadata.js';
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
  test('founds the cluster if it is first in the list and all other nodes answer that they are new', () => {
    expect(decideEntry('a', neighbours('a', 'b', 'c'))).toEqual({ kind: 'found', founders: ['a', 'b', 'c'] });
    expect(decideEntry('a', neighbours('a'))).toEqual({ kind: 'found', founders: ['a'] });
    // Node a is listed under two addresses.
    expect(decideEntry('a', neighbours('a', 'b', 'a'))).toEqual({ kind: 'found', founders: ['a', 'b'] });
  });

  test.each([
    ['a node does not answer', 'a', ['a', 'b', 'c?'], 'host-c:7410 does not answer yet'],
    ['another node is first in the list', 'b', ['a', 'b', 'c'], 'host-a:7410 is about to found the cluster'],
    ['it is not in the list', 'd', ['a', 'b'], 'start one of them without --join'],
    ['a name stands for several nodes', 'a', ['a+'], 'start one of them without --join'],
  ])('waits when %s', (_, directory, names, reason) => {
    expect(decideEntry(directory, neighbours(...names))).toEqual({
      kind: 'wait',
      reason: expect.stringContaining(reason),
    });
  });

  test('joins a node that has a cluster, even if it is first in the list or other nodes do not answer', () => {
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

describe('node records', () => {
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
      const records = decideMembers({ members, configured: VOTERS, reports }, { newcomers, nowMs: wallMs });
      for (const record of records) members.applyRecord(nodeKey(record.id), Buffer.from(JSON.stringify(record)));
      return records;
    }

    /** Id and state of each record that is logged. */
    states(): string[] {
      return this.decide().map(({ id, state }) => `${id} ${state}`);
    }
  }

  test('a node is recorded at its first beat, and again only when its record changes', () => {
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

  test('a new leader marks no node as away before a lease has passed, nor as up without a beat', () => {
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

  test('a node without an id gets an unused one, and keeps it', () => {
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

  test('nodes that join together get distinct new ids, and are not away before their first beat', () => {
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

  test('beats do not bring a draining or removed node back to up', () => {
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
    options: {
      readonly states?: Record<number, NodeRecord['state']>;
      readonly lost?: string;
      readonly removed?: number;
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
        region: options.regions?.[id] ?? '',
        zone: '',
        holds: id === 9 ? ['views'] : ['log', 'views'],
        state: options.states?.[id] ?? 'up',
        leaving: options.removed === id ? 'removed' : options.states?.[id] === 'draining' ? 'drained' : null,
        since: 0,
        program: THIS_PROGRAM,
      },
    ]);
    const target = decideMetadataMembers({
      configuration: { voters: ids(voters), outgoing: [], learners: ids(learners) },
      nodes: new Map(records),
      home: options.home ?? null,
      lost: new Set(ids(options.lost ?? '')),
    });
    return target === null ? null : `${target.voters.join('')}+${target.learners.join('')}`;
  };

  test('a joining node starts as a learner; one of two nodes votes, and three of three or more', () => {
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

  test('a lost, drained or removed voter is replaced as soon as another node is up', () => {
    expect(decide('123', '123', { states: { 3: 'away' }, lost: '3' })).toBeNull();
    expect(decide('123+4', '1234', { states: { 3: 'away' } })).toBeNull();
    expect(decide('123+4', '1234', { states: { 3: 'away' }, lost: '3' })).toBe('124+3');
    expect(decide('123+4', '1234', { states: { 2: 'draining' } })).toBe('134+2');
    expect(decide('123+4', '1234', { states: { 1: 'gone' } })).toBe('234+');
    expect(decide('123', '123', { states: { 3: 'gone' } })).toBe('1+2');
  });

  test('the removal of one of three nodes leaves one voter, once both others are up', () => {
    expect(decide('123', '123', { states: { 3: 'draining' } })).toBeNull();
    expect(decide('123', '123', { states: { 3: 'draining' }, removed: 3 })).toBe('1+23');
    expect(decide('123', '123', { states: { 1: 'away', 3: 'draining' }, removed: 3 })).toBeNull();
    expect(decide('123+4', '1234', { states: { 3: 'draining', 4: 'away' }, removed: 3 })).toBeNull();
  });

  test('nodes of other regions vote only if the home region has fewer than three', () => {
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
