import { json } from '#client';
import { randomBelow } from '#kernel';
import { centsOf, type Event } from '../model.js';
import { rowsOf, type Part } from '../part.js';

const ACCOUNTS = 50;

const balanceOf = (events: readonly Event[]) => ({ payments: events.length, cents: centsOf(events) });

/** Plain events whose log is trimmed, so that their views live on snapshots. Payments of a new format halt the projection. */
export const payments: Part = {
  topics: ['payments --partitions 2'],
  views: ({ format }) => `
    @views.View({ topic: 'payments', name: 'balances', version: 1 })
    export class Balances {
      @views.Apply()
      paid(balance, { value: { cents, format = 0 } }) {
        if (format > ${format}) throw new RangeError('the format is not known');
        return { payments: (balance?.payments ?? 0) + 1, cents: (balance?.cents ?? 0) + cents };
      }
    }
    export const takings = views.events('payments')
      .groupBy(({ customer }) => ({ customer }))
      .aggregate({ cents: views.sum(({ cents }) => cents) })
      .view({ name: 'takings', version: 1 });
    export const lastPayments = views.table('payments')
      .groupBy(({ customer }) => ({ customer }))
      .aggregate({ cents: views.sum(({ cents }) => cents) })
      .view({ name: 'last-payments', version: 1 });`,
  write: async (app) => {
    const { client, model, rng } = app;
    while (await app.nextTurn()) {
      const key = `account-${randomBelow(rng, ACCOUNTS)}`;
      const event = { n: model.eventsOf('payments', key).length + 1, customer: key, cents: 1 + randomBelow(rng, 999) };
      const written = await app.write('payments', key, event, ({ idempotencyKey }) =>
        client.append('payments', { key, value: json(event) }, { idempotencyKey }),
      );
      if (written === null) continue;
      const balance = balanceOf(model.eventsOf('payments', key));
      await Promise.all([
        app.expect('payments', key, event),
        app.expect('balances', key, balance),
        app.expect('takings', key, { cents: balance.cents }),
        app.expect('last-payments', key, { cents: event.cents }),
      ]);
    }
  },
  expected: (model) => {
    const keys = model.keysOf('payments');
    return {
      payments: rowsOf(keys, (events) => events.at(-1)),
      balances: rowsOf(keys, balanceOf),
      takings: rowsOf(keys, (events, customer) => ({ customer, cents: centsOf(events) })),
      'last-payments': rowsOf(keys, (events, customer) => ({ customer, cents: events.at(-1)!.cents })),
    };
  },
};
