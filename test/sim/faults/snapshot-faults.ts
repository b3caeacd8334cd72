import { dirname } from 'node:path';
import { randomBelow, randomChance } from '#kernel';
import { notePathOf } from '#snapshots';
import { SNAPSHOTS, SNAPSHOTS_KEPT } from '../checkers/snapshot-files.js';
import { PASSING_ERRORS, passingErrorOf } from '../passing-errors.js';
import { Faults } from './faults.js';

/** With `anything`, every call fails, as it does in a folder that belongs to another user. */
const UNREADABLE = [
  'snapshots',
  'present snapshots',
  'newest snapshots',
  'notes',
  'folders',
  'files',
  'anything',
] as const;

/** Snapshots and their notes are damaged for good, or cannot be read for a while. */
export class SnapshotFaults extends Faults {
  /** Damages as much as the cluster can survive: in each folder of the victim, all snapshots if other hosts have theirs, or else one of two. */
  snapshotDamage(): void {
    const { victim, rng, world } = this;
    const { snapshotFiles: files } = victim;
    if (victim.hasLostFirstDisk) return;
    // The snapshots of far regions do not hold back the trimming, so they may be too old.
    const mayLoseAll = this.mayDamageVictim() && world.swarm.regions === 1 && randomChance(rng, 0.5);
    for (const folder of new Set(victim.disk.files('.snap').map((path) => dirname(path)))) {
      const paths = files.snapshotsIn(folder);
      const kept = paths.slice(0, SNAPSHOTS_KEPT);
      const others = world.machines.filter(
        (each) => each !== victim && each.unusable === null && each.snapshotFiles.snapshotsIn(folder).length > 0,
      );
      const hasSpare =
        kept.length === SNAPSHOTS_KEPT &&
        kept.every((path) => files.isIntact(path) && files.isIntact(notePathOf(path)));
      if (mayLoseAll && others.length >= 2)
        for (const path of paths) this.damageSnapshot(path, { isNoteEnough: false });
      else if (hasSpare) this.damageSnapshot(this.any(kept), { isNoteEnough: true });
    }
    if (randomChance(rng, 0.6)) this.restartSoon(victim);
  }

  private damageSnapshot(path: string, { isNoteEnough }: { readonly isNoteEnough: boolean }): void {
    const note = notePathOf(path);
    for (const each of this.any([[path], [path, note], isNoteEnough ? [note] : [path]])) this.damageOrRemove(each);
  }

  private damageOrRemove(path: string): void {
    const { disk, snapshotFiles, id } = this.victim;
    if (!snapshotFiles.isIntact(path)) return;
    const { length } = disk.contents(path);
    if (length === 0) return;
    const position = randomBelow(this.rng, length);
    const kind = this.any(['has a flipped bit', 'is cut short', 'is removed'] as const);
    this.note(`${path} on node ${id} ${kind}`);
    snapshotFiles.damaged(path);
    if (kind === 'has a flipped bit') disk.flipBit(path, position, randomBelow(this.rng, 8));
    else if (kind === 'is cut short') disk.cutShort(path, position);
    else {
      disk.lose(path);
      snapshotFiles.removed.add(path);
    }
  }

  /** Lets reads fail on one machine or on all, and mostly has them start meanwhile. */
  snapshotReads(): void {
    const { world, rng } = this;
    const code = this.any(PASSING_ERRORS);
    const what = this.any(UNREADABLE);
    // A file may fail when it is opened, or only when it is read.
    const fileCall = this.any(['open', 'read'] as const);
    const ms = this.between(500, 8000);
    const areRestarted = randomChance(rng, 0.6);
    for (const machine of randomChance(rng, 0.5) ? world.machines : [this.any(world.machines)]) {
      const { disk, snapshotFiles } = machine;
      const present = disk.files('.snap');
      const newest = present.filter((path) => snapshotFiles.snapshotsIn(dirname(path))[0] === path);
      const fails = {
        snapshots: (path: string) => path.endsWith('.snap'),
        'present snapshots': (path: string) => present.includes(path),
        'newest snapshots': (path: string) => newest.includes(path),
        notes: (path: string) => path.endsWith('.json'),
        folders: () => true,
        files: () => true,
        anything: () => true,
      }[what];
      const failingCall = what === 'folders' ? 'list' : fileCall;
      const readErrorOf: typeof disk.readErrorOf = (path, call) =>
        (call === failingCall || what === 'anything') && path.startsWith(SNAPSHOTS) && fails(path)
          ? passingErrorOf(code, path)
          : null;
      this.note(`node ${machine.id} cannot ${failingCall} ${what} for ${ms.toFixed(0)} ms: ${code}`);
      disk.readErrorOf = readErrorOf;
      this.later(ms, () => {
        if (disk.readErrorOf === readErrorOf) disk.readErrorOf = null;
      });
      if (areRestarted) this.restartSoon(machine);
    }
  }
}
