import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { VirtualTime } from '../../kernel/src/testing/index.js';
import type { JoinRequest, Joined } from './consumer-group.js';
import { GroupCoordinator, type Leadership } from './group-coordinator.js';
import { MemoryGroupStore } from './testing/memory-group-store.js';

const GROUP = 'billing';
const SESSION_MS = 10_000;

/** Leadership under a test's control. A paused node believes for a while that it still leads. */
class FakeLeadership implements Leadership {
  isHere = true;
  isConfirmed = true;

  async confirm(): Promise<boolean> {
    this.isHere = this.isConfirmed;
    return this.isConfirmed;
  }

  lose(): void {
    this.isHere = this.isConfirmed = false;
  }
}

let time: VirtualTime;
let store: MemoryGroupStore;
let running: GroupCoordinator[];
beforeEach(() => {
  time = new VirtualTime();
  store = new MemoryGroupStore(() => new Promise((resolve) => time.after(5, resolve)));
  running = [];
});
afterEach(() => {
  for (const coordinator of running) coordinator.close();
});

const start = (leadership: Leadership = new FakeLeadership()): GroupCoordinator => {
  const coordinator = new GroupCoordinator({ store, leadership, time: { clock: time, scheduler: time } });
  running.push(coordinator);
  return coordinator;
};
const joinRequest = (name: string, memberId = ''): JoinRequest => ({
  memberId,
  newMemberId: name,
  needsKnownId: false,
  instanceId: null,
  clientId: 'client',
  clientHost: '127.0.0.1',
  sessionTimeoutMs: SESSION_MS,
  rebalanceTimeoutMs: 30_000,
  protocolType: 'consumer',
  protocols: [{ name: 'range', metadata: Buffer.from('orders') }],
});
const commitOf = (offset: number) => [{ topicId: 'orders-1', partition: 0, offset, metadata: '' }];
const identityOf = ({ memberId, generation }: Pick<Joined, 'memberId' | 'generation'>) => ({
  memberId,
  generation,
  instanceId: null,
});

/** Joins the members, and assigns each its own name. */
const joinAndSync = async (coordinator: GroupCoordinator, ...names: readonly string[]): Promise<Joined[]> => {
  const joined = await time.until(Promise.all(names.map((name) => coordinator.join(GROUP, joinRequest(name)))));
  const assignments = names.map((name) => ({ memberId: name, assignment: Buffer.from(name) }));
  const synced = joined.map((member) =>
    coordinator.sync(GROUP, { ...identityOf(member), protocolType: null, protocol: null, assignments }),
  );
  expect((await time.until(Promise.all(synced))).map(({ assignment }) => assignment.toString())).toEqual(names);
  return joined;
};
const codeOf = (answer: Promise<unknown>): Promise<string> =>
  time.until(
    answer.then(
      () => 'ok',
      (error: { readonly code: string }) => error.code,
    ),
  );

