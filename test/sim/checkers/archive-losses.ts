import type { ArchivedEntry } from '#catalog';
import type { Machine } from '../machine.js';
import { THINGS } from '../place.js';
import type { ArchiveDatabase } from '../simulated-archive.js';
import { must } from '../violation.js';
import type { World } from '../world.js';

/** An idle host asks its database once a minute, and the answer may be lost. */
const NOTICED_MS = 200_000;
const LOOK_EVERY_MS = 2000;

const idOf = ({ key, offset }: ArchivedEntry): string => `${Buffer.from(key).toString()} at offset ${offset}`;

/** 96: in the end, a database that has lost entries has them again, or a node reports `archive-gap`. Without a loss, no node reports that. */
export class ArchiveLossesChecker {
  readonly seen = { archiveLosses: 0, archiveGaps: 0 };
  private readonly losses: { readonly database: ArchiveDatabase; readonly entries: readonly ArchivedEntry[] }[] = [];
  /** The machines that have reported a gap, by partition. */
  private readonly reporters = new Map<number, Set<Machine>>();

  constructor(private readonly world: World) {}

  lose(database: ArchiveDatabase, entries: readonly ArchivedEntry[]): void {
    this.seen.archiveLosses++;
    this.losses.push({ database, entries });
    for (const { key } of entries) this.world.removedEntries.lost.add(Buffer.from(key).toString());
  }

  sample(): void {
    for (const machine of this.world.machines) {
      const views = [...(machine.views?.hosted.values() ?? [])];
      for (const { storageProblems, source } of views.flatMap(({ starts }) => [...starts.values()])) {
        const gap = storageProblems.find(({ code }) => code === 'archive-gap');
        if (gap === undefined) continue;
        must(this.losses.length > 0, 96, `no database has lost anything, and node ${machine.id} says: ${gap.detail}`);
        if (source.view === THINGS)
          this.reporters.set(source.partition, (this.reporters.get(source.partition) ?? new Set()).add(machine));
      }
    }
  }

  /** Waits until each loss is mended or reported. Reads must then find the entries of all partitions that have no gap. */
  end(): void {
    const { world } = this;
    if (this.losses.length === 0) return;
    for (let ms = 0; ms < NOTICED_MS && this.silentLoss() !== null; ms += LOOK_EVERY_MS) world.run(LOOK_EVERY_MS);
    must(this.silentLoss() === null, 96, () => this.silentLoss()!);
    this.sample();
    this.seen.archiveGaps = this.reporters.size;
    for (const { key, partition } of this.losses.flatMap(({ entries }) => entries))
      if (!this.reporters.has(partition)) world.removedEntries.lost.delete(Buffer.from(key).toString());
  }

  /** Describes an entry that a host's database lacks although nobody says so. */
  private silentLoss(): string | null {
    for (const { database, entries } of this.losses) {
      const present = new Set(database.rows.entries.map(idOf));
      for (const entry of entries.filter((each) => !present.has(idOf(each)))) {
        const hosts = this.world.machines.filter((machine) => startOf(machine, entry.partition) !== undefined);
        // An incomplete archive refuses reads. A host that was the only one to know of the gap may have left.
        const silent = hosts.find((machine) => {
          const { copy } = startOf(machine, entry.partition)!;
          return machine.database === database && copy!.isComplete && copy!.gap === null;
        });
        const hasLeft = [...(this.reporters.get(entry.partition) ?? [])].some((machine) => !hosts.includes(machine));
        const isReported = hosts.some((machine) => startOf(machine, entry.partition)!.copy!.gap !== null);
        if (silent !== undefined && !isReported && !(hasLeft && this.world.swarm.archive === 'own'))
          return `the archive of node ${silent.id} lacks ${idOf(entry)}, which expired at ${entry.expiresAt}, and no node reports a gap`;
      }
    }
    return null;
  }
}

const startOf = ({ views, unusable }: Machine, partition: number) =>
  unusable === null ? views?.hosted.find(THINGS)?.starts.get(partition) : undefined;
