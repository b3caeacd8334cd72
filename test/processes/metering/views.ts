import { z } from 'zod';
import { fold, table, top, topic } from '#views';

export const monthOf = (ms: number): string => new Date(ms).toISOString().slice(0, 7);

const plan = z.enum(['free', 'pro']).default('free');
export const tenants = topic('tenants', { value: z.object({ email: z.email(), plan }) });
export const usage = topic('usage', {
  partitions: 4,
  retention: { ms: 1_000 },
  events: { used: z.object({ units: z.int().positive() }) },
});
export const invoices = topic('invoices', { value: z.object({ to: z.email(), cents: z.int() }) });
export const mails = topic('mails', { events: { queued: z.object({ cents: z.int() }) } });

export const withUnits = (months: Record<string, number>, timestamp: number, units: number) => ({
  ...months,
  [monthOf(timestamp)]: (months[monthOf(timestamp)] ?? 0) + units,
});

export const balances = fold(usage, {
  name: 'balances',
  version: 1,
  initial: {} as Record<string, number>,
  on: { used: (months, { units }, { timestamp }) => withUnits(months, timestamp, units) },
});

export const monthly = table(balances)
  .join(
    table(tenants),
    (_, id) => id,
    (months, tenant, id) => ({ months, tenant, id }),
  )
  .flatMap(({ months, tenant, id }) =>
    Object.entries(months).map(([month, units]) => ({ ...tenant, id, month, units })),
  )
  .view({ name: 'monthly', version: 1, indexes: { month: (row) => row.month } });

export const leaders = monthly
  .groupBy(({ month }) => ({ month }))
  .aggregate({ best: top(3, (row) => row.units) })
  .view({ name: 'leaders', version: 1 });

export const invoiceList = table(invoices).view({ name: 'invoice-list', version: 1, sorted: { key: (_, key) => key } });
