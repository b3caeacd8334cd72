import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { payments } from '../../../chaos/life/parts/payments.js';
import type { SeededChore } from './seeded-chore.js';

/** The application's reads fail after ten seconds each. The fifth is the first that fails more than half a minute after another. */
const STUCK_MS = 68_000;

/** A view applies nothing on any node, for a cause that the nodes do not know. The status must name it, and the nodes must stay ready. */
export const stuckView: SeededChore = {
  isRough: true,
  needs: [payments],
  run: async ({ operator, cluster, app }) => {
    const view = cluster.simulation.pick(['payments', 'balances']);
    const releases = operator.nodes.map(({ name }) => cluster.node(name).holdView(view));
    const before = app.readFailures.explained;
    for (let ms = 0; ms < STUCK_MS && app.readFailures.explained === before; ms += 1_000) await pause(1_000);
    assert(app.readFailures.explained > before, `no read of ${view} has failed for long`);
    for (const release of releases) release();
    await operator.untilStatus('lacks', 'view-lag');
  },
};
