import { describe, expect, test } from '@jest/globals';
import { asNodeId, asOffset, asTerm } from '#kernel';
import { READ_ROUNDS_MAX, READS_WAITING_MAX } from './read-index.js';
import { RaftCluster, ids, isType, receive, textBytes, voteRequest } from './testing/index.js';
import type { Message, ReadResult } from './types.js';

/** "Consensus: Bridging Theory and Practice" (Ongaro 2014), PreVote, leader stickiness, transfer and reads. */

const readsOf = (cluster: RaftCluster, id: number): ReadResult[] =>
  cluster.readies.flatMap((item) => (item.id === id ? item.ready.reads : []));

describe('PreVote (section 9.6)', () => {
  test('"a candidate only increments its term if it first learns from a majority … that they would be willing to grant": cut off, its term stays', () => {
    const cluster = new RaftCluster();
    cluster.elect(1);
    cluster.isolate(3);
    cluster.node(3).tick(200);
    expect([cluster.node(3).core.role, cluster.node(3).core.term]).toEqual(['pre-candidate', 1]);
    cluster.heal();
    cluster.tickAll(3);
    expect([cluster.leaders, cluster.node(1).core.term]).toEqual([[1], 1]);
    expect(cluster.node(3).core.leader).toBe(1);
  });

  test('"… the candidate\'s log is sufficiently up-to-date": otherwise its term stays', () => {
    const cluster = new RaftCluster();
    cluster.give(1, { terms: [1, 1] });
    cluster.give(2, { terms: [1, 1] });
    cluster.give(3, { terms: [1] });
    cluster.node(3).step({ type: 'campaign' });
    cluster.settle();
    expect([cluster.node(3).core.role, cluster.node(3).core.term]).toEqual(['follower', 1]);
  });

  test('"… the voters have not received heartbeats from a valid leader for at least a baseline election timeout"', () => {
    const cluster = new RaftCluster();
    cluster.elect(1);
    cluster.node(3).step({ type: 'campaign' });
    cluster.settle();
    expect([cluster.leaders, cluster.node(1).core.term]).toEqual([[1], 1]);
  });

  test('granting a pre-vote changes neither term nor vote, and several may be granted', () => {
    const cluster = new RaftCluster({ isChecked: false });
    const node = cluster.node(2);
    receive(node, voteRequest(1, 2, 1, { preVote: true }));
    receive(node, voteRequest(3, 2, 1, { preVote: true }));
    expect(cluster.mail).toMatchObject([
      { type: 'vote-response', to: 1, granted: true, term: 1, preVote: true },
      { type: 'vote-response', to: 3, granted: true, term: 1, preVote: true },
    ]);
    expect([node.core.term, node.core.status().vote, node.pending.length]).toEqual([0, 0, 0]);
  });

  test('a pre-candidate that votes for another node becomes a follower', () => {
    const cluster = new RaftCluster({ isChecked: false });
    const node = cluster.node(2);
    node.step({ type: 'campaign' });
    expect(node.core.role).toBe('pre-candidate');
    receive(node, { ...voteRequest(1, 2, 1), term: asTerm(0) });
    expect([node.core.role, node.core.status().vote]).toEqual(['follower', 1]);
  });

  test('a pre-candidate with a stale term learns the current term from the rejection', () => {
    const cluster = new RaftCluster();
    cluster.give(2, { terms: [], term: 7 });
    cluster.give(3, { terms: [], term: 7 });
    cluster.node(1).step({ type: 'campaign' });
    cluster.settle();
    expect(cluster.node(1).core.term).toBe(7);
    expect(cluster.elect(1).core.term).toBe(8);
  });
});

