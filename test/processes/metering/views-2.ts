import { fold } from '#views';
import { balances, usage, withUnits } from './views.js';

export * from './views.js';

/** The second release also counts the units of all months. */
export const balances2 = fold(usage, {
  name: 'balances',
  version: 2,
  initial: { ever: 0 } as Record<string, number>,
  on: {
    used: (months, { units }, { timestamp }) => ({
      ...withUnits(months, timestamp, units),
      ever: months['ever'] + units,
    }),
  },
  migrate: {
    from: balances,
    state: (months) => ({ ...months, ever: Object.values(months).reduce((sum, units) => sum + units, 0) }),
  },
});
