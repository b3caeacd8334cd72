import { describe, expect, test } from '@jest/globals';
import { asNodeId, asOffset, asTerm } from '#kernel';
import { RaftCluster, ids, isType, receive, textBytes, type ClusterNode } from './testing/index.js';
import type { SnapshotInfo } from './types.js';

/** "Consensus: Bridging Theory and Practice" (Ongaro 2014), chapter 5. */

describe('snapshots (chapter 5)', () => {
  /** A cluster of three whose leader has trimmed its log, while node 3 saw nothing of it. */
  const withTrimmedLog = (): { cluster: RaftCluster; leader: ClusterNode } => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    cluster.isolate(3);
    leader.propose('a', 'b', 'c');
    cluster.settle();
    leader.trim(asOffset(3));
    return { cluster, leader };
  };

  const snapshotAt = (offset: number, term: number): SnapshotInfo => ({
    offset: asOffset(offset),
    term: asTerm(term),
    configuration: { voters: ids(1, 2, 3), outgoing: [], learners: [] },
    state: textBytes('state'),
  });

  const sendSnapshot = (node: ClusterNode, snapshot: SnapshotInfo, term: number): void =>
    receive(node, { type: 'snapshot-request', from: asNodeId(1), to: node.id, term: asTerm(term), snapshot });

  test('"the leader must … send snapshots to followers that lag behind", then goes on with the log', () => {
    const { cluster, leader } = withTrimmedLog();
    cluster.heal();
    cluster.tickAll(2);
    const node = cluster.node(3);
    expect(node.core.commit).toBe(4);
    expect([node.disk.baseOffset, node.texts]).toEqual([3, ['c']]);
    expect(leader.core.status().peers.find((peer) => peer.id === 3)).toMatchObject({ state: 'replicate', match: 4 });
  });

  test('only one snapshot is requested, however long it takes', () => {
    const { cluster, leader } = withTrimmedLog();
    cluster.heal();
    leader.step({ type: 'peer-lost', peer: asNodeId(3) });
    leader.tick(1);
    for (let i = 0; i < 30; i++) {
      leader.tick();
      for (const node of cluster.nodes.values()) node.persistAll();
      cluster.deliverWhere(() => true);
    }
    leader.step({ type: 'peer-lost', peer: asNodeId(3) });
    leader.tick(2);
    cluster.deliverWhere(() => true);
    cluster.deliverWhere(() => true);
    expect(cluster.snapshotsWanted.length).toBe(1);
    cluster.tickAll(3);
    expect(cluster.node(3).core.commit).toBe(4);
  });

  test('a lost snapshot is sent again after an election timeout', () => {
    const { cluster } = withTrimmedLog();
    cluster.isLost = isType('snapshot-request');
    cluster.tickAll(5);
    cluster.heal();
    cluster.tickAll(15);
    expect(cluster.node(3).core.commit).toBe(4);
  });

  test('a snapshot is requested again if the log was trimmed past it meanwhile', () => {
    const { cluster, leader } = withTrimmedLog();
    cluster.heal();
    leader.step({ type: 'peer-lost', peer: asNodeId(3) });
    const stale = snapshotAt(2, 1);
    expect(cluster.snapshotsWanted.splice(0).map(({ peer }) => peer)).toEqual([3]);
    leader.step({ type: 'snapshot-ready', peer: asNodeId(3), snapshot: stale });
    expect(cluster.mail.some(isType('snapshot-request'))).toBe(false);
    expect(cluster.snapshotsWanted.map(({ peer }) => peer)).toEqual([3]);
    cluster.settle();
    expect(cluster.node(3).core.commit).toBe(4);
  });

  test('"if the follower … discards its entire log" when the snapshot holds what is not in it', () => {
    const cluster = new RaftCluster({ isChecked: false });
    cluster.give(3, { terms: [1, 1, 2, 2, 2], commit: 1 });
    const node = cluster.node(3);
    sendSnapshot(node, snapshotAt(4, 3), 3);
    node.persistAll();
    expect([node.core.commit, node.core.lastOffset, node.disk.entries]).toEqual([4, 4, []]);
    expect(cluster.mail).toMatchObject([{ type: 'snapshot-response', offset: 4 }]);
  });

  test('"if … the snapshot describes a prefix of its log …, entries following the snapshot are still valid and must be retained"', () => {
    const cluster = new RaftCluster({ isChecked: false });
    cluster.give(3, { terms: [1, 1, 2, 2, 2], commit: 1 });
    const node = cluster.node(3);
    sendSnapshot(node, snapshotAt(3, 2), 3);
    expect(node.pending[0].unit).toMatchObject({ keepSuffix: true, truncateAfter: null });
    node.persistAll();
    expect([node.core.commit, node.core.lastOffset, node.texts]).toEqual([3, 5, ['2.4', '2.5']]);
    node.crash();
    node.restart();
    expect([node.core.commit, node.core.lastOffset]).toEqual([3, 5]);
  });

  test('a snapshot that matches the log is not installed while a truncation is pending', () => {
    const cluster = new RaftCluster({ isChecked: false });
    cluster.give(3, { terms: [1, 1, 2, 2, 2], commit: 1 });
    const node = cluster.node(3);
    node.beginTurn();
    receive(node, {
      type: 'append-request',
      from: asNodeId(1),
      to: asNodeId(3),
      term: asTerm(3),
      prevOffset: asOffset(2),
      prevTerm: asTerm(1),
      entries: [
        { firstOffset: asOffset(3), lastOffset: asOffset(4), term: asTerm(3), kind: 'data', bytes: textBytes('x y') },
        { firstOffset: asOffset(5), lastOffset: asOffset(5), term: asTerm(3), kind: 'data', bytes: textBytes('z') },
      ],
      commit: asOffset(1),
    });
    sendSnapshot(node, snapshotAt(4, 3), 3);
    node.endTurn();
    expect(node.pending[0].unit).toMatchObject({ snapshot: null, truncateAfter: 2 });
    node.persistAll();
    expect([node.core.commit, node.core.lastOffset, node.texts]).toEqual([4, 5, ['1.1', '1.2', 'x y', 'z']]);
    expect(cluster.mail.filter(isType('snapshot-response'))).toMatchObject([{ offset: 4 }]);
  });

  test('a stale snapshot is ignored and answered with the commit offset', () => {
    const cluster = new RaftCluster({ isChecked: false });
    cluster.give(3, { terms: [1, 1, 2], commit: 3 });
    const node = cluster.node(3);
    sendSnapshot(node, snapshotAt(2, 1), 3);
    expect(node.pending.every(({ unit }) => unit.snapshot === null)).toBe(true);
    node.persistAll();
    expect(node.texts.length).toBe(3);
    expect(cluster.mail.filter(isType('snapshot-response'))).toMatchObject([{ offset: 3 }]);
  });

  test('the configuration of a snapshot is in force, unless a later one is in the suffix', () => {
    const cluster = new RaftCluster({ voters: [1, 2], others: [3], isChecked: false });
    const node = cluster.node(3);
    const configuration = { voters: ids(1, 3), outgoing: [], learners: [] };
    sendSnapshot(node, { ...snapshotAt(9, 2), configuration }, 3);
    expect(node.core.status().configuration.voters).toEqual([1, 3]);
    expect(cluster.readies.at(-1)?.ready.configuration?.voters).toEqual([1, 3]);
    node.persistAll();
    const later = { voters: ids(1, 2, 3), outgoing: [], learners: [] };
    receive(node, {
      type: 'append-request',
      from: asNodeId(1),
      to: asNodeId(3),
      term: asTerm(3),
      prevOffset: asOffset(9),
      prevTerm: asTerm(2),
      entries: [
        {
          firstOffset: asOffset(10),
          lastOffset: asOffset(10),
          term: asTerm(3),
          kind: 'noop',
          bytes: textBytes('noop'),
        },
        {
          firstOffset: asOffset(11),
          lastOffset: asOffset(11),
          term: asTerm(3),
          kind: 'configuration',
          bytes: textBytes('later'),
          configuration: later,
        },
      ],
      commit: asOffset(9),
    });
    sendSnapshot(node, { ...snapshotAt(10, 3), configuration }, 3);
    expect([node.core.commit, node.core.lastOffset]).toEqual([10, 11]);
    expect(node.core.status().configuration).toEqual(later);
  });

  test('a follower that falls behind again installs a second snapshot', () => {
    const { cluster, leader } = withTrimmedLog();
    cluster.heal();
    cluster.tickAll(2);
    cluster.isolate(3);
    leader.propose('d', 'e');
    cluster.settle();
    leader.trim(asOffset(5));
    cluster.heal();
    cluster.tickAll(2);
    expect([cluster.node(3).disk.baseOffset, cluster.node(3).core.commit]).toEqual([5, 6]);
  });
});

