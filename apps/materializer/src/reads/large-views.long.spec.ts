import { expect, test } from '@jest/globals';
import { asOffset, type Clock } from '#kernel';
import type { MapView } from '#maps';
import { table, type ReadPoint, type Selection } from '#views';
import { CLEAR, encodeOp } from '#wire';
import { Counts, World, event } from '../testing/projection-world.js';
import type { ViewHost } from '../view-host.js';

const STALE: ReadPoint = { offset: asOffset(0), time: null };
const EVERYTHING: Selection = { kind: 'scan', prefix: Buffer.alloc(0) };
const copies = table('events')
  .map((n) => ({ n }))
  .view({ name: 'copies', version: 1 });

const filled = async (count: number, ttlMs?: number): Promise<World> => {
  const world = new World([{ name: 'events' }]);
  for (let from = 0; from < count; from += 4000) {
    const records = Array.from({ length: 4000 }, (_, n) => ({
      ...event(`k${from + n}`, '1'),
      ...(ttlMs && { ttlMs }),
    }));
    await world.append(0, ...records);
  }
  return world;
};

const firstKeys = async ({ time }: World, { reader }: ViewHost, view: string, at = STALE): Promise<string> => {
  const page = { selection: EVERYTHING, after: null, limit: 2, bytesMax: 1e6, values: false };
  const { entries } = await time.until(reader.page({ ...page, view, partition: 0, at, timeoutMs: 1000 }));
  return entries.map(({ key }) => String(key)).join();
};

const mapOf = ({ time }: World, { hosted }: ViewHost, name: string): Promise<MapView> =>
  time
    .until(hosted.served(name)!.read({ partition: 0, timeoutMs: 1000 }, ({ view }) => ({ view })))
    .then(({ view }) => view);

/** A clock that advances whenever it is read, so that work is done in many turns. */
const hurriedClock = ({ time }: World): Clock => {
  let readings = 0;
  return { wallMs: () => time.wallMs(), monotonicMs: () => time.monotonicMs() + readings++ };
};

test('the views that were scanned before a restart have their keys in order before the next page, and no others', async () => {
  const world = await filled(8000);
  const names = ['events', 'counts', 'copies'];
  const run = async (scanned: string[]): Promise<boolean[]> => {
    const host = world.host([Counts, copies]);
    await world.time.advance(3000);
    const maps: MapView[] = [];
    for (const name of names) maps.push(await mapOf(world, host, name));
    const areSorted = maps.map((map) => map.indexBytes > map.indexMemory.bytes && map.prepareScan(0));
    for (const name of scanned) expect(await firstKeys(world, host, name)).toBe('k0,k1');
    await world.append(0, event('z', '1'));
    await world.time.advance(1500);
    for (const view of names.slice(0, 2))
      await world.time.until(host.upkeep.createSnapshots({ view, partition: null }));
    await host.close();
    return areSorted;
  };
  expect(await run(['counts', 'copies'])).toEqual([false, false, false]);
  expect(await run(['events'])).toEqual([false, true, true]);
  expect(await run([])).toEqual([true, true, true]);
});

test('a large view that has not changed since its snapshot gets another one after its first scan', async () => {
  const world = await filled(20_000);
  const host = world.host([]);
  const snapshot = () => world.time.until(host.upkeep.createSnapshots({ view: 'events', partition: null }));
  await world.time.advance(100);
  const [before] = await snapshot();
  await world.time.advance(5000);
  await firstKeys(world, host, 'events');
  await world.time.advance(100);
  expect((await snapshot())[0].offset).toBeGreaterThan(before.offset);
});

test('a page and a watch pass many expired entries, and the page is not empty', async () => {
  const world = await filled(12_000, 60_000);
  const host = world.host([]);
  const { lastOffset } = await world.append(0, event('last', '1'));
  await world.time.advance(100);
  const map = await mapOf(world, host, 'events');
  const later = { offset: asOffset(lastOffset), time: (map.logTime + 60_000) as never };
  expect(await firstKeys(world, host, 'events', later)).toBe('last');
  map.moveTime(later.time);
  const seen: string[] = [];
  const watching = host.reader.watch({ view: 'events', partition: 0, prefix: Buffer.alloc(0) }).subscribe((chunk) => {
    seen.push(...chunk.events.flatMap(({ type }) => (type === 'expire' ? [] : type)));
    chunk.release();
  });
  await world.time.advance(1);
  watching.unsubscribe();
  expect(seen).toEqual(['put', 'live']);
});

test('no read sees a view while all its entries are being removed', async () => {
  const world = await filled(12_000);
  const host = world.host([], hurriedClock(world));
  await world.time.advance(100);
  const map = await mapOf(world, host, 'events');
  const request = { view: 'events', partition: 0, key: Buffer.from('k7'), at: STALE, timeoutMs: 1e6 };
  const during: { now: unknown; later: ReturnType<ViewHost['reader']['get']> }[] = [];
  map.onChange(() => {
    if (!map.isClearing || during.length > 0) return;
    during.push({ now: host.reader.getNow(request), later: host.reader.get(request) });
  });
  const { lastOffset } = await world.append(0, { key: null, op: encodeOp(CLEAR, []) });
  await world.time.advance(100);
  expect(during[0].now).toBeNull();
  expect(await world.time.until(during[0].later)).toMatchObject({ entry: null, position: { offset: lastOffset } });
});
