import type { Archive, ArchivedEntry, ArchiveEntry, ArchivePage, ArchiveQuery } from '#catalog';
import { TidelineError, randomChance, type Rng, type Scheduler } from '#kernel';
import { InMemoryArchive } from '../../libs/catalog/src/testing/index.js';

/** The view hosts have no archive, one shared database, or one database each. */
export const ARCHIVES = ['none', 'shared', 'own'] as const;

const TRIP_MS_MAX = 20;
/** Share of requests that take seconds. */
const SLOW_RATE = 0.05;
const SLOW_MS_MAX = 2000;
/** Share of requests whose answer is lost after the database has executed them. */
const LOST_RATE = 0.05;

/** A database that outlives the processes that write to it. */
export class ArchiveDatabase {
  isAway = false;
  isBeingRestored = false;
  readonly rows: InMemoryArchive;
  /** Takes the database back to its first, empty state. */
  readonly empty: () => void;

  constructor(wallMs: () => number) {
    this.rows = new InMemoryArchive({ wallMs, monotonicMs: wallMs });
    this.empty = this.rows.dump();
  }
}

/** One process's connection to the database. A request takes time, and may fail before or after it is executed. */
export class SimulatedArchive implements Archive {
  constructor(
    private readonly database: ArchiveDatabase,
    private readonly scheduler: Scheduler,
    private readonly rng: Rng,
  ) {}

  write(entries: readonly ArchiveEntry[]): Promise<number> {
    return this.ask((rows) => rows.write(entries));
  }

  query(query: ArchiveQuery): Promise<ArchivePage> {
    return this.ask((rows) => rows.query(query));
  }

  latest(view: string, key: Uint8Array): Promise<ArchivedEntry | undefined> {
    return this.ask((rows) => rows.latest(view, key));
  }

  remove(view: string): Promise<void> {
    return this.ask((rows) => rows.remove(view));
  }

  erase(...given: Parameters<Archive['erase']>): Promise<void> {
    return this.ask((rows) => rows.erase(...given));
  }

  progress(...given: Parameters<Archive['progress']>): ReturnType<Archive['progress']> {
    return this.ask((rows) => rows.progress(...given));
  }

  noteProgress(...given: Parameters<Archive['noteProgress']>): Promise<void> {
    return this.ask((rows) => rows.noteProgress(...given));
  }

  private async ask<T>(run: (rows: InMemoryArchive) => Promise<T>): Promise<T> {
    await this.trip();
    if (this.database.isAway || this.database.isBeingRestored)
      throw new TidelineError('not-ready', 'the database of the archive is away');
    const answer = await run(this.database.rows);
    await this.trip();
    if (randomChance(this.rng, LOST_RATE)) throw new TidelineError('connection-lost', 'the answer of the archive');
    return answer;
  }

  private trip(): Promise<void> {
    const msMax = randomChance(this.rng, SLOW_RATE) ? SLOW_MS_MAX : TRIP_MS_MAX;
    const ms = (this.rng.nextU32() / 2 ** 32) * msMax;
    return new Promise((resolve) => {
      this.scheduler.after(ms, resolve);
    });
  }
}
