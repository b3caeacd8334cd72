import { randomBelow, randomChance } from '#kernel';
import { Faults } from './faults.js';

/** Processes end or stand still, machines lose power, and clocks are set. */
export class ProcessFaults extends Faults {
  crash(): void {
    const machine = this.machine();
    if (machine === null) return;
    this.note(`node ${machine.id} loses power`);
    machine.crash();
    this.restartLater(machine, this.between(50, 5000));
  }

  kill(): void {
    const machine = this.machine();
    if (machine === null) return;
    this.note(`the process of node ${machine.id} is killed`);
    machine.kill();
    this.restartLater(machine, this.between(50, 3000));
  }

  crashAtOperation(): void {
    const machine = this.machine();
    if (machine === null) return;
    machine.disk.crashAtOperation = machine.disk.operations + 1 + randomBelow(this.rng, 40);
    this.restartLater(machine, this.between(1000, 5000));
    // Half of the time the node crashes again while it recovers.
    if (randomChance(this.rng, 0.5)) {
      this.later(900, () => {
        if (!machine.isUp && machine.unusable === null) {
          if (machine.disk.isDown) machine.disk.restart();
          machine.disk.crashAtOperation = machine.disk.operations + 1 + randomBelow(this.rng, 15);
          machine.start();
        }
      });
      this.restartLater(machine, 6000);
    }
  }

  crashAll(): void {
    this.note('all nodes lose power');
    for (const machine of this.world.up) {
      machine.crash();
      this.restartLater(machine, this.between(50, 3000));
    }
  }

  /** Restarts one node, or all at once, at new addresses. */
  addresses(): void {
    const one = this.machine();
    if (one === null) return;
    for (const machine of randomChance(this.rng, 0.3) ? this.world.up : [one]) {
      machine.kill();
      machine.move();
      this.note(`node ${machine.id} moves to ${machine.address}`);
      this.restartLater(machine, this.between(50, 3000));
    }
  }

  pause(): void {
    const machine = this.machine();
    if (machine === null) return;
    const ms = this.between(200, 4000);
    this.note(`node ${machine.id} stands still for ${ms.toFixed(0)} ms`);
    this.world.queue.pause(machine.id, ms);
  }

  clockJump(): void {
    const machine = this.machine();
    if (machine === null) return;
    const far = randomChance(this.rng, 0.2) ? 3_600_000 : 10_000;
    const ms = Math.floor(this.between(-far, far));
    // All clocks jump together when their time server is wrong.
    const jumping = randomChance(this.rng, 0.3) ? this.world.machines : [machine];
    for (const each of jumping) {
      each.wallOffsetMs += ms;
      this.note(`the clock of node ${each.id} is off by ${each.wallOffsetMs} ms`);
    }
  }

  /** Sets the clock of a leader alone: its stamps must not go back, nor run ahead of its successor's. */
  leaderClockStep(): void {
    const leader = this.world.leader(this.any(this.world.groups));
    if (leader === null) return;
    const ms = Math.floor(this.between(-3000, 3000));
    leader.wallOffsetMs += ms;
    this.note(`the clock of the leader, node ${leader.id}, steps by ${ms} ms`);
  }
}
