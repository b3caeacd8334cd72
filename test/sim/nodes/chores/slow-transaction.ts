import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { SeededChore } from './seeded-chore.js';

const SLOW_MS = 7_000;

/** A transaction's first run takes most of the client's ten seconds, as after a failover, and conflicts. The rest must suffice for a second run. */
export const slowTransaction: SeededChore = {
  run: async ({ app: { client } }) => {
    await client.transaction(async (tx) => {
      const before = await tx.get('default', 'slow');
      if (before === null) await Promise.all([client.set('default', 'slow', 'first'), pause(SLOW_MS)]);
      tx.set('default', 'slow', `${before?.text()}, second`);
    });
    assert.equal((await client.get('default', 'slow'))?.text(), 'first, second');
  },
};
