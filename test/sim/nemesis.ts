import type { Rng } from '#kernel';
import { ArchiveFaults } from './faults/archive-faults.js';
import { DirectoryFaults } from './faults/directory-faults.js';
import { DiskFaults } from './faults/disk-faults.js';
import type { Faults, Scene } from './faults/faults.js';
import { JournalFaults } from './faults/journal-faults.js';
import { NetworkFaults } from './faults/network-faults.js';
import { OperatorFaults } from './faults/operator-faults.js';
import { ProcessFaults } from './faults/process-faults.js';
import { SnapshotFaults } from './faults/snapshot-faults.js';
import { FAULT_KINDS, between, oneOf, type FaultKind } from './swarm.js';
import type { World } from './world.js';

/** A service manager starts a process again after this time. */
const RESTART_MS = 500;

/** Every fault has a method in one of these classes. */
type AllFaults = ProcessFaults &
  NetworkFaults &
  DiskFaults &
  JournalFaults &
  DirectoryFaults &
  OperatorFaults &
  SnapshotFaults &
  ArchiveFaults;

/** Injects faults at the swarm's rates until it is stopped, and then heals them. */
export class Nemesis {
  readonly done: { [K in FaultKind]?: number } = {};
  private readonly scene: Scene;
  private readonly operators: OperatorFaults;
  private readonly faults: readonly Faults[];

  constructor(
    private readonly world: World,
    rng: Rng,
  ) {
    const scene = { world, rng, victim: oneOf(rng, world.machines), isOver: false };
    this.scene = scene;
    this.operators = new OperatorFaults(scene);
    this.faults = [
      new ProcessFaults(scene),
      new NetworkFaults(scene),
      new DiskFaults(scene),
      new JournalFaults(scene),
      new DirectoryFaults(scene),
      new SnapshotFaults(scene),
      new ArchiveFaults(scene),
      this.operators,
    ];
    for (const kind of FAULT_KINDS) if (world.swarm.everyMs[kind] > 0) this.plan(kind);
  }

  private plan(kind: FaultKind): void {
    const { world, scene } = this;
    const mean = world.swarm.everyMs[kind];
    world.queue.after(between(scene.rng, 0, 2 * mean), 0, () => {
      if (scene.isOver) return;
      this.done[kind] = (this.done[kind] ?? 0) + 1;
      (this.faults.find((faults) => kind in faults) as AllFaults)[kind]();
      this.plan(kind);
    });
  }

  /** Heals all faults. Machines whose disks are beyond repair stay down. */
  stop(): void {
    const { world } = this;
    this.scene.isOver = true;
    world.trace.note('no more faults');
    world.network.calm();
    for (const database of world.archives) database.isAway = database.isBeingRestored = false;
    for (const machine of world.machines) {
      const { disk } = machine;
      world.queue.resume(machine.id);
      disk.crashAtOperation = null;
      disk.faults.stallRate = 0;
      disk.faults.capacityBytes = Number.MAX_SAFE_INTEGER;
      disk.forgetFailures();
      if (!machine.isUp) machine.start();
    }
    this.keepUp();
  }

  /** Starts processes again that a late fault has ended, like a service manager. */
  private keepUp(): void {
    this.world.queue.after(RESTART_MS, 0, () => {
      for (const machine of this.world.machines) {
        if (!machine.isUp) machine.start();
        // An operator replaces the nodes that will not come back.
        if (!machine.isLost || this.world.swarm.copies === 'all') continue;
        this.operators.deleteTopicsThatWaitFor(machine);
        this.operators.wish(machine, 'replace');
      }
      this.keepUp();
    });
  }
}
