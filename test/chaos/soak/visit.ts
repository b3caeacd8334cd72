import type { Application } from '../life/application.js';
import type { LifeNode } from '../life/nodes.js';
import type { Part } from '../life/part.js';

/** Something that comes to a node and goes again, and must leave nothing behind. */
export interface Visit {
  /** The number of the application's turns between the end of one visit and the next. */
  readonly everyTurns: number;
  run(app: Application, node: LifeNode): Promise<unknown>;
}

/** Each set has a topic's own view, a projection and a derived view. */
const VIEW_SETS = [
  ['payments', 'balances', 'takings'],
  ['usage', 'usage-totals', 'visit-totals'],
];
const VIEW_SET_MS = 6 * 60_000;

/**
 * Returns the views that visitors watch at present. A node keeps a view's last 16,384 changes until five minutes after its last watch, and
 * this load would take hours to reach that bound. So the sets take turns.
 */
export const watchedViews = (): readonly string[] =>
  VIEW_SETS[Math.floor(performance.now() / VIEW_SET_MS) % VIEW_SETS.length];

/** A stall of the machine can fail any visit. A run in which more than this share fails has not tested what it claims. */
const FAILED_SHARE_MAX = 0.1;

const repeat = async (app: Application, name: string, visit: Visit): Promise<void> => {
  const { journal, nodes } = app;
  let visits = 0;
  let failures = 0;
  for (let turn = 0; await app.nextTurn(); turn++) {
    if (turn % visit.everyTurns !== 0) continue;
    try {
      await visit.run(app, nodes[visits++ % nodes.length]);
      journal.count('calls', name);
    } catch (error) {
      failures++;
      journal.count('errors', name);
      journal.say(`  ${name}: ${(error as Error).message}`);
    }
  }
  if (failures > visits * FAILED_SHARE_MAX) journal.problem(`${name}: ${failures} of ${visits} visits have failed`);
};

/** Returns a part that repeats each of the visits, at one node after the other. */
export const visitors = (visits: Readonly<Record<string, Visit>>): Part => ({
  topics: ['quiet'],
  write: (app) => Promise.all(Object.entries(visits).map(([name, visit]) => repeat(app, name, visit))),
});
