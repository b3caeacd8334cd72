import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { SeededRng, asGroupId, randomBelow, randomChance } from '#kernel';
import type { PartitionLog, PersistRequest } from './partition-log.js';
import { openPartitionLog } from './segmented-log.js';
import {
  createDisk,
  describeModel,
  outcomes,
  randomRequest,
  readBack,
  same,
  type Model,
} from '../testing/log-model.js';
import { sampleBatches } from '../testing/sample-batch.js';
import { DiskDown, type SimulatedDisk } from '../testing/simulated-disk.js';
import { VirtualTime } from '../../../kernel/src/testing/index.js';
import { verifyDataDirectory } from '../directory/verify.js';

const GROUP = asGroupId(3);
const DIRECTORY = 'data/group-0000000003';

const open = (disk: SimulatedDisk, scheduler: VirtualTime): PartitionLog =>
  openPartitionLog({
    fs: disk,
    directory: DIRECTORY,
    group: GROUP,
    scheduler,
    options: {
      segmentBytes: 12_000,
      preallocateFirstBytes: 4096,
      preallocateBytes: 8192,
      indexIntervalBytes: 1024,
      watermarkDelayMs: 5,
    },
  });

/** Opens the log, sometimes with crashes during recovery. */
const recover = (disk: SimulatedDisk, scheduler: VirtualTime, rng: SeededRng): PartitionLog => {
  for (;;) {
    disk.restart();
    if (randomChance(rng, 0.3)) disk.crashAtOperation = disk.operations + 1 + randomBelow(rng, 6);
    try {
      const log = open(disk, scheduler);
      disk.crashAtOperation = null;
      return log;
    } catch (error) {
      if (!(error instanceof DiskDown)) throw error;
      scheduler.clear();
    }
  }
};

/** Runs and crashes the log repeatedly. Returns how many requests were cut short. */
const runLives = (seed: number, lives: number): number => {
  const rng = new SeededRng(seed);
  const scheduler = new VirtualTime();
  const disk = createDisk(scheduler, rng.fork());
  let model: Model = { base: 0, batches: [], term: 0, vote: 0 };
  let log = open(disk, scheduler);
  let cutShort = 0;
  for (let life = 0; life < lives; life++) {
    disk.crashAtOperation = disk.operations + 1 + randomBelow(rng, 60);
    let pending: PersistRequest | null = null;
    while (!disk.isDown) {
      pending = randomRequest(rng, model, GROUP);
      let answered = false;
      try {
        log.persist(pending, (error) => {
          answered = error === null;
        });
        scheduler.runUntil(() => answered || disk.isDown);
        // This gives the watermark and the preallocation a chance to be written too.
        if (answered && !disk.isDown && randomChance(rng, 0.3)) scheduler.pass(randomBelow(rng, 12));
      } catch (error) {
        if (!(error instanceof DiskDown)) throw error;
      }
      if (!answered) break;
      model = outcomes(model, pending).at(-1)!;
      pending = null;
    }
    if (!disk.isDown) disk.crash();
    scheduler.clear();
    const isReport = randomChance(rng, 0.2);
    if (isReport) {
      disk.restart();
      const report = verifyDataDirectory(disk, 'data');
      expect(report.problems.filter((problem) => problem.severity === 'damage' && problem.group === GROUP)).toEqual([]);
      disk.crash();
    }
    log = recover(disk, scheduler, rng);
    expect(log.damaged).toEqual([]);
    expect(log.findings.filter((finding) => finding.kind === 'corruption')).toEqual([]);
    const found = readBack(log, scheduler);
    const allowed = pending ? outcomes(model, pending) : [model];
    const match = allowed.find((state) => same(state, found));
    if (!match) {
      throw new Error(
        `seed ${seed}, life ${life}: found ${describeModel(found)}; allowed: ${allowed.map(describeModel).join(' | ')}`,
      );
    }
    if (pending) cutShort++;
    model = match;
  }
  return cutShort;
};

describe('after a power failure at any step', () => {
  test('the log has every acknowledged write and nothing that was not requested', () => {
    let cutShort = 0;
    for (let seed = 1; seed <= 150; seed++) cutShort += runLives(seed, 8);
    // The test would say nothing if the crashes missed the writes.
    expect(cutShort).toBeGreaterThan(500);
  });

  test('the log matches the model for random seeds too', async () => {
    await fc.assert(
      fc.property(fc.integer(), (seed) => {
        runLives(seed, 3);
      }),
      { numRuns: 100 },
    );
  });

  test('the check detects a disk that acknowledges writes before they are durable', () => {
    expect(() => {
      for (let seed = 1; seed < 60; seed++) {
        expectNothingLost(seed, (disk) => {
          const open = disk.openSync.bind(disk);
          disk.openSync = (path, options) => open(path, { ...options, synced: false });
        });
      }
    }).toThrow();
  });

  test('the check detects folders that are not synced', () => {
    expect(() => {
      for (let seed = 1; seed < 60; seed++) {
        expectNothingLost(seed, (disk) => {
          disk.syncDirectorySync = () => undefined;
        });
      }
    }).toThrow();
  });
});

const expectNothingLost = (seed: number, breakDisk: (disk: SimulatedDisk) => void): void => {
  const rng = new SeededRng(seed);
  const scheduler = new VirtualTime();
  const disk = createDisk(scheduler, rng.fork());
  breakDisk(disk);
  const log = open(disk, scheduler);
  const batches = sampleBatches(20, { group: GROUP, firstOffset: 1, valueBytes: 3000 });
  let done = false;
  log.persist({ batches }, (error) => {
    done = error === null;
  });
  scheduler.runUntil(() => done);
  disk.crash();
  scheduler.clear();
  disk.restart();
  const again = open(disk, scheduler);
  expect(again.lastOffset).toBe(20);
  expect(again.damaged).toEqual([]);
};