describe('stickiness and CheckQuorum (sections 4.2.3 and 6.2)', () => {
  test('"if a server receives a RequestVote request within the minimum election timeout of hearing from a current leader, it does not update its term or grant its vote"', () => {
    const cluster = new RaftCluster();
    cluster.elect(1);
    receive(cluster.node(2), voteRequest(3, 2, 9));
    receive(cluster.node(1), voteRequest(3, 1, 9));
    expect([cluster.node(1).core.term, cluster.node(2).core.term]).toEqual([1, 1]);
    expect(cluster.mail).toEqual([]);
    cluster.node(2).tick(9);
    receive(cluster.node(2), voteRequest(3, 2, 9));
    expect(cluster.node(2).core.term).toBe(1);
    cluster.node(2).tick();
    receive(cluster.node(2), voteRequest(3, 2, 9));
    expect(cluster.node(2).core.term).toBe(9);
  });

  test('"a leader … steps down if an election timeout elapses without a successful round of heartbeats to a majority"', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    cluster.isolate(1);
    leader.tick(9);
    expect(leader.core.role).toBe('leader');
    leader.tick();
    expect([leader.core.role, leader.core.leader, leader.core.term]).toEqual(['follower', 0, 1]);
  });

  test('a leader stays leader as long as it hears from a majority', () => {
    const cluster = new RaftCluster({ voters: [1, 2, 3, 4, 5] });
    cluster.elect(1);
    cluster.isolate(4, 5);
    cluster.tickAll(50);
    expect(cluster.leaders).toEqual([1]);
  });

  test('a node with a higher term than the leader rejoins through its response to the leader', () => {
    const cluster = new RaftCluster();
    cluster.elect(1);
    cluster.give(3, { terms: [], term: 5 });
    cluster.tickAll(60);
    expect(cluster.leaders.length).toBe(1);
    expect(new Set([...cluster.nodes.values()].map((node) => node.core.term)).size).toBe(1);
    expect(cluster.node(3).core.commit).toBe(cluster.node(1).core.commit);
  });

  test('a follower that loses its leader connection campaigns early, without deposing a live leader', () => {
    const cluster = new RaftCluster();
    cluster.elect(1);
    cluster.node(2).step({ type: 'peer-lost', peer: asNodeId(3) });
    expect(cluster.node(2).core.leader).toBe(1);
    cluster.node(2).step({ type: 'peer-lost', peer: asNodeId(1) });
    expect(cluster.node(2).core.leader).toBe(0);
    cluster.node(2).tick(4);
    expect(cluster.node(2).core.role).toBe('pre-candidate');
    cluster.settle();
    expect([cluster.leaders, cluster.node(1).core.term]).toEqual([[1], 1]);
  });

  test('when all followers lose the leader connection, one is elected within a few ticks', () => {
    const cluster = new RaftCluster();
    cluster.elect(1).crash();
    for (const id of [2, 3]) cluster.node(id).step({ type: 'peer-lost', peer: asNodeId(1) });
    cluster.tickAll(5);
    expect(cluster.leaders.length).toBe(1);
  });
});

