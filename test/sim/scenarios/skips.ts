import { Apply, Overrun, View, stoppedCallOf, type Projection, type ViewEvent } from '#views';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { TOPIC, answerOf, createTopic } from './split-writers.js';
import { elected, withAutomaticPlacement } from './stage.js';

const INVARIANT = 82;
const VIEW = 'quick-events';
const KEY = Buffer.from('k');

/** The number of calls for a slow event that are yet to be stopped. Later ones finish, as on a faster host. */
let stopsLeft = 0;

@View({ topic: TOPIC, name: VIEW, version: 1 })
class QuickEvents {
  @Apply()
  count(count: number | null, { type }: ViewEvent): number {
    if (type === 'slow' && stopsLeft-- > 0) throw new Overrun('a function did not return');
    return (count ?? 0) + 1;
  }
}

const projectionsOf = ({ machines }: World): Projection[] =>
  machines.flatMap(({ views }) => views?.hosted.find(VIEW)?.partitions[0]?.projection ?? []);

/** Two hosts halt at a slow event, which the third finishes and has in its snapshots. It is skipped while one host is down. */
export const SKIPS: Script = {
  swarm: (swarm) => ({
    ...withAutomaticPlacement(3)(swarm),
    clients: 1,
    snapshotEveryMs: 1500,
    isUpgraded: false,
    moreViews: [QuickEvents],
  }),
  play(world) {
    const away = elected(world);
    createTopic(world);
    const expect = (what: string, holds: (projections: Projection[]) => boolean): void => {
      const isSo = (): boolean => projectionsOf(world).length >= 3 && holds(projectionsOf(world));
      must(world.runUntil(isSo, 30_000), INVARIANT, `not all hosts ${what}`);
    };
    const append = (idempotencyKey: string, types: readonly string[]): void => {
      const records = types.map((type) => ({ key: KEY, value: KEY, type }));
      answerOf(world, ({ writes }) => writes.append(SYSTEM_USER, TOPIC, records, { acks: 'quorum', idempotencyKey }));
    };
    const countOf = (each: Projection): number => Number(each.table.get(KEY, each.logTime)?.value.toString());
    stopsLeft = 2;
    append('first', ['good', 'slow', 'good']);
    expect('have halted or finished', (all) => all.every((each) => each.halt !== null || countOf(each) === 3));
    const call = stoppedCallOf(projectionsOf(world).find(({ halt }) => halt !== null)!.halt!)!;
    world.runUntil(() => false, 4000);
    away.kill();
    answerOf(world, ({ writes }) =>
      writes.skip(SYSTEM_USER, VIEW, 0, { topic: TOPIC, view: VIEW, version: 1, ...call }),
    );
    append('second', ['good']);
    away.start();
    expect('have every good event, and list the skipped one', (all) =>
      all.every((each) => each.halt === null && each.parkedCount === 1 && countOf(each) === 3),
    );
    must(new Set(projectionsOf(world).map(({ map }) => map.digest)).size === 1, INVARIANT, 'hosts differ after a skip');
  },
};
