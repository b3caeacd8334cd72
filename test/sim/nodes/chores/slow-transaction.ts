import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { SeededChore } from './seeded-chore.js';

const SLOW_MS = 7_000;
const KEYS = ['slow-1', 'slow-2', 'slow-3', 'slow-4'];

/** A transaction's first run takes most of the client's ten seconds, as after a failover, and conflicts. The rest must suffice for a second run. */
export const slowTransaction: SeededChore = {
  run: async ({ app: { client } }) => {
    const write = async (key: string): Promise<void> => {
      await client.transaction(async (tx) => {
        const before = await tx.get('default', key);
        if (before === null) await Promise.all([client.set('default', key, 'first'), pause(SLOW_MS)]);
        tx.set('default', key, `${before?.text()}, second`);
      });
      assert.equal((await client.get('default', key))?.text(), 'first, second');
    };
    await Promise.all(KEYS.map(write));
  },
};
