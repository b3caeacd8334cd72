import { crc32 } from 'node:zlib';
import { isTidelineError, readU32, writeU32, type ErrorCode } from '#kernel';
import { DIRECTORY_VERSION, META_FILE, openDataDirectory } from '#storage';
import type { DiskSnapshot } from '../../../libs/storage/src/testing/index.js';
import type { Machine } from '../machine.js';
import { DATA } from '../machine-logs.js';
import { must } from '../violation.js';
import { Faults, SETTLED_MS } from './faults.js';

/** A node is started with a data directory that is in use, of another version, old or empty. */
export class DirectoryFaults extends Faults {
  private refuses(machine: Machine, code: ErrorCode): void {
    let rejection: unknown = null;
    try {
      openDataDirectory({
        fs: machine.disk,
        directory: DATA,
        rng: this.rng,
      }).close();
    } catch (error) {
      rejection = error;
    }
    must(
      isTidelineError(rejection, code),
      8,
      () => `the directory of node ${machine.id} was not refused with ${code} but: ${String(rejection)}`,
    );
  }

  /** Starts a second process in the directory of a running node. */
  secondProcess(): void {
    const machine = this.machine();
    if (machine === null) return;
    this.note(`a second process is started in the directory of node ${machine.id}`);
    this.refuses(machine, 'directory-locked');
  }

  /** Starts a program that is older than its data. It must refuse to start, and leave the data unchanged. */
  newerVersion(): void {
    const machine = this.machine();
    const path = `${DATA}/${META_FILE}`;
    if (machine === null || !machine.disk.files().includes(path)) return;
    const { disk } = machine;
    machine.kill();
    disk.forgetFailures();
    const before = disk.contents(path);
    const newer = Buffer.from(before);
    writeU32(newer, 4, readU32(before, 4) + DIRECTORY_VERSION);
    writeU32(newer, newer.length - 4, crc32(newer.subarray(0, newer.length - 4)));
    disk.overwrite(path, newer);
    this.note(`the data of node ${machine.id} are of a later version than its program`);
    const all = (): string =>
      disk
        .files()
        .map((name) => `${name} ${crc32(disk.contents(name))}`)
        .join('\n');
    const files = all();
    machine.start();
    must(!machine.isUp, 10, () => `node ${machine.id} starts with data of a later version`);
    must(all() === files, 10, () => `node ${machine.id} changes data of a later version`);
    disk.overwrite(path, before);
    this.restartLater(machine, this.between(50, 2000));
  }

  /** The victim loses its disk only once, and only if the cluster can do without it. */
  private mayLoseDisk(): boolean {
    const { world, victim } = this;
    const { swarm, machines } = world;
    if (swarm.voters < 3 || swarm.voters < swarm.nodes || swarm.everyMs.membership > 0) return false;
    if (victim.hasLostFirstDisk || victim.unusable !== null || world.queue.now < SETTLED_MS) return false;
    if (machines.some((machine) => machine !== victim && !machine.knows(victim))) return false;
    // A topic that is created later may get its only voter on the victim, and the streams cannot do without any of theirs.
    if ((world.streams ?? world.chain)?.operator.hasAllTopics === false) return false;
    return !world.topicFolders.isNeeded(victim.id);
  }

  /** An earlier state of the victim's disk, and its directory's count at that time. */
  private snapshot: { readonly disk: DiskSnapshot; readonly count: number } | null = null;

  /** Takes a snapshot of the disk, and restores it once all other nodes have seen a higher count: only they can detect the rollback. */
  olderDisk(): void {
    const { world, victim, snapshot } = this;
    if (!this.mayLoseDisk()) return;
    if (snapshot === null) {
      if (!victim.isUp) return;
      const { count } = victim.directory!.runs.news.own;
      victim.crash();
      this.snapshot = { disk: victim.disk.snapshot(), count };
      this.note(`node ${victim.id} loses power, and a snapshot of its disk is taken`);
      this.restartLater(victim, this.between(50, 1000));
      return;
    }
    const knows = ({ directory }: Machine): boolean =>
      directory?.runs.news.seen.some(({ node, count }) => node === victim.id && count > snapshot.count) === true;
    if (!world.machines.every((machine) => machine === victim || knows(machine))) return;
    this.note(`node ${victim.id} comes back with an older disk`);
    victim.replaceDisk(snapshot.disk);
    this.restartLater(victim, this.between(50, 1000));
  }

  /** Starts the node under its old id with an empty disk. */
  blankDisk(): void {
    const { victim } = this;
    if (!this.mayLoseDisk()) return;
    this.note(`node ${victim.id} comes back with an empty disk`);
    victim.replaceDisk();
    this.restartLater(victim, this.between(50, 1000));
  }
}
