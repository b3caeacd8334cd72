import { json } from '#client';
import type { Part } from '../part.js';

/** Entries that expire, and a tail that must get each expiry once. */
export const carts: Part = {
  topics: ['abandoned-carts --view none', 'carts --partitions 2 --ttl 2s --expired-to abandoned-carts'],
  write: async (app) => {
    while (await app.nextTurn()) {
      const [key, event] = [app.newKey('cart'), { n: 1, customer: 'guest', cents: 0 }];
      await app.write('carts', key, event, ({ idempotencyKey }) =>
        app.client.append('carts', { key, value: json(event) }, { idempotencyKey }),
      );
    }
  },
  follow: (app) => app.tail('abandoned-carts', { eventsOf: 'carts' }),
  expected: () => ({ carts: new Map() }),
};
