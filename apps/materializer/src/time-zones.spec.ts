import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { LEVEL_OF, NO_OFFSET, THIS_PROGRAM, type Program } from '#kernel';
import { count, events, topic } from '#views';
import { encodeBatch } from '#wire';
import { World, event } from './testing/projection-world.js';

const DAYS = { sizeMs: 86_400_000, timeZone: 'Europe/Berlin' };
const named = { name: 'days', version: 1 };
const RELEASED: Program = { version: '0.6.0', level: LEVEL_OF.timeZones - 1 };

const worldWithOneEvent = async (): Promise<World> => {
  const world = new World(['events', 'out'].map((name) => ({ name, partitions: 1 })));
  const batch = encodeBatch([{ ...event('k', '1'), timestamp: 0 }], { createTime: 0 });
  await world.time.until(world.log.append({ topic: 'events', partition: 0 }, batch));
  return world;
};

const n = { n: count() };
const timed = topic('events', { value: z.number(), at: () => 0 });

test.each([
  ['windows with timeZone', events('events').window(DAYS).aggregate(n).view(named), '1969-12-31T23:00:00.000Z'],
  ['topics with the option at', events(timed).aggregate(n).view(named), 'all'],
])('a view refuses reads while some node would ignore %s', async (what, view, row) => {
  const world = await worldWithOneEvent();
  const host = world.host([view]);
  const read = async (program: Program): Promise<string> => {
    const described = world.log.describe();
    const nodes = described.nodes.map((node) => ({ ...node, program }));
    host.derived.followCluster({ ...described, level: program.level, nodes });
    const [key, at] = [Buffer.from(row), { offset: NO_OFFSET, time: null, maxLagMs: 0 }];
    const { entry } = await world.time.until(
      host.reader.get({ view: 'days', partition: 0, key, at, timeoutMs: 60_000 }),
    );
    return String(entry?.value);
  };
  await expect(read(RELEASED)).rejects.toThrow(`${what} need all nodes to run 0.7.0 or later`);
  expect(JSON.parse(await read(THIS_PROGRAM))).toMatchObject({ n: 1 });
});

test('a stream with a time zone sends nothing until no node would compute days of UTC', async () => {
  const world = await worldWithOneEvent();
  world.time.wallOffsetMs += 3 * DAYS.sizeMs;
  world.level = RELEASED.level;
  const days = events('events').finalWindows(DAYS, { n: count() }).to('out', named);
  const host = world.host([days, events('out').aggregate({ n: count() }).view({ name: 'sent', version: 1 })]);
  const hasSent = async (): Promise<boolean> => {
    await world.time.advance(30_000);
    const [key, at] = [Buffer.from('all'), { offset: NO_OFFSET, time: null }];
    const { entry } = await world.time.until(
      host.reader.get({ view: 'sent', partition: 0, key, at, timeoutMs: 60_000 }),
    );
    return entry !== null;
  };
  expect(await hasSent()).toBe(false);
  world.level = THIS_PROGRAM.level;
  expect(await hasSent()).toBe(true);
});
