import { json } from '#client';
import { isTidelineError, randomBelow } from '#kernel';
import type { Application } from '../application.js';
import { centsOf, type Event } from '../model.js';
import { rowsOf, type Part } from '../part.js';

const CUSTOMERS = ['ann', 'bob', 'eve', 'joe'];
const ITEMS_PER_ORDER = 20;
/** One in so many writes is followed by one whose condition is out of date. */
const STALE_EVERY = 4;

const viewsOf = (version: number, edition: number): string => `
  @views.View({ topic: 'orders', name: 'order-totals', version: ${version} })
  export class OrderTotals${version} {
    @views.Apply()
    added(order, { value: { customer, cents } }) {
      return { customer, items: (order?.items ?? 0) + 1, cents: (order?.cents ?? 0) + cents, version: ${version}, edition: ${edition} };
    }
  }
  export const revenue${version} = views.table('order-totals')
    .groupBy(({ customer }) => ({ customer }))
    .aggregate({ cents: views.sum(({ cents }) => cents), version: views.max(() => ${version}) })
    .view({ name: 'revenue', version: ${version} });
  export const itemsSold${version} = views.events('orders')
    .groupBy(({ customer }) => ({ customer }))
    .aggregate({ items: views.count(), version: views.max(() => ${version}), edition: views.max(() => ${edition}) })
    .view({ name: 'items-sold', version: ${version} });`;

const totalOf = (events: readonly Event[]) => ({
  customer: events[0].customer,
  items: events.length,
  cents: centsOf(events),
});

/** Writes an event, as a put or as a transaction, if the key was last written at `offset`. Resolves with the new offset. */
const writeAt = async ({ client, rng }: Application, key: string, event: Event, offset: number): Promise<number> => {
  const condition = offset === 0 ? { ifAbsent: true } : { ifOffset: offset };
  if (randomBelow(rng, 2) === 0) return (await client.set('orders', key, json(event), condition)).offset;
  const commands = [{ key, value: json(event) }];
  return (await client.transaction('orders', { conditions: [{ key, ...condition }], commands })).lastOffset;
};

const writeStale = (app: Application, key: string, event: Event, offset: number): Promise<unknown> =>
  app.call('write to orders', () =>
    writeAt(app, key, { ...event, n: 0 }, offset).then(
      () => app.journal.problem(`a write to ${key} was accepted at the former offset ${offset}`),
      (error: unknown) => {
        if (!isTidelineError(error, 'condition-failed')) throw error;
      },
    ),
  );

/** Only this loop writes the customer's orders, so it knows exactly what each view must answer. */
const shop = async (app: Application, customer: string): Promise<void> => {
  const { model, rng } = app;
  const earlier = model.byCustomer('orders').get(customer) ?? [];
  let [items, cents] = [earlier.length, centsOf(earlier)];
  let [key, offset] = [app.newKey('order'), 0];
  while (await app.nextTurn()) {
    if (model.eventsOf('orders', key).length === ITEMS_PER_ORDER) [key, offset] = [app.newKey('order'), 0];
    const event = { n: model.eventsOf('orders', key).length + 1, customer, cents: 1 + randomBelow(rng, 999) };
    const written = await app.write('orders', key, event, ({ isRepeated }) =>
      writeAt(app, key, event, offset).catch(async (error: unknown) => {
        // Only the earlier attempt can have changed the entry.
        if (isRepeated && isTidelineError(error, 'condition-failed'))
          return (await app.client.get('orders', key))!.offset;
        throw error;
      }),
    );
    if (written === null) continue;
    if (randomBelow(rng, STALE_EVERY) === 0) await writeStale(app, key, event, offset);
    [offset, items, cents] = [written, items + 1, cents + event.cents];
    await Promise.all([
      app.expect('order-totals', key, totalOf(model.eventsOf('orders', key))),
      app.expect('revenue', customer, { cents }),
      app.expect('items-sold', customer, { items }),
    ]);
  }
};

/** Events under conditions, their projection, a derived view of that, and one of the events. The three views get new versions. */
export const orders: Part = {
  topics: ['orders --partitions 2'],
  views: ({ versions, edition }) => versions.map((version) => viewsOf(version, edition)).join(''),
  write: (app) => Promise.all(CUSTOMERS.map((customer) => shop(app, customer))),
  follow: (app) => app.tail('orders'),
  expected: (model, { versions, edition }) => {
    const [version, keys, customers] = [versions.at(-1), model.keysOf('orders'), model.byCustomer('orders')];
    return {
      orders: rowsOf(keys, (events) => events.at(-1)),
      'order-totals': rowsOf(keys, (events) => ({ ...totalOf(events), version, edition })),
      revenue: rowsOf(customers, (events, customer) => ({ customer, cents: centsOf(events), version })),
      'items-sold': rowsOf(customers, (events, customer) => ({ customer, items: events.length, version, edition })),
    };
  },
};
