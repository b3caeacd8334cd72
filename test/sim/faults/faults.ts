import { randomChance, type Rng } from '#kernel';
import type { Machine } from '../machine.js';
import { between, oneOf } from '../swarm.js';
import type { World } from '../world.js';

/** The log's watermark covers writes that are older than this. */
export const SETTLED_MS = 3000;

/** The state that all faults of a run share. */
export interface Scene {
  readonly world: World;
  readonly rng: Rng;
  /** The only machine whose disk may be corrupted, so that there is always a good copy. */
  readonly victim: Machine;
  isOver: boolean;
}

/** The base of a family of faults. A subclass has one method for each fault, named as in `swarm.ts`. */
export abstract class Faults {
  protected readonly world: World;
  protected readonly rng: Rng;
  protected readonly victim: Machine;

  constructor(private readonly scene: Scene) {
    ({ world: this.world, rng: this.rng, victim: this.victim } = scene);
  }

  protected any<T>(list: readonly T[]): T {
    return oneOf(this.rng, list);
  }

  protected between(min: number, max: number): number {
    return between(this.rng, min, max);
  }

  protected note(text: string): void {
    this.world.trace.note(text);
  }

  protected later(ms: number, task: () => void): void {
    this.world.queue.after(ms, 0, () => {
      if (!this.scene.isOver) task();
    });
  }

  protected restartLater(machine: Machine, ms: number): void {
    this.later(ms, () => {
      if (!machine.isUp) machine.start();
    });
  }

  /** Kills the process within a moment, and starts it again. */
  protected restartSoon(machine: Machine): void {
    this.later(this.between(0, 300), () => {
      if (!machine.isUp) return;
      this.note(`the process of node ${machine.id} is killed`);
      machine.kill();
      this.restartLater(machine, this.between(50, 500));
    });
  }

  protected mayDamageVictim(): boolean {
    const { world, victim } = this;
    // With fewer than three voters, or voters that change, one bad disk may be one too many.
    if (world.swarm.voters < 3 || world.swarm.everyMs.membership > 0) return false;
    return victim.isUp && !victim.hasLostFirstDisk && !world.topicFolders.isNeeded(victim.id);
  }

  /** Picks a running machine: a leader half of the time, since faults on leaders test more. */
  protected machine(): Machine | null {
    const { up } = this.world;
    if (up.length === 0) return null;
    const leader = this.world.leader(this.any(this.world.groups));
    return leader !== null && randomChance(this.rng, 0.5) ? leader : this.any(up);
  }
}
