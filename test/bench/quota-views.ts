import { z } from 'zod';
import { fold, topic } from '#views';

export const QUOTA = 100;
export const usage = topic('usage', { partitions: 4, events: { used: z.object({ units: z.int().positive() }) } });
export const balances = fold(usage, {
  name: 'balances',
  version: 1,
  initial: 0,
  on: { used: (total, { units }) => total + units },
});
