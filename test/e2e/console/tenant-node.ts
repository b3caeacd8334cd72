import { z } from 'zod';
import { startStandalone } from '#apps/standalone';
import { fold, table, topic } from '#views';

const tenants = topic('tenants', { value: z.object({ name: z.string() }) });
const lots = topic('lots', {
  value: z.object({ tenant: z.string(), price: z.number() }),
  belongsTo: { tenant: tenants },
});
const bids = topic('bids', { events: { made: z.object({ amount: z.number() }) }, view: { kind: 'none' } });
const cards = table(lots)
  .map(({ price }) => ({ price }))
  .view({ name: 'cards', version: 1 });
const sums = fold(bids, { name: 'sums', version: 1, initial: 0, on: { made: (sum, { amount }) => sum + amount } });

// This program is the node behind tenant.long.spec.ts.
await startStandalone(process.argv.slice(2), { views: [lots, cards, sums] });