describe('leadership transfer (section 3.10)', () => {
  test('"1. The prior leader stops accepting new client requests." "2. … fully updates the target server\'s log." "3. … sends a TimeoutNow request"', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    cluster.isHeld = (id) => id === 2;
    leader.propose('a', 'b');
    leader.step({ type: 'transfer-leadership', to: asNodeId(2) });
    expect(leader.propose('c')).toEqual([{ ok: false, reason: 'transferring', leader: 1 }]);
    expect(cluster.mail.some(isType('timeout-now'))).toBe(false);
    cluster.isHeld = () => false;
    cluster.settle();
    expect([cluster.leaders, cluster.node(2).core.term]).toEqual([[2], 2]);
    expect(leader.core.leader).toBe(2);
  });

  test('TimeoutNow is sent at once to an up-to-date target, whose vote requests bypass stickiness', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    leader.step({ type: 'transfer-leadership', to: asNodeId(3) });
    expect(cluster.mail.map((message) => [message.type, message.to])).toEqual([['timeout-now', 3]]);
    cluster.settle();
    expect(cluster.leaders).toEqual([3]);
  });

  test('"if leadership transfer does not complete after about an election timeout, the prior leader … resumes"', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    cluster.isolate(3);
    leader.step({ type: 'transfer-leadership', to: asNodeId(3) });
    cluster.tickAll(9);
    expect(leader.core.status().transferTo).toBe(3);
    cluster.tickAll(1);
    expect(leader.core.status().transferTo).toBe(0);
    expect(leader.propose('a')[0].ok).toBe(true);
  });

  test('a lost TimeoutNow is sent again', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    leader.step({ type: 'transfer-leadership', to: asNodeId(3) });
    cluster.dropWhere(isType('timeout-now'));
    cluster.tickAll(2);
    expect(cluster.leaders).toEqual([3]);
  });

  test('a joint configuration is not left while the target catches up, but afterwards', () => {
    const cluster = new RaftCluster({ learners: [4] });
    const leader = cluster.elect(1);
    leader.change({ voters: ids(1, 2, 4), learners: [] });
    cluster.isHeld = (id) => id === 2 || id === 4;
    cluster.settle();
    leader.step({ type: 'transfer-leadership', to: asNodeId(2) });
    cluster.isLost = isType('timeout-now');
    cluster.isHeld = () => false;
    cluster.settle();
    expect([leader.core.commit, leader.core.lastOffset]).toEqual([2, 2]);
    cluster.tickAll(10);
    expect(leader.core.status().configuration).toEqual({ voters: ids(1, 2, 4), outgoing: [], learners: [] });
  });

  test('a learner or non-member is no valid target, and naming the leader itself cancels a transfer', () => {
    const cluster = new RaftCluster({ learners: [4] });
    const leader = cluster.elect(1);
    for (const to of [4, 9, 1]) {
      leader.step({ type: 'transfer-leadership', to: asNodeId(to) });
      expect(leader.core.status().transferTo).toBe(0);
    }
    cluster.isolate(3);
    leader.step({ type: 'transfer-leadership', to: asNodeId(3) });
    leader.step({ type: 'transfer-leadership', to: asNodeId(1) });
    expect(leader.propose('a')[0].ok).toBe(true);
  });
});

describe('ReadIndex (section 6.4)', () => {
  test('"1. If the leader has not yet marked an entry from its current term committed, it waits until it has done so"', () => {
    const cluster = new RaftCluster();
    for (const id of [1, 2, 3]) cluster.give(id, { terms: [1, 1] });
    cluster.isLost = isType('append-request');
    const leader = cluster.elect(1);
    leader.read(7);
    cluster.tickAll(3);
    expect(readsOf(cluster, 1)).toEqual([]);
    cluster.heal();
    cluster.tickAll(2);
    expect(readsOf(cluster, 1)).toEqual([{ id: 7, offset: 3 }]);
  });

  test('"2. The leader saves its current commit index" "3. … issues a new round of heartbeats and waits for their acknowledgments from a majority"', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    leader.propose('a');
    cluster.settle();
    leader.read(1);
    expect(cluster.mail.map((message) => message.type)).toEqual(['heartbeat', 'heartbeat']);
    expect(readsOf(cluster, 1)).toEqual([]);
    cluster.deliverWhere((message) => message.to === 2);
    cluster.deliverWhere((message) => message.from === 2);
    expect(readsOf(cluster, 1)).toEqual([{ id: 1, offset: 2 }]);
  });

  test('a round that began before the request does not count for it', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    leader.tick();
    const early = cluster.mail.splice(0);
    expect(early.every(isType('heartbeat'))).toBe(true);
    leader.read(1);
    cluster.dropWhere(isType('heartbeat'));
    for (const message of early) cluster.deliver(message);
    cluster.deliverWhere(isType('heartbeat-response'));
    expect(readsOf(cluster, 1)).toEqual([]);
    // The next regular round serves it.
    leader.tick();
    cluster.settle();
    expect(readsOf(cluster, 1)).toEqual([{ id: 1, offset: 1 }]);
  });

  test('all reads of a turn share one heartbeat round', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    leader.beginTurn();
    for (let id = 1; id <= 100; id++) leader.core.requestRead(id);
    leader.endTurn();
    expect(cluster.mail.length).toBe(2);
    cluster.settle();
    expect(readsOf(cluster, 1).map(({ id }) => id)).toEqual(Array.from({ length: 100 }, (_, i) => i + 1));
  });

  test('rounds in flight are limited; later reads wait and share the next round', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    for (let id = 1; id <= READ_ROUNDS_MAX + 50; id++) leader.read(id);
    expect(cluster.mail.length).toBe(2 * READ_ROUNDS_MAX);
    expect(leader.core.hasReady()).toBe(false);
    cluster.settle();
    expect(readsOf(cluster, 1).length).toBe(READ_ROUNDS_MAX + 50);
  });

  test('reads that wait for a round are limited, and further reads are refused', () => {
    const cluster = new RaftCluster();
    cluster.isLost = isType('append-request');
    const leader = cluster.elect(1);
    for (let id = 1; id <= READS_WAITING_MAX + 1; id++) leader.core.requestRead(id);
    leader.drain();
    expect(readsOf(cluster, 1)).toEqual([{ id: READS_WAITING_MAX + 1, offset: null }]);
  });

  test('a deposed leader confirms no read, and fails its pending reads when it steps down', () => {
    const cluster = new RaftCluster();
    const old = cluster.elect(1);
    cluster.isolate(1);
    for (const id of [2, 3]) cluster.node(id).step({ type: 'peer-lost', peer: asNodeId(1) });
    cluster.elect(2).propose('new');
    cluster.settle();
    old.read(1);
    old.tick(9);
    expect(readsOf(cluster, 1)).toEqual([]);
    old.tick();
    expect(readsOf(cluster, 1)).toEqual([{ id: 1, offset: null }]);
    expect(old.read(2)).toBe(false);
  });

  test('a single voter answers at once, and needs no heartbeat for it', () => {
    const cluster = new RaftCluster({ voters: [1], learners: [2] });
    const leader = cluster.elect(1);
    leader.read(5);
    expect(readsOf(cluster, 1)).toEqual([{ id: 5, offset: 1 }]);
  });

  test('during a joint configuration both majorities must answer', () => {
    const cluster = new RaftCluster({ voters: [1], learners: [2, 3] });
    const leader = cluster.elect(1);
    cluster.isolate(2, 3);
    leader.change({ voters: ids(1, 2, 3), learners: [] });
    leader.read(1);
    cluster.settle();
    expect(readsOf(cluster, 1)).toEqual([]);
    cluster.heal();
    cluster.tickAll(2);
    expect(readsOf(cluster, 1)).toMatchObject([{ id: 1 }]);
  });
});

