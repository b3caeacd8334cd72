import { MemoryDatabase } from '../../../libs/kernel/src/testing/index.js';
import type { Bike, Database } from '../../chaos/life/database.js';
import type { Simulation } from './simulation.js';

/** The life's database on seeded nodes. A database in memory has one slot, so a twin with the same rows stands in for a second slot. */
export class SeededDatabase implements Database {
  readonly url = 'postgres://memory/rentals';
  readonly bikes = new Map<string, Bike>();
  readonly twin: MemoryDatabase;
  private readonly both: readonly MemoryDatabase[];

  constructor({ database, clock, test, rng }: Simulation) {
    this.twin = new MemoryDatabase({ clock, scheduler: test.io, rng: rng.fork() });
    this.both = [database, this.twin];
    for (const each of this.both) each.createTable('bikes');
  }

  async write(key: string, bike: Bike | null): Promise<void> {
    for (const each of this.both)
      each.commit((transaction) =>
        bike === null ? transaction.delete('bikes', key) : transaction.put('bikes', key, { ...bike }),
      );
    if (bike === null) this.bikes.delete(key);
    else this.bikes.set(key, bike);
  }

  async dropSlotBeside(): Promise<void> {
    this.twin.loseSlot();
  }
}
