import { writeViewsFile } from '../release-node.js';

/** Some hours after the data folder and the backup were written. The nodes that open them begin at this time. */
export const OPENED_AT = '2027-01-02T06:00:00Z';

const PAYMENTS = {
  1: `
export const payments = topic('payments', { events: { paid: z.object({ amount: z.int() }) } });
export const plans = topic('plans', { value: z.object({ amount: z.int() }) });`,
  2: `
const toCents = ({ amount, ...rest }) => ({ cents: amount, ...rest });
export const payments = topic('payments', { events: { paid: z.object({ cents: z.int() }) }, upgrade: { paid: toCents } });
export const plans = topic('plans', { value: z.object({ cents: z.int() }), upgrade: toCents, by: [['cents']] });
export const totals = fold(payments, {
  name: 'totals',
  version: 1,
  initial: { cents: 0 },
  on: { paid: (total, { cents }) => ({ cents: total.cents + cents }) },
  by: [['cents']],
});`,
};

const UNCHANGED = `
import { events, fold, sum, table, topic } from 'tideline/views';
import { z } from 'zod';

export const users = topic('users', { value: z.object({ email: z.string() }), partitions: 2, unique: ['email'] });
export const reviews = topic('reviews', {
  value: z.object({ author: z.string(), tags: z.array(z.string()), stars: z.int() }),
  belongsTo: { author: users },
  by: [['tags', 'stars']],
});

export const orders = topic('orders', { value: z.object({ customer: z.string(), cents: z.int() }), postgres: { table: 'orders' } });
export const parcels = topic('parcels', { events: { sent: z.object({ order: z.int() }) }, postgres: { outbox: 'outbox' } });
export const revenue = table(orders)
  .groupBy(({ customer }) => ({ customer }))
  .aggregate({ cents: sum(({ cents }) => cents) })
  .view({ name: 'revenue', version: 1, by: [['cents']] });

const log = (name) => topic(name, { events: { made: z.string() }, view: { kind: 'none' } });
const actions = log('actions');
export const clicked = events(log('clicks')).to(actions, { name: 'clicked', version: 1 });
export const called = events(log('calls')).to(actions, { name: 'called', version: 1 });
export const numbered = events(actions)
  .fold({
    initial: 0,
    on: (before, action, { emit }) => {
      emit(before + 1 + ' ' + action);
      return before + 1;
    },
  })
  .to(log('steps'), { name: 'numbered', version: 1 });`;

/** Writes the views of an application of this release, and returns their path. Version 2 renames the field `amount` to `cents`. */
export const writeViews = (folder: string, version: 1 | 2): string =>
  writeViewsFile(folder, `${UNCHANGED}\n${PAYMENTS[version]}`);
