/**
 * Fills each kind of view, and prints its counted and its real bytes as JSON. It is a process of its own, since the garbage of other specs
 * would be measured too.
 */
import { systemHeap } from '#platform';
import {
  PlannedViews,
  collect,
  count,
  countDistinct,
  events,
  fold,
  max,
  table,
  topic,
  viewDefinitionOf,
  type ViewDeclaration,
} from '#views';
import { encodeBatch } from '#wire';
import { z } from 'zod';
import { World } from './projection-world.js';

const SMALL = { rows: 10_000, text: '' };
/** These rows have a chunk each. The unwritten end of a shared chunk takes no memory and is not counted, but is part of an array buffer. */
const LARGE = { rows: 300, text: '.'.repeat(33_000) };
const BATCH_ROWS = 100;

const order = z.object({ n: z.number(), shop: z.string(), note: z.string(), text: z.string() });
type Order = z.infer<typeof order>;
const orders = table<Order>('orders');
const placed = topic('placed', { events: { placed: order }, view: { kind: 'none' } });
const options = { name: 'measured', version: 1 };

const VIEWS = {
  'a projection with indexes': fold(placed, {
    ...options,
    initial: null as Order | null,
    on: { placed: (_, value) => value },
    indexes: { tag: (state) => Array.from({ length: 60 }, (_, i) => `${state!.note} ${i}`) },
  }),
  'a grouping with a group for each row': orders
    .groupBy(({ n }) => ({ n }))
    .aggregate({ orders: count() })
    .view(options),
  'a grouping that keeps its inputs': orders
    .groupBy(({ shop }) => ({ shop }))
    .aggregate({ last: max(({ note }) => note), notes: countDistinct(({ note }) => note) })
    .view(options),
  'a join': orders
    .join(
      orders,
      ({ n }) => keyOf(n >> 1),
      (one, other) => ({ ...one, other: other.n }),
    )
    .view(options),
  'a join on values': orders
    .joinMany(
      orders.flatMap((row) => [row]),
      ({ note }) => note,
      ({ note }) => note,
      ({ shop }) => shop,
    )
    .groupBy((shop) => ({ shop }))
    .aggregate({ shops: collect((shop) => shop) })
    .view(options),
  'a view whose rows fail': orders
    .filter(({ n }) => n % 3 === 0)
    .map(({ note }) => note)
    .map((note): number => JSON.parse(note))
    .view(options),
  'a stream with states': events(placed)
    .fold({ initial: '', on: (_, { text }) => text })
    .to('out', options),
};

const keyOf = (n: number): string => `order-${n}`;

/** A view is measured by its removal, since compiled code and a stream's records stay. That also shows that a closed view is freed. */
const realBytes = (): number => {
  // The first collection leaves the buffers that it has found dead to be freed later.
  systemHeap.collect();
  return systemHeap.collect() + process.memoryUsage().arrayBuffers;
};

const filledWorld = async (name: string, { rows, text }: typeof SMALL): Promise<World> => {
  const plain = { view: { kind: 'none' } } as const;
  const world = new World([{ name: 'orders' }, { name: 'placed', ...plain }, { name: 'out', ...plain }]);
  for (let from = 0; from < rows; from += BATCH_ROWS) {
    const records = Array.from({ length: BATCH_ROWS }, (_, i) => from + i).map((n) => ({
      key: Buffer.from(keyOf(n)),
      type: 'placed',
      value: Buffer.from(JSON.stringify({ n, shop: `shop-${n % 100}`, note: `note ${n}`.padEnd(150, '.'), text })),
    }));
    await world.time.until(world.log.append({ topic: name, partition: 0 }, encodeBatch(records, { createTime: 1 })));
  }
  return world;
};

const measureMap = async (): Promise<[number, number]> => {
  const world = await filledWorld('orders', LARGE);
  const host = world.host([]);
  await world.time.advance(2000);
  const [counted, real] = [host.memory.bytes, realBytes()];
  host.close();
  await world.time.advance(2000);
  return [counted, real - realBytes()];
};

const measure = async (view: ViewDeclaration): Promise<[number, number]> => {
  const definitions = [viewDefinitionOf(view)];
  const planned = new PlannedViews(definitions);
  const world = await (planned.derived.size > 0 ? filledWorld('orders', SMALL) : filledWorld('placed', LARGE));
  const host = world.host([]);
  await world.time.advance(2000);
  host.changeProjections(definitions, planned);
  await world.time.advance(2000);
  const [counted, real] = [host.memory.bytes, realBytes()];
  host.changeProjections([]);
  await world.time.advance(2000);
  return [counted - host.memory.bytes, real - realBytes()];
};

const sizes: Record<string, [number, number]> = { 'a map view': await measureMap() };
for (const [kind, view] of Object.entries(VIEWS)) sizes[kind] = await measure(view);
process.stdout.write(JSON.stringify(sizes));
