import assert from 'node:assert/strict';
import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { isTidelineError, type TidelineError } from '#kernel';
import { ConsumerGroup, FIRST_ROUND_MS, type JoinRequest, type Joined, type Synced } from './consumer-group.js';
import { NO_GROUP, decodeGroup, encodeGroup, type GroupRecord } from './group-record.js';

const SESSION_MS = 10_000;
const REBALANCE_MS = 60_000;

const joinRequest = (name: string, overrides: Partial<JoinRequest> = {}): JoinRequest => ({
  memberId: '',
  newMemberId: name,
  needsKnownId: false,
  instanceId: null,
  clientId: 'client',
  clientHost: '127.0.0.1',
  sessionTimeoutMs: SESSION_MS,
  rebalanceTimeoutMs: REBALANCE_MS,
  protocolType: 'consumer',
  protocols: [{ name: 'range', metadata: Buffer.from(name) }],
  ...overrides,
});
const codeOf = (run: () => unknown): string => {
  try {
    run();
    return 'ok';
  } catch (error) {
    return (error as TidelineError).code;
  }
};
const answersOf = (group: ConsumerGroup) =>
  group.takeEffects().answers.map((answer) => ({
    to: answer.memberId,
    ...('error' in answer ? { error: answer.error.code } : { answer: answer.answer }),
  }));

/** Builds a stable group whose members are each assigned their own name. */
const stableGroup = (...names: readonly string[]): ConsumerGroup => {
  const group = new ConsumerGroup(NO_GROUP, 0);
  for (const name of names) group.join(joinRequest(name), 0);
  group.expire(FIRST_ROUND_MS);
  for (const memberId of names) {
    const assignments = names.map((each) => ({ memberId: each, assignment: Buffer.from(`of ${each}`) }));
    const identity = { memberId, instanceId: null, generation: 1 };
    group.sync({ ...identity, protocolType: null, protocol: null, assignments }, FIRST_ROUND_MS);
  }
  group.takeEffects();
  return group;
};

describe('a consumer group', () => {
  test('delays its first rebalance, so that the first members share one generation', () => {
    const group = new ConsumerGroup(NO_GROUP, 0);
    group.join(joinRequest('a'), 0);
    group.join(joinRequest('b'), 100);
    expect(answersOf(group)).toEqual([]);
    group.expire(FIRST_ROUND_MS);
    expect(answersOf(group)).toMatchObject([
      { to: 'a', answer: { generation: 1, leader: 'a', members: [{ id: 'a' }, { id: 'b' }] } },
      { to: 'b', answer: { generation: 1, leader: 'a', members: [] } },
    ]);
  });

  test('rebalances when a member joins, and answers once all members have rejoined', () => {
    const group = stableGroup('a', 'b');
    group.join(joinRequest('c'), 1_000);
    expect(codeOf(() => group.heartbeat({ memberId: 'a', instanceId: null, generation: 1 }, 1_000))).toBe(
      'rebalancing',
    );
    group.join(joinRequest('a', { memberId: 'a' }), 1_000);
    expect(answersOf(group)).toEqual([]);
    group.join(joinRequest('b', { memberId: 'b' }), 1_000);
    expect(answersOf(group)).toMatchObject([{ answer: { generation: 2 } }, {}, {}]);
  });

  test('evicts a member that does not rejoin within the rebalance timeout', () => {
    const group = stableGroup('a', 'b');
    group.join(joinRequest('c'), 1_000);
    group.join(joinRequest('a', { memberId: 'a' }), 1_000);
    for (let now = 2_000; now < 1_000 + REBALANCE_MS; now += 1_000)
      codeOf(() => group.heartbeat({ memberId: 'b', instanceId: null, generation: 1 }, now));
    group.expire(1_000 + REBALANCE_MS);
    expect(group.record.members.map(({ id }) => id)).toEqual(['a', 'c']);
    expect(group.state).toBe('assigning');
  });

  test('evicts a member whose session times out, and rebalances', () => {
    const group = stableGroup('a', 'b');
    group.heartbeat({ memberId: 'a', instanceId: null, generation: 1 }, SESSION_MS);
    group.expire(FIRST_ROUND_MS + SESSION_MS);
    expect(group.state).toBe('joining');
    expect(group.record.members.map(({ id }) => id)).toEqual(['a']);
  });

  test('rejects commits from a stale generation, and from a non-member unless the group is empty', () => {
    const group = stableGroup('a');
    const identity = { memberId: 'a', instanceId: null };
    expect(codeOf(() => group.checkCommit({ ...identity, generation: 1 }, 0))).toBe('ok');
    expect(codeOf(() => group.checkCommit({ ...identity, generation: 0 }, 0))).toBe('stale-generation');
    expect(codeOf(() => group.checkCommit({ memberId: '', instanceId: null, generation: -1 }, 0))).toBe(
      'unknown-member',
    );
    expect(
      codeOf(() => new ConsumerGroup(NO_GROUP, 0).checkCommit({ memberId: '', instanceId: null, generation: -1 }, 0)),
    ).toBe('ok');
  });

  test('answers member-id-required if the client supports it, and then accepts only that id', () => {
    const group = new ConsumerGroup(NO_GROUP, 0);
    expect(codeOf(() => group.join(joinRequest('a', { needsKnownId: true }), 0))).toBe('member-id-required');
    expect(codeOf(() => group.join(joinRequest('x', { needsKnownId: true, memberId: 'b' }), 0))).toBe('unknown-member');
    expect(group.join(joinRequest('x', { needsKnownId: true, memberId: 'a' }), 0)).toBe('a');
  });

  test('lets a restarted static member rejoin without a rebalance, and fences its old id', () => {
    const group = new ConsumerGroup(NO_GROUP, 0);
    group.join(joinRequest('first', { instanceId: 'one' }), 0);
    group.expire(FIRST_ROUND_MS);
    const assignments = [{ memberId: 'first', assignment: Buffer.from('all') }];
    const sync = { instanceId: 'one', generation: 1, protocolType: null, protocol: null };
    group.sync({ ...sync, memberId: 'first', assignments }, FIRST_ROUND_MS);
    group.takeEffects();
    group.join(joinRequest('second', { instanceId: 'one' }), 1_000);
    const { record, answers } = group.takeEffects();
    expect(record?.members.map(({ id }) => id)).toEqual(['second']);
    // A member that saw itself as leader would compute a new assignment.
    expect(answers).toMatchObject([{ memberId: 'second', answer: { generation: 1, leader: 'first', members: [] } }]);
    group.sync({ ...sync, memberId: 'second', assignments: [] }, 1_000);
    expect(answersOf(group)).toMatchObject([{ answer: { assignment: Buffer.from('all') } }]);
    expect(codeOf(() => group.heartbeat({ ...sync, memberId: 'first' }, 1_000))).toBe('fenced-member');
  });

  test('rejects an inconsistent assignment protocol and invalid timeouts', () => {
    const group = stableGroup('a');
    const protocols = [{ name: 'sticky', metadata: Buffer.alloc(0) }];
    expect(codeOf(() => group.join(joinRequest('b', { protocols }), 0))).toBe('inconsistent-protocol');
    expect(codeOf(() => group.join(joinRequest('b', { protocols: [] }), 0))).toBe('inconsistent-protocol');
    expect(codeOf(() => group.join(joinRequest('b', { sessionTimeoutMs: 1 }), 0))).toBe('bad-request');
    expect(codeOf(() => group.join(joinRequest('b', { rebalanceTimeoutMs: 0 }), 0))).toBe('bad-request');
  });

  test('is unchanged by encoding and decoding', () => {
    const { record } = stableGroup('a', 'b');
    expect(decodeGroup(encodeGroup(record))).toEqual(record);
    expect(new ConsumerGroup(record, 0).record).toEqual(record);
  });
});

