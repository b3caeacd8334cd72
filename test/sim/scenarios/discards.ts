import { NO_OFFSET, TidelineError } from '#kernel';
import { Apply, PARKED_EVENTS_MAX, View, type Projection, type ViewEvent } from '#views';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { TOPIC, answerOf, createTopic } from './split-writers.js';
import { elected, withAutomaticPlacement } from './stage.js';

const INVARIANT = 65;
const VIEW = 'good-events';
const KEY = Buffer.from('k');

@View({ topic: TOPIC, name: VIEW, version: 1 })
class GoodEvents {
  @Apply()
  count(count: number | null, { type }: ViewEvent): number {
    if (type === 'bad') throw new Error('a bad event');
    return (count ?? 0) + 1;
  }
}

/** Appends bad events between two good ones. */
const appendBad = (world: World, count: number, idempotencyKey: string): void => {
  const types = ['good', ...Array.from({ length: count }, () => 'bad'), 'good'];
  const records = types.map((type) => ({ key: KEY, value: KEY, type }));
  answerOf(world, ({ writes }) => writes.append(SYSTEM_USER, TOPIC, records, { acks: 'quorum', idempotencyKey }));
};

const projectionsOf = ({ machines }: World): Projection[] =>
  machines.flatMap(({ views }) => views?.hosted.find(VIEW)?.partitions[0]?.projection ?? []);

/** A projection halts with too many dead letters. They are discarded while one host is down, and later ones are replayed and discarded. */
export const DISCARDS: Script = {
  swarm: (swarm) => ({
    ...withAutomaticPlacement(3)(swarm),
    clients: 1,
    snapshotEveryMs: 1500,
    isUpgraded: false,
    moreViews: [GoodEvents],
  }),
  play(world) {
    const away = elected(world);
    createTopic(world);
    const expectAll = (what: string, holds: (projection: Projection) => boolean): void => {
      const isSo = (): boolean => projectionsOf(world).length >= 3 && projectionsOf(world).every(holds);
      must(world.runUntil(isSo, 30_000), INVARIANT, `not all hosts ${what}`);
    };
    const all = { partition: 0, offset: null };
    appendBad(world, PARKED_EVENTS_MAX + 50, 'first');
    expectAll('halt', ({ halt }) => halt !== null);
    away.kill();
    answerOf(world, ({ writes }) => writes.discard(SYSTEM_USER, VIEW, all, 1));
    appendBad(world, 3, 'second');
    answerOf(world, ({ writes }) => writes.replay(SYSTEM_USER, VIEW, all));
    const after = { partition: 0, offset: NO_OFFSET };
    const { offset } = answerOf(world, async ({ reads }) => {
      const { events, more } = await reads.parked(SYSTEM_USER, VIEW, { after, limit: 3 });
      if (more || events.length === 0) throw new TidelineError('not-ready', 'the discard is not applied yet');
      return events[1];
    });
    answerOf(world, ({ writes }) => writes.discard(SYSTEM_USER, VIEW, { partition: 0, offset }, 1));
    away.start();
    expectAll(
      'have every good event and exactly the dead letters that were not discarded',
      (each) =>
        each.halt === null && each.parkedCount === 2 && String(each.table.get(KEY, each.logTime)?.value) === '4',
    );
    must(
      new Set(projectionsOf(world).map(({ map }) => map.digest)).size === 1,
      INVARIANT,
      'hosts differ after a discard',
    );
  },
};
