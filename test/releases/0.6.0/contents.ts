import { writeViewsFile } from '../release-node.js';

/** Two days after the data folder and the backup were written. The nodes that open them begin at this time. */
export const OPENED_AT = '2027-01-06T18:00:00Z';

export const DAY_MS = 24 * 3_600_000;

/** The values of `delayMs` for the topic `sales`. With the long one, a sale still waits at `OPENED_AT`. */
export const DELAY_MS = { short: 100, long: 7 * DAY_MS } as const;

/** The title of the issue that the node has acknowledged last before it was killed. */
export const LAST_TITLE = 'written just before the kill';

const viewsOf = (delayMs: number): string => `
import { asc, avg, collect, count, desc, events, median, percentile, sum, table, top, topic } from 'tideline/views';
import { z } from 'zod';

export const users = topic('users', {
  value: z.object({ email: z.string(), isDeleted: z.boolean() }),
  partitions: 2,
  unique: [{ fields: ['email'], where: { isDeleted: false } }],
});
export const projects = topic('projects', { value: z.object({ state: z.string() }) });
export const issues = topic('issues', {
  value: z.object({ title: z.string(), project: z.string(), author: z.string(), assignee: z.string().nullable(), priority: z.int() }),
  belongsTo: {
    project: { topic: projects, onDelete: 'delete' },
    author: { topic: users, onDelete: 'refuse' },
    assignee: { topic: users, onDelete: 'null' },
  },
  by: [['project', 'priority']],
});
export const workload = table(issues)
  .groupBy(({ project }) => ({ project }))
  .aggregate({ issues: count(), priorities: collect(({ priority }) => priority) })
  .view({ name: 'workload', version: 1, by: [['issues']] });

export const payments = topic('payments', {
  value: z.object({ region: z.string(), cents: z.int() }),
  postgres: { table: 'payments', keys: 'fields', where: ({ region }) => region === 'eu' },
});

const sold = z.object({ item: z.string(), price: z.number() });
export const sales = topic('sales', { events: { sold }, delayMs: ${delayMs} });
export const lateSales = topic('late-sales', { events: { sold } });
const priceOf = ({ price }) => price;
const figures = {
  items: collect(({ item }) => item, [desc(priceOf)]),
  median: median(priceOf),
  quartile: percentile(0.75, priceOf),
  dearest: top(2, [priceOf, asc(({ item }) => item)]),
  total: sum(priceOf, { scale: 2 }),
  totalText: sum(({ price }) => price.toFixed(2), { scale: 2 }),
  mean: avg(priceOf, { scale: 2 }),
};
export const daily = events(sales)
  .finalWindows({ sizeMs: ${DAY_MS} }, figures)
  .to(topic('days', { value: z.any() }), { name: 'daily', version: 1, lateTo: lateSales });
export const allSales = events(sales).aggregate(figures).view({ name: 'all-sales', version: 1 });`;

/** Writes the views of an application of this release, and returns their path. */
export const writeViews = (folder: string, delay: keyof typeof DELAY_MS): string =>
  writeViewsFile(folder, viewsOf(DELAY_MS[delay]));