const PARTITIONS = 6;

/** A group member that behaves like a Kafka consumer, one step at a time. */
class Client {
  id = '';
  generation = -1;
  /** The partitions that it reads. */
  owned: readonly number[] = [];
  isWaiting = false;
  mustJoin = true;
  joined: Joined | null = null;

  constructor(
    readonly name: string,
    readonly isStatic: boolean,
    /** The client keeps its partitions during a rebalance, and revokes only those that move to another member. */
    readonly isCooperative: boolean,
  ) {}

  get identity() {
    return { memberId: this.id, instanceId: this.isStatic ? this.name : null, generation: this.generation };
  }

  forget(): void {
    Object.assign(this, { id: '', generation: -1, owned: [], isWaiting: false, mustJoin: true, joined: null });
  }
}

/** The leader's assignment. Eager members have revoked all; a partition that a cooperative one still owns moves in a later generation. */
const assignPartitions = ({ members }: Joined): { readonly memberId: string; readonly assignment: Buffer }[] => {
  const owners = new Map<number, string>();
  for (const { id, metadata } of members) for (const partition of metadata) owners.set(partition, id);
  const wanted = new Map(Array.from({ length: PARTITIONS }, (_, i) => [i, members[i % members.length].id]));
  return members.map(({ id }) => ({
    memberId: id,
    assignment: Buffer.from([...wanted].filter(([p, to]) => to === id && (owners.get(p) ?? id) === id).map(([p]) => p)),
  }));
};

class Group {
  now = 0;
  ids = 0;
  stored: GroupRecord = NO_GROUP;
  machine = new ConsumerGroup(NO_GROUP, 0);
  /** The members that were given each partition, by generation and partition. */
  readonly owners = new Map<string, string>();

  constructor(readonly clients: readonly Client[]) {}

  execute(): void {
    const { record, answers } = this.machine.takeEffects();
    if (record) this.stored = decodeGroup(encodeGroup(record));
    for (const answer of answers) {
      const client = this.clients.find(({ id }) => id === answer.memberId);
      if (!client) continue;
      client.isWaiting = false;
      if ('error' in answer) this.fail(client, answer.error);
      else if (answer.call === 'join') this.onJoined(client, answer.answer);
      else this.onSynced(client, answer.answer);
    }
  }