describe('limits', () => {
  test('uncommitted bytes are limited, yet an idle log takes a batch of any size', () => {
    const cluster = new RaftCluster({ core: { uncommittedBytesMax: 100 } });
    const leader = cluster.elect(1);
    cluster.isolate(1);
    expect(leader.core.propose(1, new Uint8Array(500)).ok).toBe(true);
    expect(leader.core.propose(1, new Uint8Array(1))).toEqual({ ok: false, reason: 'overloaded', leader: 1 });
    leader.drain();
    cluster.heal();
    cluster.tickAll(2);
    expect(leader.propose('a')[0].ok).toBe(true);
  });

  test('a leader whose own disk hangs is overloaded, although its followers commit', () => {
    const cluster = new RaftCluster({ core: { uncommittedBytesMax: 100 } });
    const leader = cluster.elect(1);
    leader.core.propose(1, new Uint8Array(90));
    leader.drain();
    for (const id of [2, 3]) {
      cluster.deliverWhere((message) => message.to === id);
      cluster.node(id).persistAll();
    }
    cluster.deliverWhere((message) => message.to === 1);
    expect(leader.core.commit).toBe(2);
    expect(leader.propose('0123456789 0')[0]).toMatchObject({ ok: false, reason: 'overloaded' });
  });

  test('bytes in flight to one follower are limited', () => {
    const cluster = new RaftCluster({ core: { inflightBytesMax: 100, messageBytesMax: 40 } });
    const leader = cluster.elect(1);
    cluster.isHeld = (id) => id === 3;
    for (let i = 0; i < 50; i++) leader.propose('0123456789 0123456');
    cluster.settle();
    const peer = leader.core.status().peers.find(({ id }) => id === 3);
    expect(peer?.inflightBytes).toBeLessThanOrEqual(140);
    expect(leader.core.commit).toBe(101);
    cluster.isHeld = () => false;
    cluster.settle();
    expect(cluster.node(3).core.commit).toBe(101);
  });

  test('an append carries as many entries as its limit allows', () => {
    const cluster = new RaftCluster({ core: { messageBytesMax: 100 } });
    const leader = cluster.elect(1);
    leader.propose(...Array.from({ length: 25 }, () => '0123456789'));
    const sizes = cluster.mail
      .filter((message) => message.type === 'append-request' && message.to === 2)
      .map((message) => (message.type === 'append-request' ? message.entries.length : 0));
    expect(sizes).toEqual([10, 10, 5]);
  });

  test('a message whose term exceeds 32 bits is dropped', () => {
    const cluster = new RaftCluster({ isChecked: false });
    receive(cluster.node(1), voteRequest(2, 1, 2 ** 32));
    expect(cluster.node(1).core.term).toBe(0);
  });
});

