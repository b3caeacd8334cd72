import { randomBelow, randomChance } from '#kernel';
import { Faults, SETTLED_MS } from './faults.js';

/** Disks fail, fill up, and corrupt their contents. */
export class DiskFaults extends Faults {
  diskError(): void {
    const machine = this.machine();
    if (machine === null) return;
    const kind = randomBelow(this.rng, 4);
    if (kind === 0) machine.disk.failNextRead('EIO');
    else if (kind === 1) machine.disk.failNextSync('EIO');
    else machine.disk.failNextWrite('EIO');
    this.note(`the disk of node ${machine.id} fails its next ${['read', 'sync', 'write', 'write'][kind]}`);
    if (randomChance(this.rng, 0.3)) {
      // The power fails shortly afterwards.
      this.later(this.between(1, 300), () => {
        if (machine.isUp) machine.crash();
      });
    }
    this.restartLater(machine, this.between(1000, 5000));
    this.restartLater(machine, 7000);
  }

  diskStall(): void {
    const machine = this.machine();
    if (machine === null) return;
    const { faults } = machine.disk;
    const ms = this.between(100, 1500);
    this.note(`the disk of node ${machine.id} takes ${ms.toFixed(0)} ms`);
    faults.stallRate = 1;
    faults.stallMs = ms;
    this.later(this.between(500, 4000), () => {
      faults.stallRate = 0;
    });
  }

  diskFull(): void {
    const machine = this.machine();
    if (machine === null) return;
    const { disk } = machine;
    this.note(`the disk of node ${machine.id} is nearly full`);
    disk.faults.capacityBytes = disk.usedBytes + randomBelow(this.rng, 40_000);
    this.later(this.between(1000, 6000), () => {
      disk.faults.capacityBytes = Number.MAX_SAFE_INTEGER;
      if (!machine.isUp) machine.start();
    });
  }

  /**
   * Damages only bytes that were written some seconds ago. A loss at the very end of a log, before its watermark is written,
   * looks like a write that never happened, and no protocol survives a disk that takes back its last sync.
   */
  corruption(): void {
    const { victim } = this;
    const { disk, life } = victim;
    if (!this.mayDamageVictim() || disk.faults.stallRate > 0) return;
    const files = new Map<string, number>();
    for (const path of disk.files()) {
      if (!/\.(log|index|timeindex|checkpoint|snap)$|\/state$/.test(path)) continue;
      const bytes = disk.durableBytes(path);
      let end = bytes?.length ?? 0;
      while (end > 0 && bytes![end - 1] === 0) end--;
      if (end > 0) files.set(path, end);
    }
    this.later(SETTLED_MS, () => {
      if (victim.life === life && !this.world.queue.isPaused(victim.id)) this.damage(files);
    });
  }

  private damage(files: ReadonlyMap<string, number>): void {
    const { victim, rng } = this;
    const { disk } = victim;
    const present = new Set(disk.files());
    const paths = [...files.keys()].filter((path) => present.has(path));
    if (paths.length === 0) return;
    const logs = paths.filter((path) => path.endsWith('.log'));
    const path = randomChance(rng, 0.6) && logs.length > 0 ? this.any(logs) : this.any(paths);
    const end = Math.min(files.get(path)!, disk.durableBytes(path)?.length ?? 0);
    if (end < 64) return;
    victim.hasBadDisk = true;
    victim.snapshotFiles.damaged(path);
    const position = randomBelow(rng, end);
    const pages = Math.floor(end / 4096);
    const page = randomBelow(rng, Math.max(1, pages));
    const kind = pages === 0 ? 2 : randomBelow(rng, 5);
    if (kind === 0) {
      if (disk.restoreStalePage(path, page)) this.note(`page ${page} of ${path} on node ${victim.id} is stale`);
    } else if (kind === 1) {
      const from = this.any(logs.length > 0 ? logs : paths);
      if (from === path || files.get(from)! < 4096 || (disk.durableBytes(from)?.length ?? 0) < 4096) return;
      this.note(`a page of ${from} turns up as page ${page} of ${path} on node ${victim.id}`);
      disk.misdirect({ path: from, position: 0 }, { path, position: page * 4096 }, 4096);
    } else {
      this.note(`a bit flips at ${position} of ${path} on node ${victim.id}`);
      disk.flipBit(path, position, randomBelow(rng, 8));
    }
    if (randomChance(rng, 0.7)) {
      this.later(this.between(0, 1000), () => {
        if (!victim.isUp) return;
        this.note(`the process of node ${victim.id} is killed`);
        victim.kill();
        this.restartLater(victim, this.between(50, 1000));
      });
    }
  }

  /** Removes the folder of one partition, and leaves the rest of the disk as it is. */
  lostFolder(): void {
    const { world, victim } = this;
    const { directory, controller, disk } = victim;
    if (!victim.isUp || victim.hasLostFirstDisk || !controller) return;
    const { createdUpTo } = directory!;
    const settled = directory!.copies().filter(({ group, name }) => {
      const namedAt = controller.metadata.copyNamedAt(group, name);
      return namedAt !== undefined && namedAt <= createdUpTo && world.topicFolders.canLoseCopy(group);
    });
    if (settled.length === 0) return;
    const { group, name } = this.any(settled);
    const folder = `${directory!.groupDirectory(group, name)}/`;
    this.note(`node ${victim.id} loses ${folder}`);
    victim.hasBadDisk = true;
    victim.kill();
    for (const path of disk.files()) if (path.startsWith(folder)) disk.lose(path);
    this.restartLater(victim, this.between(50, 1000));
  }
}
