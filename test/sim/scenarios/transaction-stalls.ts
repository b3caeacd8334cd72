import { GROUPS_TOPIC, type GroupId } from '#kernel';
import type { Attempt } from '../checkers/whole-transactions.js';
import type { Machine } from '../machine.js';
import type { Script } from '../run.js';
import { sendBalance, sendPayments } from '../transactions/applications.js';
import { BALANCES } from '../transactions/topics.js';
import type { Transactions } from '../transactions/transactions.js';
import { must } from '../violation.js';
import { until } from './split-steps.js';
import { others } from './stage.js';
import { TRANSACTION_STEPS } from './transactions.js';

const WAIT_MS = 20_000;
const LONG_TIMEOUT_MS = 60_000;
/** Longer than two listings of the sweep, and than a member's session. */
const STALL_MS = 3000;

const groupsLog = ({ world }: Transactions): GroupId => until(world, GROUPS_TOPIC, 'known', () => true).partitions[0];

export const coordinatorOf = (run: Transactions): Machine => {
  const leader = (): Machine | null => run.world.leader(groupsLog(run));
  run.within(
    WAIT_MS,
    27,
    () => 'no node coordinates',
    () => leader() !== null,
  );
  return leader()!;
};

export const restart = (machines: readonly Machine[]): void => {
  for (const machine of machines) machine.crash();
  for (const machine of machines) machine.start();
};

/** Opens a transaction with records in two topics. Returns the function that ends it, after it has sent this many more balances. */
const opened = (run: Transactions, id: string, { commits = true, timeoutMs = LONG_TIMEOUT_MS } = {}) => {
  const producer = Object.assign(run.producer(id), { timeoutMs });
  const count = run.topics.countOf(BALANCES);
  let goOn: ((balances: number) => void) | null = null;
  const work = async (attempt: Attempt): Promise<void> => {
    await sendPayments(run, producer, attempt, run.world.rng);
    await sendBalance(run, producer, attempt, count);
    for (let left = await new Promise<number>((resolve) => (goOn = resolve)); left > 0; left--)
      await sendBalance(run, producer, attempt, count);
  };
  const ended = producer.prepare().then(() => producer.transact(work, commits));
  run.within(
    WAIT_MS,
    27,
    () => `${id} opens no transaction`,
    () => goOn !== null,
  );
  return (balances = 0): boolean => {
    goOn!(balances);
    const isCommitted = run.finish(`the transaction of ${id}`, ended);
    // A new epoch aborts what a failure has left open.
    run.finish(`the recovery of ${id}`, producer.prepare());
    return isCommitted;
  };
};

export const untilHeld = (run: Transactions): void =>
  run.within(
    WAIT_MS,
    27,
    () => 'the coordinator does not take the step',
    () => run.faults.held.length > 0,
  );

/** The offsets of a member are stored only after its session has run out, and another member has taken over. */
const lateOffsets = (run: Transactions): void => {
  const release = run.faults.hold('a write', '/copiers/copier-1","value"');
  untilHeld(run);
  run.world.run(STALL_MS - 500);
  release();
  run.serves();
};

/** A copier's commit is decided, and its markers wait while another member takes over. Then the coordinator is lost. */
const lateMarkers = (run: Transactions): void => {
  const release = run.faults.hold('a marker', '"topic":"copies"', '"step":"commit"');
  untilHeld(run);
  run.world.run(STALL_MS);
  restart([coordinatorOf(run)]);
  run.faults.held.length = 0;
  release();
  run.serves();
};

/** A coordinator does not hear of its successor, and goes on listing the open transactions. */
const deafCoordinator = (run: Transactions): void => {
  const { world } = run;
  // Any write would tell it, so it must have stored the last ends.
  world.run(1500);
  const deposed = coordinatorOf(run);
  const hear = run.faults.deafen(deposed);
  deposed.group(groupsLog(run))!.transferLeadership(others(world, deposed)[0].id, () => undefined);
  world.run(300);
  const end = opened(run, 'patient');
  world.run(STALL_MS);
  must(end(), 77, 'a transaction fails beside a deposed coordinator');
  hear();
};

/** A topic is split and the power fails while two transactions are open. One commits, and the other sends keys that have moved. */
const splitWhileOpen = (run: Transactions): void => {
  const { world, topics } = run;
  const [endEarly, endStale] = [opened(run, 'early'), opened(run, 'stale', { commits: false })];
  topics.split(BALANCES);
  until(world, BALANCES, 'split', ({ partitions }) => partitions.length > 1);
  restart(world.machines);
  coordinatorOf(run);
  world.run(1000);
  endStale(8);
  must(endEarly(), 77, 'a transaction does not outlast a split and a restart');
};

/** All disks fill up behind a transaction whose producer has died, and the coordinator restarts. Trimming waits for its abort. */
const fullWhileOpen = (run: Transactions): void => {
  const { world } = run;
  opened(run, 'dead', { timeoutMs: 2000 });
  // The disks only report that they are full, since the simulator's reserve is too small for a few new segments.
  const repairs = world.machines.map(({ disk }) => {
    const roomSync = disk.roomSync.bind(disk);
    disk.roomSync = (...asked) => ({ ...roomSync(...asked), free: 0 });
    return () => void (disk.roomSync = roomSync);
  });
  world.run(1000);
  const coordinator = coordinatorOf(run);
  must(coordinator.group(groupsLog(run))!.appends.storageFull() !== null, 77, 'the disks are not full');
  coordinator.kill();
  world.run(300);
  coordinator.start();
  run.untilNoneIsOpen();
  for (const repair of repairs) repair();
};

/** The orders of events that random faults seldom reach, one after the other. */
export const TRANSACTION_STALLS: Script = {
  swarm: (given) => {
    const swarm = TRANSACTION_STEPS.swarm(given);
    // The checker of log time then expects full disks, which the nemesis still never causes.
    return { ...swarm, everyMs: { ...swarm.everyMs, diskFull: Number.MAX_SAFE_INTEGER } };
  },
  play(world) {
    const run = world.transactions!;
    run.serves();
    lateOffsets(run);
    lateMarkers(run);
    run.isIdle = true;
    run.finish('a stray transaction', run.openStray());
    run.untilNoneIsOpen();
    deafCoordinator(run);
    splitWhileOpen(run);
    fullWhileOpen(run);
    run.isIdle = false;
  },
};
