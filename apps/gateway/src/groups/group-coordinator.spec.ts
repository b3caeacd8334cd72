import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import type { JoinRequest, Joined } from './consumer-group.js';
import { GroupCoordinator, type Leadership } from './group-coordinator.js';
import { MemoryGroupStore } from './testing/memory-group-store.js';

const GROUP = 'billing';
const SESSION_MS = 10_000;

/** Leadership under a test's control. A paused node believes for a while that it still leads. */
class Lead implements Leadership {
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

const start = (leadership: Leadership = new Lead()): GroupCoordinator => {
  const coordinator = new GroupCoordinator({ store, leadership, time: { clock: time, scheduler: time } });
  running.push(coordinator);
  return coordinator;
};
const joinOf = (name: string, memberId = ''): JoinRequest => ({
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
const speakerOf = ({ memberId, generation }: Pick<Joined, 'memberId' | 'generation'>) => ({
  memberId,
  generation,
  instanceId: null,
});

/** Joins the members, and assigns each its own name. */
const enter = async (coordinator: GroupCoordinator, ...names: readonly string[]): Promise<Joined[]> => {
  const joined = await time.until(Promise.all(names.map((name) => coordinator.join(GROUP, joinOf(name)))));
  const assignments = names.map((name) => ({ memberId: name, assignment: Buffer.from(name) }));
  const synced = joined.map((member) =>
    coordinator.sync(GROUP, { ...speakerOf(member), protocolType: null, protocol: null, assignments }),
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

describe('a coordinator', () => {
  test('shares out, takes offsets, and gives the place of a silent member to the others', async () => {
    const coordinator = start();
    const [a, b] = await enter(coordinator, 'a', 'b');
    expect(await codeOf(coordinator.commit(GROUP, speakerOf(b), commitOf(7)))).toBe('ok');
    expect(await store.offsets(GROUP)).toEqual(commitOf(7));
    for (let i = 0; i < 4; i++) {
      await time.advance(SESSION_MS / 3);
      await codeOf(coordinator.heartbeat(GROUP, speakerOf(a)));
    }
    expect(await codeOf(coordinator.heartbeat(GROUP, speakerOf(a)))).toBe('rebalancing');
    const again = await time.until(coordinator.join(GROUP, joinOf('', 'a')));
    expect(again).toMatchObject({ generation: 2, members: [{ id: 'a' }] });
    expect(await codeOf(coordinator.commit(GROUP, speakerOf(b), commitOf(8)))).toBe('unknown-member');
    expect(await codeOf(coordinator.commit(GROUP, speakerOf(a), commitOf(8)))).toBe('stale-generation');
  });

  test('that takes over goes on with the members and their generation', async () => {
    const lead = new Lead();
    const [a] = await enter(start(lead), 'a');
    lead.lose();
    const next = start();
    expect(await codeOf(next.heartbeat(GROUP, speakerOf(a)))).toBe('ok');
    expect(await codeOf(next.commit(GROUP, speakerOf(a), commitOf(3)))).toBe('ok');
  });

  test('that takes over misses members of which it never heard', async () => {
    const lead = new Lead();
    await enter(start(lead), 'a');
    lead.lose();
    start();
    await time.advance(2 * SESSION_MS);
    expect((await store.read(GROUP)).record).toMatchObject({ members: [], generation: 2 });
  });

  test('that has lost the lead and does not know it can change nothing', async () => {
    const lead = new Lead();
    const former = start(lead);
    const [a, b] = await enter(former, 'a', 'b');
    const next = start();
    expect(await codeOf(next.heartbeat(GROUP, speakerOf(a)))).toBe('ok');
    expect(await codeOf(former.commit(GROUP, speakerOf(a), commitOf(9)))).toBe('not-leader');
    lead.isConfirmed = false;
    for (let i = 0; i < 4; i++) {
      await time.advance(SESSION_MS / 3);
      expect(await codeOf(next.heartbeat(GROUP, speakerOf(a)))).toBe('ok');
      expect(await codeOf(next.heartbeat(GROUP, speakerOf(b)))).toBe('ok');
    }
    expect((await store.read(GROUP)).record).toMatchObject({ generation: 1, members: [{ id: 'a' }, { id: 'b' }] });
    expect(await store.offsets(GROUP)).toEqual([]);
  });

  test('that loses the lead while members join sends them elsewhere', async () => {
    const lead = new Lead();
    const joining = start(lead).join(GROUP, joinOf('a'));
    await time.advance(50);
    lead.lose();
    expect(await codeOf(joining)).toBe('not-leader');
  });

  test('whose process stood still hears the members before it gives them up', async () => {
    const coordinator = start();
    const [a] = await enter(coordinator, 'a');
    // The clock advances while no timer runs.
    const ran = time.monotonicMs();
    time.monotonicMs = () => ran + 60_000;
    await time.advance(200);
    expect(await codeOf(coordinator.heartbeat(GROUP, speakerOf(a)))).toBe('ok');
  });
});

test('a commit that is overtaken by a new generation is not taken, whenever it began', async () => {
  const coordinator = start();
  const [a] = await enter(coordinator, 'a');
  const joining = coordinator.join(GROUP, joinOf('b'));
  await codeOf(coordinator.heartbeat(GROUP, speakerOf(a)));
  const again = coordinator.join(GROUP, joinOf('', 'a'));
  const late = coordinator.commit(GROUP, speakerOf(a), commitOf(5));
  expect(await codeOf(late)).toBe('stale-generation');
  await time.until(Promise.all([joining, again]));
  expect(await store.offsets(GROUP)).toEqual([]);
});

test('a consumer that is no member commits as long as there are none', async () => {
  const coordinator = start();
  const nobody = { memberId: '', instanceId: null, generation: -1 };
  const commits = [1, 2, 3].map((offset) => codeOf(coordinator.commit(GROUP, nobody, commitOf(offset))));
  expect(await Promise.all(commits)).toEqual(['ok', 'ok', 'ok']);
  expect(await store.offsets(GROUP)).toHaveLength(1);
  await enter(coordinator, 'a');
  expect(await codeOf(coordinator.commit(GROUP, nobody, commitOf(4)))).toBe('unknown-member');
});

test('a coordinator that is closed while it looks after its groups does not go on', async () => {
  const coordinator = start();
  time.pass(100);
  coordinator.close();
  await time.advance(1000);
  expect(time.pendingTimers).toBe(0);
});