  fail(client: Client, error: TidelineError): void {
    if (error.code === 'unknown-member' || error.code === 'fenced-member') client.forget();
    else client.mustJoin = true;
  }

  private onJoined(client: Client, joined: Joined): void {
    assert(joined.generation >= client.generation, 'a generation is older than the last one');
    client.generation = joined.generation;
    client.joined = joined;
  }

  private onSynced(client: Client, { assignment }: Synced): void {
    client.joined = null;
    for (const partition of assignment) {
      const place = `${client.generation}/${partition}`;
      // A restarted static member counts as the same owner.
      const owner = client.isStatic ? client.name : client.id;
      assert.equal(this.owners.get(place) ?? owner, owner, `partition ${place} has two owners`);
      this.owners.set(place, owner);
    }
    const lost = client.owned.filter((partition) => !assignment.includes(partition));
    client.owned = [...assignment];
    // The client rejoins to report that it has revoked partitions.
    if (client.isCooperative && lost.length > 0) client.mustJoin = true;
  }

  /** Performs the client's next action. */
  step(client: Client): void {
    if (client.isWaiting) return;
    try {
      if (client.mustJoin) {
        if (!client.isCooperative) client.owned = [];
        client.mustJoin = false;
        client.joined = null;
        client.isWaiting = true;
        const { identity } = client;
        const newMemberId = `${client.name}-${this.ids++}`;
        const protocols = [{ name: 'range', metadata: Buffer.from(client.owned) }];
        const overrides = { memberId: identity.memberId, instanceId: identity.instanceId, newMemberId, protocols };
        client.id = this.machine.join(joinRequest('', overrides), this.now);
      } else if (client.joined) {
        client.isWaiting = true;
        const assignments = client.joined.leader === client.id ? assignPartitions(client.joined) : [];
        this.machine.sync({ ...client.identity, protocolType: null, protocol: null, assignments }, this.now);
      } else this.machine.heartbeat(client.identity, this.now);
    } catch (error) {
      if (!isTidelineError(error)) throw error;
      client.isWaiting = false;
      this.fail(client, error);
    }
    this.execute();
  }

  /** Another node takes over from the stored record. Waiting clients get no answer, and ask again. */
  takeOver(): void {
    this.machine = new ConsumerGroup(this.stored, this.now);
    for (const client of this.clients) {
      if (!client.isWaiting) continue;
      client.isWaiting = false;
      if (client.joined === null) client.mustJoin = true;
    }
  }

  check(): void {
    for (const client of this.clients) {
      if (client.generation === this.machine.record.generation || client.id === '') continue;
      assert.notEqual(
        codeOf(() => this.machine.checkCommit(client.identity, this.now)),
        'ok',
        'a late commit is taken',
      );
    }
    const members = new Set(this.machine.record.members.map(({ id }) => id));
    const read = this.clients.filter(({ id }) => members.has(id)).flatMap(({ owned }) => owned);
    assert.equal(new Set(read).size, read.length, 'two members read one partition');
  }
}

const actions = fc.array(
  fc.oneof(
    { weight: 8, arbitrary: fc.record({ do: fc.constant('step' as const), who: fc.nat(4) }) },
    { weight: 2, arbitrary: fc.record({ do: fc.constant('wait' as const), who: fc.nat(20) }) },
    { weight: 1, arbitrary: fc.record({ do: fc.constantFrom('leave' as const, 'restart' as const), who: fc.nat(4) }) },
    { weight: 1, arbitrary: fc.record({ do: fc.constant('take over' as const), who: fc.constant(0) }) },
  ),
  { minLength: 20, maxLength: 200 },
);

describe.each([
  ['members that give up all partitions first', false],
  ['cooperative members', true],
])('with %s, under random actions and coordinator changes', (_name, isCooperative) => {
  test('no partition has two owners in a generation, no stale generation commits, and all end up assigned', async () => {
    await fc.assert(
      fc.property(actions, fc.array(fc.boolean(), { minLength: 5, maxLength: 5 }), (run, areStatic) => {
        const clients = areStatic.map((isStatic, n) => new Client(`c${n}`, isStatic, isCooperative));
        const group = new Group(clients);
        for (const { do: action, who } of run) {
          const client = clients[who % clients.length];
          if (action === 'step') group.step(client);
          else if (action === 'restart') client.forget();
          else if (action === 'take over') group.takeOver();
          else if (action === 'leave') {
            codeOf(() => group.machine.leave(client.identity, group.now));
            group.execute();
            client.forget();
          } else {
            group.now += who * 500;
            group.machine.expire(group.now);
            group.execute();
          }
          group.check();
        }
        const isFullyAssigned = (): boolean =>
          group.machine.state === 'stable' && clients.flatMap(({ owned }) => owned).length === PARTITIONS;
        for (let round = 0; round < 400 && !isFullyAssigned(); round++) {
          for (const client of clients) group.step(client);
          group.now += 500;
          group.machine.expire(group.now);
          group.execute();
          group.check();
        }
        assert(isFullyAssigned(), 'not all partitions are shared out');
      }),
      { numRuns: 200 },
    );
  });
});
