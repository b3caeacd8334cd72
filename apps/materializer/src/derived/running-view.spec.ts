import { afterEach, expect, test } from '@jest/globals';
import type { Scheduler } from '#kernel';
import { sum, table } from '#views';
import { encodeBatch } from '#wire';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { ViewHost } from '../view-host.js';
import { firstBuildsOf } from './derived-builds.js';

const total = table<number>('numbers')
  .aggregate({ total: sum((number) => number) })
  .view({ name: 'total', version: 1 });
const OTHER_PARTITIONS = 8;

const batchOf = (rows: number, value: string): Buffer =>
  encodeBatch(
    Array.from({ length: rows }, (_, n) => ({ key: Buffer.from(`${n}`), value: Buffer.from(value) })),
    { createTime: 1 },
  );

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

/**
 * Starts a host whose event loop takes `turnMs` for a turn, and whose clock moves at each look, so that steps use up their budget. Resolves
 * with the turns that the view takes to become live, while `write` runs before each.
 */
const turnsOfBuild = async (turnMs: number, write: (log: MemoryCommandLog, turn: number) => Promise<unknown>[]) => {
  const time = new VirtualTime();
  const topics = [{ name: 'numbers' }, { name: 'other', partitions: OTHER_PARTITIONS }];
  const log = new MemoryCommandLog({ topics, clock: time, scheduler: time });
  closing.push(() => log.close());
  await time.until(log.append({ topic: 'numbers', partition: 0 }, batchOf(2_000, '1')));
  let spentMs = 0;
  const clock = { wallMs: () => time.wallMs(), monotonicMs: () => time.monotonicMs() + (spentMs += 0.5) };
  const scheduler: Scheduler = { defer: (task) => time.after(turnMs, task), after: (ms, task) => time.after(ms, task) };
  const host = new ViewHost({ log, clock, scheduler, projections: [total] });
  closing.push(() => host.close());
  let turns = 0;
  for (let hasBegun = false; turns < 500; turns++) {
    const isBuilding = firstBuildsOf(host.derived.hosted).length > 0;
    if (hasBegun && !isBuilding) break;
    hasBegun ||= isBuilding;
    await Promise.all([time.advance(turnMs), ...write(log, turns)]);
  }
  return turns;
};

test('a bulk load of another topic does not starve the build of a view', async () => {
  const bulk = batchOf(200, '1'.repeat(400));
  const quiet = await turnsOfBuild(10, () => []);
  const busy = await turnsOfBuild(10, (log, turn) =>
    Array.from({ length: turn < 5 ? 0 : OTHER_PARTITIONS }, (_, partition) =>
      log.append({ topic: 'other', partition }, bulk),
    ),
  );
  expect(busy).toBeLessThan(2 * quiet);
});

test('a view becomes live although it lags behind its source by more than the timeout of its own rounds', async () => {
  const turns = await turnsOfBuild(2_000, (log, turn) => [
    log.append({ topic: 'numbers', partition: 0 }, batchOf(300, `${turn}`)),
  ]);
  expect(turns).toBeLessThan(500);
});
