import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { randomBelow } from '#kernel';
import type { Part } from '../part.js';

const CARDS = 4;
const POLL_MS = 20;
/** A live result may lag this long, which covers the loss of its gateway and an election. */
const LAG_MS_MAX = 30_000;

/** Cards that enter and leave a list. After each write, the live list must become what a new evaluation gives. */
export const board: Part = {
  topics: ['board --partitions 2'],
  write: async (app) => {
    const cards = app.client.view<{ state: string }>('board');
    const list = async () => (await cards.find({ where: { state: 'open' } })).entries.map(({ key }) => key);
    let shown: string[] | null = null;
    const open = new Set<string>();
    const subscription = app.client.live(list).subscribe({
      next: (keys) => (shown = keys),
      error: (error: Error) => app.journal.problem(`the live list has ended: ${error.message}`),
    });
    while (await app.nextTurn()) {
      const key = `card-${randomBelow(app.rng, CARDS)}`;
      if (!open.delete(key)) open.add(key);
      await app.call('write to board', () => cards.set(key, { state: open.has(key) ? 'open' : 'done' }));
      const untilMs = performance.now() + LAG_MS_MAX;
      for (let now; (now = await app.call('read of board', list)) !== null && !isDeepStrictEqual(now, shown);) {
        if (performance.now() < untilMs) await pause(POLL_MS);
        else throw new Error(`the live list stays ${JSON.stringify(shown)}, and is not ${JSON.stringify(now)}`);
      }
    }
    subscription.unsubscribe();
  },
};