describe('a group coordinator', () => {
  test('assigns partitions, stores commits, and evicts a member whose session times out', async () => {
    const coordinator = start();
    const [a, b] = await joinAndSync(coordinator, 'a', 'b');
    expect(await codeOf(coordinator.commit(GROUP, identityOf(b), commitOf(7)))).toBe('ok');
    expect(await store.offsets(GROUP)).toEqual(commitOf(7));
    for (let i = 0; i < 4; i++) {
      await time.advance(SESSION_MS / 3);
      await codeOf(coordinator.heartbeat(GROUP, identityOf(a)));
    }
    expect(await codeOf(coordinator.heartbeat(GROUP, identityOf(a)))).toBe('rebalancing');
    const again = await time.until(coordinator.join(GROUP, joinRequest('', 'a')));
    expect(again).toMatchObject({ generation: 2, members: [{ id: 'a' }] });
    expect(await codeOf(coordinator.commit(GROUP, identityOf(b), commitOf(8)))).toBe('unknown-member');
    expect(await codeOf(coordinator.commit(GROUP, identityOf(a), commitOf(8)))).toBe('stale-generation');
  });

  test('that takes over keeps the members and their generation', async () => {
    const lead = new FakeLeadership();
    const [a] = await joinAndSync(start(lead), 'a');
    lead.lose();
    const next = start();
    expect(await codeOf(next.heartbeat(GROUP, identityOf(a)))).toBe('ok');
    expect(await codeOf(next.commit(GROUP, identityOf(a), commitOf(3)))).toBe('ok');
  });

  test('that takes over evicts members that never send it a heartbeat', async () => {
    const lead = new FakeLeadership();
    await joinAndSync(start(lead), 'a');
    lead.lose();
    start();
    await time.advance(2 * SESSION_MS);
    expect((await store.read(GROUP)).record).toMatchObject({ members: [], generation: 2 });
  });

  test('that has lost leadership without noticing can change nothing', async () => {
    const lead = new FakeLeadership();
    const former = start(lead);
    const [a, b] = await joinAndSync(former, 'a', 'b');
    const next = start();
    expect(await codeOf(next.heartbeat(GROUP, identityOf(a)))).toBe('ok');
    expect(await codeOf(former.commit(GROUP, identityOf(a), commitOf(9)))).toBe('not-leader');
    lead.isConfirmed = false;
    for (let i = 0; i < 4; i++) {
      await time.advance(SESSION_MS / 3);
      expect(await codeOf(next.heartbeat(GROUP, identityOf(a)))).toBe('ok');
      expect(await codeOf(next.heartbeat(GROUP, identityOf(b)))).toBe('ok');
    }
    expect((await store.read(GROUP)).record).toMatchObject({ generation: 1, members: [{ id: 'a' }, { id: 'b' }] });
    expect(await store.offsets(GROUP)).toEqual([]);
  });

  test('that loses leadership answers pending joins with not-leader', async () => {
    const lead = new FakeLeadership();
    const joining = start(lead).join(GROUP, joinRequest('a'));
    await time.advance(50);
    lead.lose();
    expect(await codeOf(joining)).toBe('not-leader');
  });

  test('does not evict members because its own process was paused', async () => {
    const coordinator = start();
    const [a] = await joinAndSync(coordinator, 'a');
    // The clock advances while no timer runs.
    const pausedAtMs = time.monotonicMs();
    time.monotonicMs = () => pausedAtMs + 60_000;
    await time.advance(200);
    expect(await codeOf(coordinator.heartbeat(GROUP, identityOf(a)))).toBe('ok');
  });
});

test('a commit that is overtaken by a new generation is rejected as stale', async () => {
  const coordinator = start();
  const [a] = await joinAndSync(coordinator, 'a');
  const joining = coordinator.join(GROUP, joinRequest('b'));
  await codeOf(coordinator.heartbeat(GROUP, identityOf(a)));
  const again = coordinator.join(GROUP, joinRequest('', 'a'));
  const late = coordinator.commit(GROUP, identityOf(a), commitOf(5));
  expect(await codeOf(late)).toBe('stale-generation');
  await time.until(Promise.all([joining, again]));
  expect(await store.offsets(GROUP)).toEqual([]);
});

test('a non-member can commit only while the group is empty', async () => {
  const coordinator = start();
  const nonMember = { memberId: '', instanceId: null, generation: -1 };
  const commits = [1, 2, 3].map((offset) => codeOf(coordinator.commit(GROUP, nonMember, commitOf(offset))));
  expect(await Promise.all(commits)).toEqual(['ok', 'ok', 'ok']);
  expect(await store.offsets(GROUP)).toHaveLength(1);
  await joinAndSync(coordinator, 'a');
  expect(await codeOf(coordinator.commit(GROUP, nonMember, commitOf(4)))).toBe('unknown-member');
});

test('a coordinator that is closed during its periodic check leaves no timer', async () => {
  const coordinator = start();
  time.pass(100);
  coordinator.close();
  await time.advance(1000);
  expect(time.pendingTimers).toBe(0);
});
