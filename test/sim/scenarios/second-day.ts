import { META_GROUP } from '#kernel';
import type { Machine } from '../machine.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { elected, joined, others, serves, settled, withAutomaticPlacement } from './stage.js';

/** Asks once, through another node, whether the machine may stop. A failed request is a no. */
const mayStop = (world: World, { id: node }: Machine): boolean => {
  let answer: boolean | null = null;
  world.up
    .find(({ id }) => id !== node)!
    .commandLog!.controller.mayStop({ node })
    .then(
      ({ reasons }) => (answer = reasons.length === 0),
      () => (answer = false),
    );
  must(
    world.runUntil(() => answer !== null, 20_000),
    27,
    'may-stop is not answered',
  );
  return answer!;
};

/** Crashes the machine, and checks that the others commit without it. */
const goesOnWithout = (world: World, machine: Machine, invariant: 63 | 64): void => {
  machine.crash();
  const isLed = (): boolean => [META_GROUP, ...world.groups].every((group) => world.leader(group) !== null);
  world.run(4000);
  must(world.runUntil(isLed, 10_000), invariant, `the cluster does not go on without node ${machine.id}`);
  serves(world, 2000);
};

/** 63: an operator who does not wait for restarts stops each node as soon as the cluster allows it. */
export const HASTY_RESTARTS: Script = {
  swarm: withAutomaticPlacement(3),
  play(world) {
    elected(world);
    world.run(3000);
    const leader = world.leader(META_GROUP)!;
    const [first, second] = others(world, leader);
    // The stopped node still has its lease.
    first.crash();
    if (mayStop(world, second)) goesOnWithout(world, second, 63);
    let stopped = first;
    for (const machine of [second, leader]) {
      stopped.start();
      let attempts = 0;
      while (!mayStop(world, machine)) must(++attempts < 10, 27, `node ${machine.id} may never stop`);
      goesOnWithout(world, machine, 63);
      stopped = machine;
    }
    stopped.start();
  },
};

/** 64: a node returns with an empty disk, and the next one is stopped in the moment in which it calls itself ready. */
export const TAKEOVER: Script = {
  swarm: withAutomaticPlacement(3, 2),
  play(world) {
    const lost = elected(world);
    world.run(3000);
    const [next] = others(world, lost);
    lost.replaceDisk();
    const heir = joined(world, lost);
    must(
      world.runUntil(() => heir.hasTakenOver, 30_000),
      27,
      'the takeover does not end',
    );
    goesOnWithout(world, next, 64);
    next.start();
    settled(world);
  },
};
