import { describe, expect, test } from '@jest/globals';
import { filterPage } from '#command-log';
import { LEVEL_OF, asOffset } from '#kernel';
import {
  OffsetSet,
  PUT_IF,
  RULE_CHANGE,
  decodeFrom,
  encodeConditionalOp,
  encodeGuard,
  encodeOp,
  type OffsetRange,
  type RecordInput,
} from '#wire';
import { Counts, CountsByTen, World, errorOf, event } from '../testing/projection-world.js';
import { ViewHost } from '../view-host.js';

const TARGET = { topic: 'events', partition: 0 };
const IF_ABSENT = { kind: 'absent' } as const;
const SETTLE_MS = 3000;

const putIfAbsent = (key: string, value: string): RecordInput => ({
  ...event(key, value),
  op: encodeConditionalOp(PUT_IF, IF_ABSENT),
});
const ifAbsent = (key: string, ...records: RecordInput[]): RecordInput[] => [
  { key: Buffer.from(key), op: encodeGuard([{ key: Buffer.from(key), condition: IF_ABSENT }], records.length) },
  ...records,
];

const worldAt = (level: number): World => Object.assign(new World([{ name: 'events' }]), { level });

const snapshot = async (world: World, host: ViewHost, ...views: string[]): Promise<void> => {
  await world.time.advance(SETTLE_MS);
  for (const view of views) await world.time.until(host.upkeep.createSnapshots({ view, partition: null }));
};

/** Returns a world whose host has stopped below the level, after it has applied a rejected transaction and missed an accepted put. */
const beforeTheUpgrade = async (): Promise<World> => {
  const world = worldAt(LEVEL_OF.outcomes - 1);
  const host = world.host([Counts]);
  await world.append(0, event('early', 'x'));
  await world.append(0, putIfAbsent('k', 'accepted'));
  await world.append(0, ...ifAbsent('k', event('k', 'rejected')));
  expect(await world.get(host, 'k')).toEqual({ count: 1, last: 'rejected' });
  await snapshot(world, host, 'events', 'counts');
  host.close();
  world.level = LEVEL_OF.outcomes;
  return world;
};

const outcomesOf = (world: World, host: ViewHost, range: OffsetRange) =>
  host.reader.outcomes({ ...range, view: 'events', partition: 0, topicId: world.log.topics[0].id, timeoutMs: 1000 });

/** Returns the value and outcome of each record that a reader gets. */
const read = async (world: World, host: ViewHost): Promise<string[]> => {
  const { log, time } = world;
  const { firstOffset } = await time.until(log.extent(TARGET));
  const page = await time.until(log.fetch(TARGET, firstOffset, { maxBytes: 1e6, maxWaitMs: 0 }));
  const outcomes = async (range: OffsetRange) => {
    const { rejected, unknownThrough } = await outcomesOf(world, host, range);
    return { rejected: new OffsetSet().addBlocks(rejected), unknownThrough };
  };
  const options = { log, target: TARGET, source: { outcomes }, form: 'accepted' } as const;
  const { batches } = await time.until(filterPage(page, firstOffset, options));
  return [...decodeFrom(batches, 0, {})]
    .flat()
    .map(({ value, outcome }) => `${value}${outcome ? ` (${outcome})` : ''}`);
};

describe('after an upgrade', () => {
  test('a projection changes its rule at one offset, from an old snapshot as from the log', async () => {
    const world = await beforeTheUpgrade();
    const host = world.host([Counts]);
    await world.time.advance(SETTLE_MS);
    await world.append(0, ...ifAbsent('k', event('k', 'rejected again')));
    await world.append(0, putIfAbsent('new', 'accepted'));
    const expected = [
      { count: 1, last: 'rejected' },
      { count: 1, last: 'accepted' },
    ];
    expect([await world.get(host, 'k'), await world.get(host, 'new')]).toEqual(expected);
    expect(await world.described(host)).toMatchObject({ missedOutcomes: true });

    const { log, time } = world;
    const replaying = new ViewHost({ log, clock: time, scheduler: time, projections: [Counts] });
    expect([await world.get(replaying, 'k'), await world.get(replaying, 'new')]).toEqual(expected);
    replaying.close();
  });

  test('a new version has the new rule for its whole history, from outcomes that the map view learns again', async () => {
    const world = await beforeTheUpgrade();
    const host = world.host([CountsByTen]);
    await world.time.advance(SETTLE_MS);
    expect(await world.get(host, 'k')).toEqual({ count: 10, last: 'accepted' });
    expect(await world.described(host)).toMatchObject({ missedOutcomes: false });
    expect(await read(world, host)).toEqual(['x', 'accepted']);
  });

  test('outcomes before the snapshot are unknown if the log is trimmed', async () => {
    const world = await beforeTheUpgrade();
    world.log.cluster.log('events').trimBefore(asOffset(3));
    const host = world.host([Counts]);
    await world.time.advance(SETTLE_MS);
    await world.append(0, putIfAbsent('k', 'too late'));
    expect(await read(world, host)).toEqual(['accepted (unknown)', 'rejected (unknown)']);
    expect(await world.described(host)).toMatchObject({ missedOutcomes: true });
  });

  test('a host that used the new rule too early builds its projection anew', async () => {
    const world = worldAt(LEVEL_OF.outcomes);
    const host = world.host([Counts]);
    await world.append(0, putIfAbsent('k', 'accepted'));
    await snapshot(world, host, 'counts');
    expect(await world.get(host, 'k')).toEqual({ count: 1, last: 'accepted' });
    await world.append(0, { op: encodeOp(RULE_CHANGE, [Buffer.from('counts@1')]) });
    await world.append(0, putIfAbsent('new', 'accepted'));
    await world.time.advance(SETTLE_MS);
    expect([await world.get(host, 'k'), await world.get(host, 'new')]).toEqual([null, { count: 1, last: 'accepted' }]);
  });
});

test('rejected offsets take a bit each, and are dropped with the log', async () => {
  const world = worldAt(LEVEL_OF.outcomes);
  const host = world.host([]);
  const polls = Array.from({ length: 4096 }, () => putIfAbsent('lock', 'me'));
  await world.append(0, ...polls);
  const { lastOffset } = await world.append(0, ...polls);
  await world.append(0, putIfAbsent('lock', 'me'));
  await world.time.advance(SETTLE_MS);
  const { rejected } = host.hosted.partition('events', 0).view.outcomes;
  expect(rejected.bytes).toBe(3 * 512);
  world.log.cluster.log('events').trimBefore(asOffset(lastOffset + 1));
  await world.time.advance(60_000);
  expect(rejected.bytes).toBe(512);
  expect(await read(world, host)).toEqual([]);
  const trimmed = errorOf(outcomesOf(world, host, { from: asOffset(5), to: asOffset(5) }));
  expect(await world.time.until(trimmed)).toMatchObject({ code: 'offset-out-of-range' });
});
