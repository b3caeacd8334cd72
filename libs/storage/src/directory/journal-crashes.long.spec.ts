import { expect, test } from '@jest/globals';
import { SeededRng, randomBelow, randomChance } from '#kernel';
import type { PersistRequest } from '../log/partition-log.js';
import { JournaledLogs } from '../testing/journaled-logs.js';
import { describeModel, lastOf, outcomes, randomRequest, readBack, same, type Model } from '../testing/log-model.js';
import { sampleBatches } from '../testing/sample-batch.js';
import { DiskDown } from '../testing/simulated-disk.js';
import { replayJournal } from './journal-replay.js';

/** JOURNAL_SEEDS=FIRST:COUNT runs other stories. */
const [FIRST_SEED, COUNT] = (process.env['JOURNAL_SEEDS'] ?? '1:2').split(':').map(Number);
const SEEDS = Array.from({ length: COUNT }, (_, i) => FIRST_SEED + i);
const REQUESTS = 25;

const untilDown = (work: () => unknown) => {
  try {
    work();
  } catch (error) {
    if (!(error instanceof DiskDown)) throw error;
  }
};

/**
 * Three logs append, are cut, get snapshots and pause, each at its own pace. Then they and the journal are closed. The story ends early at
 * its disk operation number `at`, and returns the states that each log may then have.
 */
const play = (seed: number, at: number, end: 'power failure' | 'kill' = 'power failure') => {
  const node = new JournaledLogs({
    seed,
    limits: { fileBytes: 6000, fileMs: 30, chunkBytesMax: 2000, backlogBytes: 2500 },
    log: { segmentBytes: 8000, watermarkDelayMs: 20 },
  });
  const { disk, time, journal } = node;
  const rng = new SeededRng(seed);
  const allowed = node.logs.map((): Model[] => [{ base: 0, batches: [], term: 0, vote: 0 }]);
  let open = node.logs.length + 1;
  const step = (i: number, left: number): void => {
    const log = node.logs[i];
    if (left === 0) return log.close(() => --open === 1 && journal.close(() => open--));
    const [model] = allowed[i];
    const small = {
      group: log.group,
      firstOffset: lastOf(model) + 1,
      term: model.term,
      logTime: 2_000_000,
      salt: left,
    };
    const request: PersistRequest = randomChance(rng, 0.3)
      ? randomRequest(rng, model, log.group)
      : { batches: sampleBatches(1 + randomBelow(rng, 2), { ...small, valueBytes: 1 + randomBelow(rng, 400) }) };
    allowed[i] = outcomes(model, request);
    log.persist(request, (error) => {
      if (error) throw error;
      allowed[i] = allowed[i].slice(-1);
      if (randomChance(rng, 0.06)) time.after(randomBelow(rng, 100), () => step(i, left - 1));
      else step(i, left - 1);
    });
  };
  const before = disk.operations;
  if (end === 'power failure') disk.crashAtOperation = before + at;
  untilDown(() => {
    for (const i of allowed.keys()) step(i, REQUESTS);
    time.runUntil(() => open === 0 || disk.operations >= before + at);
  });
  const operations = disk.operations - before;
  if (end === 'kill') disk.stop();
  node.powerCycle();
  return { node, allowed, operations };
};

const expectWhole = ({ node, allowed }: ReturnType<typeof play>, when: string) => {
  expect([when, node.damage]).toEqual([when, []]);
  node.start();
  expect(node.files).toEqual([]);
  for (const [i, log] of node.logs.entries()) {
    const found = readBack(log, node.time);
    if (!allowed[i].some((model) => same(model, found)))
      throw new Error(`${when}: found ${describeModel(found)}; allowed: ${allowed[i].map(describeModel).join(' | ')}`);
  }
};

test.each(SEEDS)('story %d keeps all acknowledged writes, whichever disk operation the power fails at', (seed) => {
  const { node, operations } = play(seed, Infinity);
  expect(node.journal.counters.appends).toBeGreaterThan(10);
  for (let at = 1; at <= operations; at++) expectWhole(play(seed, at), `at operation ${at}`);
});

test.each(SEEDS)('story %d keeps them when the power also fails at each operation of the replay', (seed) => {
  const { operations } = play(seed, Infinity);
  let interrupted = 0;
  for (let at = 1 + (seed % 29); at <= operations; at += 29) {
    // After a kill, some of what the replay reads is only in the page cache.
    const end = at % 2 === 0 ? 'kill' : 'power failure';
    for (let again = 1, isDone = false; !isDone; again++) {
      const story = play(seed, at, end);
      const { disk } = story.node;
      disk.crashAtOperation = disk.operations + again;
      untilDown(() => replayJournal(disk, 'data'));
      isDone = !disk.isDown;
      if (!isDone) interrupted++;
      story.node.powerCycle();
      expectWhole(story, `after a ${end} at operation ${at}, and operation ${again} of the replay`);
    }
  }
  expect(interrupted).toBeGreaterThan(20);
});
