import { afterEach, describe, expect, test } from '@jest/globals';
import { SeededRng, asOffset, isTidelineError, randomBelow, randomChance } from '#kernel';
import { InMemoryArchive } from '../../../../libs/catalog/src/testing/index.js';
import {
  NAMES,
  VIEW,
  diskOf,
  put,
  startHosts,
  type Host,
  type Name,
  type World,
} from '../testing/hosts-with-archives.js';
import { ViewHost } from '../view-host.js';

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).toReversed()) await close();
});

const SEEDS = 15;
const STEPS = 40;
const pick = <T>(rng: SeededRng, items: readonly T[]): T => items[randomBelow(rng, items.length)];

/** Injects crashes, restarts, lost disks, failing archives, broken connections and log trimming, and then heals everything. */
class FaultInjector {
  private readonly up = new Map<Name, Host>();
  private readonly newest = new Map<Name, number>();
  private lostDisk = false;
  private values = 0;
  /** The number of archive-copy messages of all hosts. */
  copies = 0;

  constructor(
    private readonly world: World,
    private readonly rng: SeededRng,
  ) {}

  async step(): Promise<void> {
    const { rng } = this;
    const { time, disks, network } = this.world;
    const name = pick(rng, NAMES);
    switch (randomBelow(rng, 12)) {
      case 0:
      case 1:
        return this.up.has(name) ? this.stop(name) : this.start(name);
      case 2:
      case 3:
        return this.snapshot(name);
      case 4:
        return this.trim();
      case 5:
        disks[name].archive.rejectsWrites = randomChance(rng, 0.5);
        return undefined;
      case 6:
        disks[name].archive.pages = randomChance(rng, 0.5) ? randomBelow(rng, 3) : Infinity;
        return undefined;
      case 7:
        if (randomChance(rng, 0.5)) network.cut(name, pick(rng, NAMES));
        else network.heal();
        return undefined;
      case 8:
        return randomChance(rng, 0.3) ? this.loseDisk(name) : this.restore(name);
      default:
        await this.append();
        return time.advance(randomBelow(rng, 3000));
    }
  }

  private async append(): Promise<void> {
    const { rng, world } = this;
    await world.append(
      ...Array.from({ length: 1 + randomBelow(rng, 20) }, () =>
        put(
          `k${randomBelow(rng, 60)}`,
          `${this.values++}`,
          randomChance(rng, 0.1) ? undefined : 1 + randomBelow(rng, 4000),
        ),
      ),
    );
  }

  async start(name: Name): Promise<void> {
    this.up.set(name, await this.world.host(name, { settleMs: randomBelow(this.rng, 1500) }));
  }

  private async stop(name: Name): Promise<void> {
    const host = this.up.get(name)!;
    this.up.delete(name);
    this.copies += host.archiveMessages.length;
    await host.crash();
  }

  /** Takes a snapshot, if the host can at present. */
  private async snapshot(name: Name): Promise<void> {
    const host = this.up.get(name);
    if (host)
      await this.world.snapshot(host).then(
        (offset) => this.newest.set(name, offset),
        () => undefined,
      );
  }

  /** Trims the log as far as two hosts have snapshots. */
  private async trim(): Promise<void> {
    const [, second] = [...this.newest.values()].sort((a, b) => b - a);
    if (second !== undefined) await this.world.trim(second);
  }

  private async restore(name: Name): Promise<void> {
    const request = { view: VIEW, partition: null, offset: asOffset(Math.max(0, ...this.newest.values())) };
    const { time } = this.world;
    await time
      .until(this.up.get(name)?.views.upkeep.restoreSnapshots(request) ?? Promise.resolve([]))
      .catch((error: unknown) => {
        // There may be no usable snapshot any more, or the view may not be ready yet.
        if (!isTidelineError(error) || !['not-found', 'not-ready'].includes(error.code)) throw error;
      });
  }

  /** Loses a disk at most once, and only while the other hosts have complete archives. */
  private async loseDisk(name: Name): Promise<void> {
    const others = NAMES.filter((other) => other !== name).map((other) => this.up.get(other));
    const isComplete = (host: Host | undefined): boolean =>
      host !== undefined && host.views.hosted.archiveCopies.length === 0 && host.views.hosted.lagRecords === 0;
    if (this.lostDisk || !others.every(isComplete)) return;
    this.lostDisk = true;
    if (this.up.has(name)) await this.stop(name);
    this.newest.delete(name);
    this.world.disks[name] = diskOf(this.world.time);
  }

  async healAndCheck(): Promise<void> {
    const { world } = this;
    world.network.heal();
    for (const name of NAMES) {
      Object.assign(world.disks[name].archive, { rejectsWrites: false, pages: Infinity });
      if (!this.up.has(name)) await this.start(name);
    }
    await world.time.advance(60_000);
    for (const name of NAMES) {
      const { views, archiveMessages } = this.up.get(name)!;
      this.copies += archiveMessages.length;
      expect({ name, copies: views.hosted.archiveCopies, health: views.hosted.health }).toEqual({
        name,
        copies: [],
        health: [],
      });
    }
  }
}

describe('under random faults of hosts, archives and connections', () => {
  let copies = 0;

  test.each(Array.from({ length: SEEDS }, (_, n) => n + 1))(
    'every archive eventually holds all removed entries (seed %i)',
    async (seed) => {
      const world = await startHosts(cleanups);
      const { time, log, rows, archived } = world;
      // The reference host is always up, and skips nothing.
      const reference = new InMemoryArchive(time);
      const referenceHost = new ViewHost({ log, archive: reference, clock: time, scheduler: time });
      cleanups.push(() => referenceHost.close());
      const faults = new FaultInjector(world, new SeededRng(seed));
      for (const name of NAMES) await faults.start(name);
      for (let step = 0; step < STEPS; step++) await faults.step();
      await faults.healAndCheck();
      const removed = await rows(reference);
      expect(removed.length).toBeGreaterThan(10);
      for (const name of NAMES) expect({ name, archived: await archived(name) }).toEqual({ name, archived: removed });
      copies += faults.copies;
    },
  );

  test('the seeds caused enough archive copies to be meaningful', () => {
    expect(copies).toBeGreaterThan(SEEDS);
  });
});
