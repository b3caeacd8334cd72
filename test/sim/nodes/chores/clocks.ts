import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import { carts } from '../../../chaos/life/parts/carts.js';
import { rentals } from '../../../chaos/life/parts/rentals/rentals.js';
import { visits } from '../../../chaos/life/parts/visits.js';
import type { Application } from '../../../chaos/life/application.js';
import { withWrongClock } from '../wrong-clock.js';
import type { SeededChore } from './seeded-chore.js';

const TTL_MS = 6_000;
/** Log time may move by a second at each change of a leader, and a restart brings up to two. */
const SLACK_MS = 2_500;
const LEASE_EVERY_MS = 1_000;

/** Sets an entry with a time to live, which must be there shortly before its end, and gone soon after. */
const lease = async (app: Application): Promise<void> => {
  const key = app.newKey('lease');
  const isThere = async (): Promise<boolean> => (await app.client.get('default', key)) !== null;
  const sentMs = performance.now();
  await app.client.set('default', key, '', { ttlMs: TTL_MS });
  const isOver = pause(TTL_MS + SLACK_MS);
  await pause(sentMs + TTL_MS - SLACK_MS - LEASE_EVERY_MS - performance.now());
  const lasts = await isThere();
  const ageMs = Math.round(performance.now() - sentMs);
  if (!lasts && ageMs < TTL_MS - SLACK_MS) app.journal.problem(`a TTL of ${TTL_MS} ms has ended after ${ageMs} ms`);
  await isOver;
  if (await isThere()) app.journal.problem(`a TTL of ${TTL_MS} ms has not ended ${SLACK_MS} ms later`);
};

/**
 * One node's clock is wrong, at times also through its restart. The others outvote it, so no call fails, times to live hold, the
 * application's streams and expiries go on, and the status names that node alone.
 */
export const wrongClock: SeededChore = {
  needs: [visits, visits, carts, rentals],
  run: async ({ operator, cluster, app }) => {
    const [[victim, id]] = operator.shuffled([...(await operator.ids())]);
    const state = { isWrong: true };
    const keepLeases = async (): Promise<void> => {
      const leases: Promise<void>[] = [];
      for (; state.isWrong; await pause(LEASE_EVERY_MS)) leases.push(lease(app));
      await Promise.all(leases);
    };
    const leasing = keepLeases();
    await pause(LEASE_EVERY_MS);
    await withWrongClock(cluster, cluster.node(victim.name), async () => {
      if (cluster.simulation.pick([true, false])) {
        await operator.untilMayStop(id);
        await victim.stop();
        await operator.start(victim);
      }
      await operator.untilStatus('shows', 'wrong-clock');
      const { problems } = await operator.ask<Cluster>('cluster status');
      for (const { code, detail } of problems)
        if (code === 'wrong-clock')
          assert(detail.includes(`the clock of node ${id}, and agrees`), `node ${id} is wrong: ${detail}`);
    });
    state.isWrong = false;
    await Promise.all([leasing, operator.untilStatus('lacks', 'wrong-clock')]);
  },
};