describe('entries no longer in memory', () => {
  test('are read from storage, one read at a time for a peer, and sent on', () => {
    const cluster = new RaftCluster({ core: { cacheBytesMax: 10, messageBytesMax: 30 } });
    const leader = cluster.elect(1);
    cluster.isolate(3);
    for (let i = 0; i < 20; i++) leader.propose(`entry number ${i}`);
    cluster.settle();
    cluster.heal();
    leader.step({ type: 'peer-lost', peer: asNodeId(3) });
    expect(cluster.logReads.map(({ read }) => [read.peer, read.from, read.bytesMax])).toEqual([[3, 2, 30]]);
    leader.propose('one more');
    leader.tick();
    expect(cluster.logReads.length).toBe(1);
    cluster.tickAll(2);
    expect(cluster.node(3).core.commit).toBe(leader.core.lastOffset);
  });

  test('are read again instead of sent if the result no longer matches the log', () => {
    const cluster = new RaftCluster({ core: { cacheBytesMax: 0 } });
    const leader = cluster.elect(1);
    cluster.isolate(3);
    leader.propose('a');
    leader.propose('b');
    cluster.settle();
    cluster.heal();
    leader.step({ type: 'peer-lost', peer: asNodeId(3) });
    const [{ read }] = cluster.logReads.splice(0);
    const forged = leader.disk.read(read.from, 1000).map((entry) => ({ ...entry, term: asTerm(0) }));
    cluster.mail.length = 0;
    leader.step({ type: 'log-read', peer: read.peer, from: read.from, entries: forged });
    expect(cluster.mail).toEqual([]);
    // It asks again instead.
    expect(cluster.logReads.length).toBe(1);
  });

  test('are not read again at once after an empty result', () => {
    const cluster = new RaftCluster({ core: { cacheBytesMax: 0 } });
    const leader = cluster.elect(1);
    cluster.isolate(3);
    leader.propose('a');
    leader.propose('b');
    cluster.settle();
    cluster.heal();
    leader.step({ type: 'peer-lost', peer: asNodeId(3) });
    const [{ read }] = cluster.logReads.splice(0);
    leader.step({ type: 'log-read', peer: read.peer, from: read.from, entries: [] });
    expect(cluster.logReads).toEqual([]);
    cluster.tickAll(2);
    expect(cluster.node(3).core.commit).toBe(3);
  });
});
