/**
 * One run of the benchmark `application`. Each run starts a new process with the same rows, so that it has a build of its own, and so that
 * the orders of one run do not make the next one dearer.
 */
import type { Sample } from '../bench.js';
import { Shop, type Change, type ChangeKind, type Tables } from './shop.js';

/** Tideline or a peer, which keeps the shop's views during one run. */
export interface ShopSystem {
  /** Starts the system with its first rows, and returns the CPU seconds that the build of the views has cost. */
  build(rows: readonly Change[]): Promise<number>;
  /** Resolves when all views have the batch. */
  apply(batch: readonly Change[]): Promise<unknown>;
  /** Writes one order, and reads its customer's totals. A peer lacks this, because it has no client. */
  writeAndRead?(order: Change): Promise<unknown>;
  /** The CPU time that the system has used so far. */
  cpuSeconds(): number;
  /** Returns the CPU seconds that the system uses during `work`. The name is that of the profile. */
  cpuSecondsOf(name: string, work: () => Promise<void>): Promise<number>;
  /** Returns a line for each thing that differs from the model of these tables. */
  differences(tables: Tables): Promise<string[]>;
  stop(): Promise<void>;
}

interface Phase {
  readonly title: string;
  readonly kind: ChangeKind;
  readonly batchSize: number;
  readonly batches: number;
  /** The phase goes on beyond its `batches` until it has cost this much, since /proc counts in steps of 10 ms. */
  readonly cpuSecondsMin?: number;
}

/**
 * The first three kinds of changes alter what later ones cost, so every system gets the same number of them. Stocks and visits do not, and
 * their cost differs most between systems. They come last, so that their number does not alter the other batches.
 * Each phase takes seconds, because one full garbage collection costs a node about 200 ms, and would decide the figure of a shorter phase.
 */
const PHASES: readonly Phase[] = [
  { title: 'new orders and their lines', kind: 'newOrder', batchSize: 500, batches: 40 },
  { title: "an order's status", kind: 'nextStatus', batchSize: 500, batches: 18 },
  { title: 'corrections and deletions', kind: 'correct', batchSize: 100, batches: 25 },
  { title: 'a stock or a last visit', kind: 'touch', batchSize: 100, batches: 5, cpuSecondsMin: 2 },
];
const BATCHES_MAX = 3000;

/** V8 compiles the paths of the changes during the warm-up, each round of which has one batch of each kind. */
const FULL_SIZE = { warmUpRounds: 4, warmUpWrites: 300, singleWrites: 500 };
const SHORT = { warmUpRounds: 0, warmUpWrites: 0, singleWrites: 10 };

export interface RunSize {
  readonly orders: number;
  /** A short run has one batch of each kind. */
  readonly isShort: boolean;
}

const geometricMean = (values: readonly number[]): number =>
  values.reduce((product, value) => product * value) ** (1 / values.length);

/** @throws (rejects) if a view differs from the model, after the build or after the changes */
export const runShop = async (system: ShopSystem, { orders, isShort }: RunSize): Promise<Sample> => {
  const shop = new Shop(orders);
  const { warmUpRounds, warmUpWrites, singleWrites } = isShort ? SHORT : FULL_SIZE;

  const check = async (when: string): Promise<void> => {
    const differences = await system.differences(shop.tables);
    if (differences.length > 0) throw new Error(`the views are wrong ${when}:\n${differences.join('\n')}`);
  };
  const changeUsOf = async ({ kind, batchSize, batches, cpuSecondsMin = 0 }: Phase): Promise<number> => {
    let changes = 0;
    const cpuSeconds = await system.cpuSecondsOf(kind, async () => {
      const endSeconds = system.cpuSeconds() + cpuSecondsMin;
      for (let done = 1; done <= BATCHES_MAX; done++) {
        const batch = shop.batch(kind, batchSize);
        await system.apply(batch);
        changes += batch.length;
        if (isShort || (done >= batches && system.cpuSeconds() >= endSeconds)) return;
      }
    });
    return (cpuSeconds * 1e6) / changes;
  };
  const writeSingly = async (writes: number): Promise<void> => {
    for (let i = 0; i < writes; i++) await system.writeAndRead?.(shop.batch('nextStatus', 1)[0]);
    // The empty batch waits for the views that were not read.
    await system.apply([]);
  };

  const parts: Record<string, Record<string, number>> = { 'first build': { s: await system.build(shop.fill()) } };
  await check('after the build');

  for (let round = 0; round < warmUpRounds; round++)
    for (const { kind, batchSize } of PHASES) await system.apply(shop.batch(kind, batchSize));
  for (const phase of PHASES) parts[phase.title] = { µs: await changeUsOf(phase) };
  if (system.writeAndRead !== undefined) {
    await writeSingly(warmUpWrites);
    const cpuSeconds = await system.cpuSecondsOf('single', () => writeSingly(singleWrites));
    parts['one write and a default read'] = { µs: (cpuSeconds * 1e6) / singleWrites };
  }
  await check('after the changes');
  return { value: geometricMean(PHASES.map(({ title }) => parts[title]['µs'])), parts };
};
