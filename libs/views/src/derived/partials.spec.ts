import { expect, test } from '@jest/globals';
import { MapView } from '#maps';
import { projectionMapOptions } from '../projection/indexed-table.js';
import { Projection } from '../projection/projection.js';
import { BatchSource } from '../../../maps/src/testing/index.js';
import { PlannedViews, viewDefinitionOf } from './plan.js';
import { events } from './sources.js';
import { count, countDistinct, max, sum } from './aggregate-calls.js';

const view = events<{ group: number | string; amount: number; text: string }>('events')
  .groupBy(({ group }) => ({ group }))
  .aggregate({ events: count(), total: sum(({ amount }) => amount), last: max(({ text }) => text) })
  .view({ name: 'totals', version: 1 });

test('partial aggregates do not depend on where a host pauses, also around an event that is too large', () => {
  const texts = ['a', 'b'.repeat(1000), 'c', 'd'.repeat(100_000), 'e', 'f'.repeat(2 ** 20), 'a'];
  const records = Array.from({ length: 21 }, (_, n) => {
    const value = { group: n % 2 === 0 ? n % 3 : String(n % 3), amount: n / 10, text: texts[Math.floor(n / 3)] };
    return { key: null, value: Buffer.from(JSON.stringify(value)) };
  });
  const batch = new BatchSource().records(records);
  const [definition] = new PlannedViews([viewDefinitionOf(view)]).hidden;
  const [atOnce, oneByOne] = [false, true].map((pauses) => {
    const projection = new Projection(definition, new MapView(projectionMapOptions(definition)), 0);
    while (!projection.applyWithin(batch, () => pauses));
    return projection;
  });
  expect([atOnce.map.digest, atOnce.parkedCount]).toEqual([oneByOne.map.digest, 3]);
  const partialOf = (key: string): unknown =>
    JSON.parse(atOnce.table.get(Buffer.from(key), atOnce.logTime)!.value.toString());
  expect(['pn\n0', 'pt\n0'].map(partialOf)).toMatchObject([{ rows: 4 }, { rows: 2 }]);
});

test('countDistinct keeps one small entry for each value, however many and however long they are', () => {
  const visitors = events<string>('events')
    .aggregate({ users: countDistinct((user) => user) })
    .view({ name: 'v', version: 1 });
  const [definition] = new PlannedViews([viewDefinitionOf(visitors)]).hidden;
  const projection = new Projection(definition, new MapView(projectionMapOptions(definition)), 0);
  const source = new BatchSource();
  const users = Array.from({ length: 3000 }, (_, n) => ({
    key: null,
    value: Buffer.from(`"${String(n).padStart(500)}"`),
  }));
  for (const records of [users, users.slice(0, 10)]) projection.applyBatches(source.records(records));
  const all = {
    prefix: Buffer.alloc(0),
    after: null,
    limit: 1e4,
    bytesMax: 1e9,
    values: true,
    time: projection.logTime,
  };
  const sizes = projection.map.scan(all).entries.map(({ key, value }) => key.length + value.length);
  expect([sizes.length, projection.parkedCount, Math.max(...sizes) < 700]).toEqual([3001, 0, true]);
});
