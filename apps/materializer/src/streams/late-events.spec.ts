import { afterAll, expect, jest, test } from '@jest/globals';
import { LEVEL_OF, NO_OFFSET, TidelineError, asOffset } from '#kernel';
import { count, events, table } from '#views';
import { decodeFrom, encodeBatch } from '#wire';
import { streamProblems } from '../stream-problems.js';
import { World, errorOf, event } from '../testing/projection-world.js';
import type { ViewHost } from '../view-host.js';

const firsts = events<number>('events').deduplicate(1000);
const plain = firsts.to('out', { name: 'firsts', version: 1 });
const taking = (version: number) => firsts.to('out', { name: 'firsts', version, lateTo: 'late' });
const streamOn = (host: ViewHost) => host.hosted.partition('stream.firsts', 0).stream!;

class LateWorld extends World {
  isFull = false;

  constructor() {
    super(['events', 'out', 'late'].map((name) => ({ name, partitions: 1 })));
    this.time.wallOffsetMs += 3_600_000;
    const append = this.log.append.bind(this.log);
    jest.spyOn(this.log, 'append').mockImplementation(async (target, batch, options) => {
      if (this.isFull && target.topic === 'late') throw new TidelineError('storage-full', 'the disks are full');
      return append(target, batch, options);
    });
  }

  /** A negative number is a minute late. */
  async write(...values: number[]): Promise<void> {
    for (const value of values) {
      await this.time.advance(2000);
      const timestamp = this.time.wallMs() - (value < 0 ? 60_000 : 0);
      const batch = encodeBatch([{ ...event('k', String(value)), timestamp }], { createTime: 0 });
      await this.time.until(this.log.append({ topic: 'events', partition: 0 }, batch));
      await this.time.advance(4000);
    }
  }

  /** Returns the values of the target, and those of the topic of `lateTo`. */
  sent(): Promise<number[][]> {
    const both = ['out', 'late'].map(async (topic) => {
      const { batches } = await this.log.fetch({ topic, partition: 0 }, asOffset(1), {
        maxBytes: 2 ** 20,
        maxWaitMs: 0,
      });
      return [...decodeFrom(batches, asOffset(1), {})].flat().map(({ value }) => Number(String(value)));
    });
    return this.time.until(Promise.all(both));
  }
}

afterAll(() => void jest.restoreAllMocks());

test('a full topic of lateTo holds up reads and snapshots, and gets its event after a restart', async () => {
  const world = new LateWorld();
  const total = events('late').aggregate({ n: count() }).view({ name: 'total', version: 1 });
  const first = world.host([taking(1), total]);
  await world.write(1, -2);
  world.isFull = true;
  await world.write(-3);
  const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
  const read = first.reader.get({ view: 'total', partition: 0, key: Buffer.from('all'), at, timeoutMs: 2000 });
  expect((await errorOf(world.time.until(read))).message).toMatch(/it is paused.* late: the disks are full/);
  await world.time.until(first.finish(5000));
  first.close();
  world.isFull = false;
  const second = world.host([taking(1)]);
  await world.write(4);
  expect(await world.sent()).toEqual([
    [1, 4],
    [-2, -3],
  ]);
  expect((await world.described(second)).stream).toMatchObject({ lateTo: 'late', lateEvents: 2, lag: 0 });
  expect(streamProblems(await second.reader.projections(), second.streams.writers)).toEqual([]);
});

test('a new version does not repeat a late event that a crashed one has sent after its snapshot', async () => {
  const world = new LateWorld();
  const first = world.host([taking(1)]);
  await world.write(1);
  await world.time.until(first.finish(5000));
  first.close();
  const crashing = world.host([taking(1)]);
  await world.write(-2);
  crashing.close();
  const alone = world.host([taking(2)]);
  await world.write(-3);
  expect((await world.described(alone)).rejection).toContain('Register version 1 beside it');
  alone.close();
  const both = world.host([taking(1), taking(2)]);
  await world.write(-4);
  expect(await world.sent()).toEqual([[1], [-2, -3, -4]]);
  expect([streamOn(both).definition.version, streamOn(both).late.entries, streamOn(both).entries]).toEqual([2, 3, 0]);
});

test('beside hosts of 0.5.0 nothing is listed, and a version with lateTo lets the one before go on', async () => {
  const world = new LateWorld();
  world.level = LEVEL_OF.lateEvents - 1;
  const host = world.host([plain]);
  await world.write(1, -2);
  const { notes } = streamOn(host).map;
  expect([streamOn(host).note.lateEvents, notes.has('late')]).toEqual([1, false]);
  expect(String(notes.get('stream'))).not.toMatch(/latePeaks|lateTo/);
  host.close();
  world.host([plain, taking(2)]);
  await world.write(-3);
  world.level = LEVEL_OF.lateEvents;
  await world.write(4, 5, -6);
  expect(await world.sent()).toEqual([[1, -2, -3, 4, 5], [-6]]);
});

test('a stream may look up its own late events', async () => {
  const world = new LateWorld();
  const sums = firsts.lookup(
    table<number>('late'),
    () => 'k',
    (n, late) => n + (late ?? 0),
  );
  world.host([sums.to('out', { name: 'firsts', version: 1, lateTo: 'late' })]);
  await world.write(1, -2, 10);
  expect(await world.sent()).toEqual([[1, 8], [-2]]);
});
