import type { MsLeft } from '#kernel';
import { batchIsMarker, batchMarker, encodeMarker } from '#wire';
import type { RunningView } from '../../../apps/materializer/src/derived/running-view.js';
import { EPOCH_MS, type Machine } from '../machine.js';
import type { Script } from '../run.js';
import { between, oneOf } from '../swarm.js';
import type { Transactions } from '../transactions/transactions.js';
import { LABORIOUS, TRANSFER_VIEWS, TRANSFER_VIEW_NAMES, VAULTS, WALLETS } from '../transactions/transfer-views.js';
import type { Transfers } from '../transactions/transfers.js';
import { must, quietly } from '../violation.js';
import type { World } from '../world.js';
import { others } from './stage.js';
import { coordinatorOf, restart, untilHeld } from './transaction-stalls.js';
import { TRANSACTIONS_UNDER_FAULTS, TRANSACTION_STEPS } from './transactions.js';

const WAIT_MS = 30_000;
const STEPS_MS = 6000;
const SLOW_TURN_MS = 5;
const HURRIED_THINK_MS_MAX = 30;
/** The publications of all hosts together. */
const SLOW_PUBLICATIONS = 8;
/** Runs double while a view is behind, so it needs about as many of one input as the number of waiting rounds has binary digits. */
const RUNS_MAX = 16;
const COMMIT = '"step":"commit"';

/** Lets the derived views of a process take only their shortest turns, with a pause before each. Returns the function that ends this. */
const slowDown = ({ queue }: World, machine: Machine): (() => void) => {
  const { life, id, views } = machine;
  const { parts } = views!.derived;
  const { share } = parts;
  const begin = (): MsLeft => () => 0;
  const run = (step: (left: MsLeft) => void): unknown =>
    queue.after(SLOW_TURN_MS, id, () => machine.life === life && step(begin()));
  Object.assign(parts, { share: { begin, run } });
  return () => void Object.assign(parts, { share });
};

/** 91: a view that cannot keep up with the writers still publishes after a bounded number of runs. */
const overloadedView = (run: Transactions, transfers: Transfers): void => {
  const { world } = run;
  /** Each host's last published offset, and the offsets at which each input has ended a run since. */
  const waits = new Map<RunningView, { readonly offset: number; readonly runEnds: Set<number>[] }>();
  let publications = 0;
  const count = (view: RunningView): void => {
    const { plan, inputs, result } = view.dataflow;
    if (plan.definition.name !== LABORIOUS) return;
    const { offset } = result.partitions.get(0)!;
    if (waits.get(view)?.offset !== offset) {
      waits.set(view, { offset, runEnds: inputs.map(() => new Set()) });
      publications++;
    }
    const runs = Math.max(...waits.get(view)!.runEnds.map((ends, i) => ends.add(inputs[i].offset).size));
    quietly(() =>
      must(runs <= RUNS_MAX, 91, `a slow view has applied ${RUNS_MAX} runs of one input, and published none`),
    );
  };
  const countings = world.up.map(({ views }) => views!.derived.parts.worked.subscribe(count));
  const [{ thinkMsMax }, speedUps] = [transfers, world.up.map((machine) => slowDown(world, machine))];
  transfers.thinkMsMax = HURRIED_THINK_MS_MAX;
  // The first publications come before the view has fallen behind.
  world.run(1000);
  publications = 0;
  run.within(
    WAIT_MS,
    91,
    () => `a slow view has published only ${publications} times`,
    () => publications >= SLOW_PUBLICATIONS,
  );
  transfers.thinkMsMax = thinkMsMax;
  for (const counting of countings) counting.unsubscribe();
  for (const speedUp of speedUps) speedUp();
};

/** A round is decided, and its coordinator is lost before any marker. */
const inheritedRound = (run: Transactions): void => {
  const release = run.faults.hold('a marker', COMMIT);
  untilHeld(run);
  restart([coordinatorOf(run)]);
  run.faults.held.length = 0;
  release();
};

/** One topic has a round's marker and a snapshot after it, while the other waits for its marker. Stale reads answer, and a host restarts. */
const restartWithinRound = (run: Transactions, transfers: Transfers): void => {
  const { world, caller } = run;
  const release = run.faults.hold('a marker', COMMIT, `"topic":"${VAULTS}"`);
  untilHeld(run);
  world.run(world.swarm.snapshotEveryMs + 500);
  for (const view of TRANSFER_VIEW_NAMES) run.finish('a stale read', transfers.read(caller, 'stale', view, 'retried'));
  restart([oneOf(world.rng, others(world, coordinatorOf(run)))]);
  world.run(1000);
  release();
};

/**
 * A copy of an earlier round's marker arrives after a round's records, and then a record of a transaction that stays open. Readers stop
 * at that record, and so between the two markers.
 */
const lateMarker = (run: Transactions): void => {
  const { world, topics, logs } = run;
  const release = run.faults.hold('a marker', COMMIT);
  untilHeld(run);
  for (const [partition, group] of topics.groupsOf(WALLETS).entries()) {
    const target = { topic: WALLETS, partition };
    const earlier = world.record(group).committed.findLast(({ bytes }) => batchIsMarker(bytes!));
    if (earlier === undefined || logs.openIn(group).length === 0) continue;
    const marker = encodeMarker(batchMarker(earlier.bytes!), EPOCH_MS);
    run.finish('a late marker', world.up[0].commandLog!.append(target, marker));
    run.finish('a stray transaction', run.openStray(target));
  }
  release();
};

/** Coordinators fail, both topics are split, and one host's views are slow in the second half. */
const atRandom = (run: Transactions, ms: number): void => {
  const { world, topics } = run;
  const { rng, queue } = world;
  const sometime = (act: () => unknown): unknown => queue.after(between(rng, 0, ms), 0, act);
  run.actAtRandom(ms);
  // Gateways remember an old count by their wall clocks.
  if (world.swarm.everyMs.clockJump === 0) for (const name of [WALLETS, VAULTS]) sometime(() => topics.split(name));
  world.run(ms / 2);
  const slow = world.up.find(({ views }) => views !== null);
  const speedUp = slow && slowDown(world, slow);
  world.run(ms / 2);
  speedUp?.();
};

/** On a good network, the orders of events that random faults seldom reach come one after the other. Then coordinators fail at random. */
export const TRANSACTION_VIEWS: Script = {
  // With four nodes, views read some partitions through the feeds of other hosts. With three they read rows in place.
  swarm: (given) => {
    const nodes = given.nodes > 3 ? 4 : 3;
    return { ...TRANSACTION_STEPS.swarm(given), nodes, voters: nodes, moreViews: TRANSFER_VIEWS };
  },
  play(world) {
    const run = world.transactions!;
    // A stray transaction is aborted only in a cluster that has had one of Kafka's.
    run.serves();
    const transfers = run.startTransfers();
    run.isIdle = true;
    for (const story of [overloadedView, lateMarker, inheritedRound, restartWithinRound]) {
      transfers.untilViewsMove();
      world.trace.note(`the story ${story.name} begins`);
      story(run, transfers);
    }
    atRandom(run, STEPS_MS);
    run.isIdle = false;
  },
};

/** The same views under the faults of the seed. */
export const TRANSACTION_VIEWS_UNDER_FAULTS: Script = {
  swarm: (given) => ({ ...TRANSACTIONS_UNDER_FAULTS.swarm(given), moreViews: TRANSFER_VIEWS }),
  play(world) {
    const run = world.transactions!;
    run.startTransfers();
    run.isIdle = true;
    atRandom(run, world.swarm.safetyMs);
    run.isIdle = false;
  },
};