describe('commit offsets', () => {
  test('followers hear of a commit at once, by one small append, and do not answer it', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    leader.propose('a');
    leader.persistAll();
    cluster.deliverWhere((message) => message.to === 2);
    cluster.node(2).persistAll();
    cluster.mail.splice(0, cluster.mail.length, ...cluster.mail.filter((message) => message.from === 2));
    cluster.deliverWhere((message) => message.to === 1);
    expect(cluster.mail).toMatchObject([
      { type: 'append-request', to: 2, entries: [], commit: 2 },
      { type: 'append-request', to: 3, entries: [], commit: 2 },
    ]);
    cluster.deliverWhere((message) => message.to === 2);
    expect(cluster.node(2).core.commit).toBe(2);
    expect(cluster.mail.filter((message) => message.from === 2)).toEqual([]);
  });

  test('a commit offset that was lost comes with the next heartbeat', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    cluster.isLost = (message) => message.type === 'append-request' && message.entries.length === 0;
    leader.propose('a');
    cluster.settle();
    expect([leader.core.commit, cluster.node(3).core.commit]).toEqual([2, 1]);
    cluster.tickAll();
    expect(cluster.node(3).core.commit).toBe(2);
  });

  test('the commit offset is sent along with new entries', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    leader.propose('a');
    leader.persistAll();
    for (const id of [2, 3]) {
      cluster.deliverWhere((message) => message.to === id);
      cluster.node(id).persistAll();
    }
    leader.beginTurn();
    cluster.deliverWhere((message) => message.to === 1);
    leader.core.propose(1, textBytes('b'));
    leader.endTurn();
    const appends = cluster.mail.filter(isType('append-request'));
    expect(appends).toMatchObject([
      { to: 2, commit: 2, entries: [{ firstOffset: 3 }] },
      { to: 3, commit: 2, entries: [{ firstOffset: 3 }] },
    ]);
  });

  test('lost appends are noticed at the next heartbeats and sent again', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    cluster.isLost = isType('append-request');
    leader.propose('a');
    cluster.settle();
    cluster.heal();
    cluster.tickAll(3);
    expect(cluster.node(3).core.commit).toBe(2);
  });

  test('entries that are appended and truncated in the same turn are not acknowledged', () => {
    const cluster = new RaftCluster({ isChecked: false });
    const node = cluster.node(2);
    const append = (from: number, term: number, count: number): Message => ({
      type: 'append-request',
      from: asNodeId(from),
      to: asNodeId(2),
      term: asTerm(term),
      prevOffset: asOffset(0),
      prevTerm: asTerm(0),
      entries: Array.from({ length: count }, (_, i) => ({
        firstOffset: asOffset(i + 1),
        lastOffset: asOffset(i + 1),
        term: asTerm(term),
        kind: 'data' as const,
        bytes: textBytes(`${term}`),
      })),
      commit: asOffset(0),
    });
    node.beginTurn();
    receive(node, append(1, 1, 3));
    receive(node, append(3, 2, 1));
    node.endTurn();
    node.persistAll();
    expect(cluster.mail).toMatchObject([{ type: 'append-response', to: 3, success: true, offset: 1 }]);
  });
});
