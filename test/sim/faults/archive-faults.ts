import { dirname } from 'node:path';
import { randomChance } from '#kernel';
import { archiveNameOf, notePathOf, snapshotFolderOf, type SnapshotNote, type SnapshotSource } from '#snapshots';
import type { ArchivedEntry } from '#catalog';
import { SNAPSHOTS } from '../checkers/snapshot-files.js';
import type { Machine } from '../machine.js';
import { THINGS } from '../place.js';
import type { ArchiveDatabase } from '../simulated-archive.js';
import { Faults } from './faults.js';

/** A restore takes longer than two slow trips, so no host can read the progress before it and record more after it. */
const RESTORE_MS = 4500;

/** The archive's database is away, is replaced by an empty one, or is restored from a dump. */
export class ArchiveFaults extends Faults {
  /** For each database, the function that takes it back to the state that it will have after its next loss. */
  private readonly dumps = new Map<ArchiveDatabase, () => void>();

  archiveAway(): void {
    const { archives } = this.world;
    if (archives.length === 0) return;
    const database = this.any(archives);
    database.isAway = true;
    this.later(this.between(500, 8000), () => {
      database.isAway = false;
    });
  }

  /** Takes one database or all of them back to a dump, or makes that dump. */
  archiveLoss(): void {
    const { archives } = this.world;
    if (archives.length === 0) return;
    const areRestarted = randomChance(this.rng, 0.5);
    for (const database of randomChance(this.rng, 0.4) ? archives : [this.any(archives)]) {
      if (database.isBeingRestored) continue;
      const restore = this.dumps.get(database) ?? (randomChance(this.rng, 0.4) ? database.empty : null);
      if (restore === null) this.dumps.set(database, database.rows.dump());
      else this.lose(database, restore, { areRestarted });
    }
  }

  private lose(
    database: ArchiveDatabase,
    restore: () => void,
    { areRestarted }: { readonly areRestarted: boolean },
  ): void {
    const { world } = this;
    const machines = world.machines.filter((machine) => machine.database === database);
    const before = database.rows.entries;
    const undo = database.rows.dump();
    restore();
    const left = new Set(database.rows.entries);
    const lost = before.filter((entry) => !left.has(entry) && entry.view.endsWith(`/${THINGS}`));
    if (lost.length === 0 || !machines.every((machine) => canNotice(machine, lost))) return undo();
    this.note(`the database of node ${machines.map(({ id }) => id).join(', ')} loses ${lost.length} entries`);
    this.dumps.delete(database);
    world.archiveLosses.lose(database, lost);
    database.isBeingRestored = true;
    this.later(RESTORE_MS, () => {
      database.isBeingRestored = false;
    });
    if (areRestarted) for (const machine of machines) this.restartSoon(machine);
  }
}

/** Whether the machine's process and all its notes claim more than its database has now. No host can notice the loss of what it has never recorded. */
const canNotice = ({ disk, snapshotFiles, database, views }: Machine, lost: readonly ArchivedEntry[]): boolean =>
  [...new Map(lost.map((entry) => [entry.partition, entry.view]))].every(([partition, name]) => {
    const source: SnapshotSource = { topicId: dirname(name), view: THINGS, partition };
    const notes = snapshotFiles.snapshotsIn(snapshotFolderOf(SNAPSHOTS, source)).map(notePathOf);
    if (notes.length === 0) return views !== null && views.hosted.find(THINGS)?.starts.has(partition) === false;
    const filledUntil = database!.rows.filledUntil(archiveNameOf(source), partition);
    const start = views?.hosted.find(THINGS)?.starts.get(partition);
    if (start?.served && (start.copy!['record'].recorded ?? 0) <= filledUntil) return false;
    const claimOf = (path: string): number =>
      (JSON.parse(disk.contents(path).toString().split('\n')[0]) as SnapshotNote).archivedUntil ?? 0;
    const intact = notes.filter((path) => snapshotFiles.isIntact(path) && disk.contents(path).length > 0);
    return intact.length > 0 && intact.every((path) => claimOf(path) > filledUntil);
  });
