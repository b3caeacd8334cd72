import { expect, test } from '@jest/globals';
import { LEVEL_OF, NO_OFFSET, asOffset } from '#kernel';
import { count, countDistinct, events, sum } from '#views';
import { batchIsStart } from '#wire';
import { World, event } from '../testing/projection-world.js';
import type { HostedPartition } from './hosted-partition.js';
import type { ViewHost } from '../view-host.js';

const visitsOf = (version: number) =>
  events<{ user: string | null; cents: number }>('events')
    .aggregate({ visits: count(), users: countDistinct(({ user }) => user), cents: sum(({ cents }) => cents) })
    .view({ name: 'visits', version });

/** The first rule makes a dead letter of a visit whose cents are null, and the second counts it. */
class Visits extends World {
  constructor(level: number) {
    super([{ name: 'events', partitions: 1 }]);
    this.level = level;
  }

  async start(version = 1): Promise<ViewHost> {
    const host = this.host([visitsOf(version)]);
    await this.time.advance(100);
    return host;
  }

  async visit(user: string | null, cents: number | null): Promise<number> {
    const { lastOffset } = await this.append(0, event('k', JSON.stringify({ user, cents })));
    await this.time.advance(10);
    return lastOffset;
  }

  async row(host: ViewHost): Promise<unknown> {
    const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
    const request = { view: 'visits', partition: 0, key: Buffer.from('all'), at, timeoutMs: 5000 };
    return JSON.parse(String((await this.time.until(host.reader.get(request))).entry!.value));
  }

  get switches(): number {
    return this.log.cluster
      .log('events', 0)
      .batches.filter((batch) => batchIsStart(batch) && !batch.includes('@served')).length;
  }
}

const hiddenOf = ({ hosted }: ViewHost): HostedPartition =>
  [...hosted.values()].find(({ name }) => name.startsWith('__tideline.'))!.partitions[0]!;

/** Returns the letters with which the keys of a host's partial aggregates begin. */
const marksOf = (host: ViewHost): string => {
  const { content, view } = hiddenOf(host);
  const all = { after: null, limit: 100, bytesMax: 1e6, values: false, time: view.logTime };
  return content
    .page({ kind: 'scan', prefix: Buffer.alloc(0) }, all)
    .entries.map(({ key }) => String(key)[0])
    .join('');
};

const BEFORE = LEVEL_OF.derivedRules - 1;

test('hosts aggregate as 0.3.0 does until the level rises, and then all switch at one offset', async () => {
  const world = new Visits(BEFORE);
  const hosts = [await world.start(), await world.start()];
  const partitions = hosts.map(hiddenOf);
  await world.visit('ann', 1);
  await world.visit(null, 2);
  await world.visit('bob', null);
  await world.time.advance(2000);
  expect([hosts.map(marksOf), world.switches]).toEqual([['g', 'g'], 0]);

  world.level = LEVEL_OF.derivedRules;
  await world.time.advance(2000);
  await world.visit('ann', 4);
  await world.visit('eve', null);
  expect(hosts.map((host, i) => hiddenOf(host) === partitions[i])).toEqual([true, true]);
  hosts.push(await world.start());
  for (const host of hosts) {
    expect(await world.row(host)).toEqual({ visits: 4, users: 2, cents: 7 });
    expect([marksOf(host), hiddenOf(host).view.digest]).toEqual(['ddgp', partitions[0].view.digest]);
  }
  expect([world.switches, partitions[0].projection!.parkedCount]).toEqual([1, 1]);
  expect(await world.row(await world.start(2))).toEqual({ visits: 5, users: 3, cents: 7 });
  expect(world.switches).toBe(1);
});

test('a cluster that has the level from its founding skips null from the first event, and logs no switch', async () => {
  const world = new Visits(LEVEL_OF.derivedRules);
  await world.visit('ann', null);
  const host = await world.start();
  await world.time.advance(2000);
  expect(await world.row(host)).toEqual({ visits: 1, users: 1, cents: null });
  expect([marksOf(host), world.switches]).toEqual(['dp', 0]);
});

test('a host that begins between the rise of the level and the switch ends with the states of the others', async () => {
  const world = new Visits(BEFORE);
  const early = await world.start();
  await world.visit('ann', 1);
  await world.visit('bob', null);
  world.level = LEVEL_OF.derivedRules;
  const late = await world.start();
  expect([marksOf(late), world.switches]).toEqual(['ddp', 0]);
  await world.time.advance(2000);
  await world.visit('eve', null);
  expect(hiddenOf(late).view.digest).toBe(hiddenOf(early).view.digest);
  expect(await world.row(late)).toEqual({ visits: 2, users: 2, cents: 1 });
});

test('distinct values in a snapshot of the first rule stay counted on a trimmed log, and the switch outlasts its record', async () => {
  const world = new Visits(BEFORE);
  const restartTrimmed = async (host: ViewHost): Promise<ViewHost> => {
    for (const view of host.hosted.keys())
      await world.time.until(host.upkeep.createSnapshots({ view, partition: null }));
    host.close();
    const log = world.log.cluster.log('events', 0);
    log.trimBefore(asOffset(log.lastOffset + 1));
    world.level = LEVEL_OF.derivedRules;
    return world.start();
  };
  const first = await world.start();
  for (const user of ['ann', 'bob', null]) await world.visit(user, 1);
  const second = await restartTrimmed(first);
  for (const user of ['bob', 'eve']) await world.visit(user, null);
  expect(await world.row(second)).toEqual({ visits: 5, users: 3, cents: 3 });
  const third = await restartTrimmed(second);
  for (const user of ['ann', 'eve', 'joe']) await world.visit(user, null);
  expect(await world.row(third)).toEqual({ visits: 8, users: 4, cents: 3 });
});
