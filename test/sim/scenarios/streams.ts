import { randomBelow, viewOfStream } from '#kernel';
import { STREAM_SIZES } from '#views';
import { batchBookmark, batchHasBookmark } from '#wire';
import type { Script } from '../run.js';
import { COUNT, GAP_MS, ITEMS, MIRROR, ORDERS, PRICED, PRICES, TOTALS, VISITS } from '../streams/pipeline.js';
import { REAL_SIZES, SMALL_SIZES } from '../streams/stream-sizes.js';
import type { Swarm } from '../swarm.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { until } from './split-steps.js';
import { holdBack, joined, requestNodeChange, settled, withAutomaticPlacement } from './stage.js';

/** Little else happens, so that the time goes to the streams. */
const withStreams = (swarm: Swarm): Swarm => ({
  ...swarm,
  hasStreams: true,
  chain: null,
  hasTransactions: false,
  snapshotEveryMs: 1500,
  partitions: 1,
  clients: 1,
  thinkMs: 1000,
  consumers: 0,
  scripters: 0,
  archive: 'none',
  evictions: false,
  readLease: false,
  hasProjection: false,
  hasDerivedViews: false,
  hasSplits: false,
});

const swarm: Script['swarm'] = (given) => withStreams({ ...withAutomaticPlacement(3)(given), isUpgraded: false });

/** Keeps a topic's last partition from committing. Returns the functions that end this. */
const stall = (world: World, topic: string): (() => void)[] => {
  const group = until(world, topic, 'known', () => true).partitions.at(-1)!;
  return world.up.map((machine) => holdBack(machine.group(group)!));
};

/** The target of the lookup is split after it has got a failure mark, and before the source has committed that failure. */
const splitAtFailure = (world: World): void => {
  const isMark = (batch: Uint8Array): boolean => batchHasBookmark(batch) && batchBookmark(batch).rank % 2 === 0;
  until(world, PRICED, 'marked', ({ partitions }) => isMark(world.record(partitions[0]).committed.at(-1)!.bytes!));
  const releases = stall(world, VISITS);
  world.streams!.operator.split(PRICED);
  until(world, PRICED, 'split', ({ partitions }) => partitions.length > 1);
  world.run(1000);
  for (const release of releases) release();
};

/**
 * The hosts of the table lag behind its log, and a split meets a failed lookup. Then a target takes no writes for longer than the interval of
 * snapshots, and the power fails.
 */
export const STREAM_STALLS: Script = {
  swarm,
  play(world) {
    const streams = world.streams!;
    streams.settle();
    const tables = world.machines.map(({ views }) => views!.hosted.partition(PRICES, 0).backlog);
    for (const backlog of tables) backlog.pause('turn');
    world.run(1500);
    for (const backlog of tables) backlog.resume('turn');
    splitAtFailure(world);
    streams.settle();
    stall(world, ITEMS);
    world.run(4000);
    for (const machine of world.machines) machine.crash();
    // The outboxes fill again, and are now sent in several rounds and batches.
    Object.assign(STREAM_SIZES, SMALL_SIZES);
    for (const machine of world.machines) machine.start();
    streams.settle();
  },
};

/** The streams get a new version node by node, while the source and the target of the fold are split. Then their hosts change. */
export const STREAM_CHANGES: Script = {
  swarm,
  play(world) {
    const streams = world.streams!;
    const { operator } = streams;
    streams.settle();
    const changes = [
      () => operator.release({ keepsOld: false }),
      () => operator.split(ITEMS),
      () => operator.split(VISITS),
    ];
    while (changes.length > 0) {
      changes.splice(randomBelow(world.rng, changes.length), 1)[0]();
      world.run(randomBelow(world.rng, 3000));
    }
    streams.settle();
    joined(world);
    requestNodeChange(world, world.machines[0], 'drain');
    settled(world);
  },
};

/** The fold lags while its source is split. It reaches the fence with open states, and with batches behind it by whose times they expire. */
export const STREAM_LATE_FENCE: Script = {
  swarm,
  play(world) {
    const streams = world.streams!;
    streams.settle();
    const backlogs = world.machines.flatMap(({ views }) =>
      [0, 1].map((partition) => views!.hosted.partition(viewOfStream(COUNT.name), partition).backlog),
    );
    for (const backlog of backlogs) backlog.pause('turn');
    let isBusy = true;
    const keepStatesOpen = (): void => {
      streams.client.order(null);
      if (isBusy) world.queue.after(GAP_MS / 5, 0, keepStatesOpen);
    };
    keepStatesOpen();
    streams.operator.split(ITEMS);
    until(world, ITEMS, 'split', ({ splits }) => splits !== undefined);
    world.run(3 * GAP_MS);
    isBusy = false;
    for (const backlog of backlogs) backlog.resume('turn');
    streams.settle();
  },
};

/**
 * The sole voter of one partition of the orders restarts with its clock ten minutes ahead, and at first hears no other clock. Reads wait
 * until the other clocks are as far.
 */
export const STREAM_CLOCK_GAP: Script = {
  swarm: (given) => ({ ...swarm(given), nodes: 4, voters: 4, regions: 3 }),
  play(world) {
    const streams = world.streams!;
    Object.assign(STREAM_SIZES, REAL_SIZES);
    streams.operator.waitsForHome = true;
    streams.settle();
    const [group] = until(world, ORDERS, 'known', () => true).partitions;
    const ahead = world.leader(group)!;
    must(ahead.group(group)!.configuration.voters.length === 1, 27, 'the orders have more voters than one');
    ahead.kill();
    ahead.wallOffsetMs += 600_000;
    for (const { id } of world.machines) if (id !== ahead.id) world.network.block(id, ahead.id);
    ahead.start();
    must(
      world.runUntil(() => world.leader(group) === ahead, 10_000),
      27,
      'the sole voter does not lead',
    );
    world.network.heal();
    world.run(6000);
    const before = streams.client.reads.length;
    streams.client.order(MIRROR);
    world.run(6000);
    must(streams.client.reads.length === before, 74, 'a read is answered while earlier orders wait for their time');
    const reasons = world.machines
      .flatMap(({ views }) => [...views!.hosted.values()].flatMap(({ partitions }) => partitions))
      .flatMap((hosted) => hosted?.awaitedInput?.reason ?? [])
      .join('\n');
    must(reasons.includes("a node's clock is or was wrong"), 74, `no stream names the clocks: ${reasons}`);
    streams.settle();
  },
};

/** The view at the end of the streams is compared with a recomputation like the other derived views, before and after a split of its topic. */
export const STREAM_MIRROR: Script = {
  swarm: (given) => ({ ...swarm(given), hasDerivedViews: true, safetyMs: 3000 }),
  play(world) {
    const [streams, checker] = [world.streams!, world.derivedViews!];
    const compare = (): void => {
      streams.settle();
      const before = checker.mirroredRows;
      must(
        world.runUntil(() => checker.mirroredRows > before, 10_000),
        45,
        'no row of the mirror is compared',
      );
    };
    compare();
    streams.operator.split(TOTALS);
    compare();
  },
};

/** A run with streams and with the faults of its seed, as only a few of the other seeds are. */
export const STREAMS_UNDER_FAULTS: Script = {
  swarm: (given) => ({
    ...withStreams(given),
    voters: given.nodes,
    copies: given.copies === 'all' ? 3 : given.copies,
    everyMs: { ...given.everyMs, membership: 0 },
  }),
  play(world) {
    world.streams!.operator.actAtRandom();
    world.run(world.swarm.safetyMs);
  },
};
