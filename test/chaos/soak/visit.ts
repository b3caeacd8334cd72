import type { Application } from '../life/application.js';
import type { LifeNode } from '../life/nodes.js';
import type { Part } from '../life/part.js';

/** Something that comes to a node and goes again, and must leave nothing behind. */
export interface Visit {
  /** The number of the application's turns between the end of one visit and the next. */
  readonly everyTurns: number;
  run(app: Application, node: LifeNode): Promise<unknown>;
}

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
