import { randomBelow, viewOfStream } from '#kernel';
import { STREAM_SIZES } from '#views';
import type { Script } from '../run.js';
import { BY_USER, DEALS, SETTLE, TALLY, TAPS, TAPS_BY_USER } from '../streams/chain-streams.js';
import type { StreamRoute } from '../streams/stream-operator.js';
import { REAL_SIZES, SMALL_SIZES } from '../streams/stream-sizes.js';
import { CHAIN_STARTS, type Swarm } from '../swarm.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { topicOf, until } from './split-steps.js';
import { STREAMS_UNDER_FAULTS, STREAM_CHANGES } from './streams.js';

/** A waiting tap takes more than this many bytes. */
const TAP_BYTES_MIN = 100;
/** Two partitions of the rekeying go on. Each of their three hosts may pass its limit by a record for each partition of the target. */
const WAITING_MAX = 2 * 3 * (SMALL_SIZES.aheadBytesMax / TAP_BYTES_MIN + 2);

const addedWhen =
  (chain: Swarm['chain']): Script['swarm'] =>
  (given) => ({ ...STREAM_CHANGES.swarm(given), hasStreams: false, chain });

/** Keeps all hosts from applying one partition of a stream. Returns the function that ends this. */
const lag = (world: World, { name }: StreamRoute, partition = 0): (() => void) => {
  const backlogs = world.machines.map(({ views }) => views!.hosted.partition(viewOfStream(name), partition).backlog);
  for (const backlog of backlogs) backlog.pause('turn');
  return () => {
    for (const backlog of backlogs) backlog.resume('turn');
  };
};

/** One partition of the rekeying lags, while the others send their history. A read between two loads does not end the history. */
export const CHAIN_LAGS: Script = {
  swarm: addedWhen('before'),
  play(world) {
    const chain = world.chain!;
    Object.assign(STREAM_SIZES, SMALL_SIZES);
    chain.hosts.settle();
    const catchUp = lag(world, BY_USER);
    chain.load(12_000);
    chain.untilWritten();
    world.run(2000);
    const waiting = chain.hosts.of(TALLY)!.reduce((sum, [first]) => sum + first.waitingEvents, 0);
    must(waiting > 0 && waiting <= WAITING_MAX, 87, `${waiting} events wait for a partition that lags`);
    catchUp();
    chain.settle();
    chain.load(2000, () => chain.goLive());
    world.run(2000);
  },
};

/**
 * A new partition has a backlog at its birth, and must wait for another input of its target. It still gets its first snapshot. Its parent
 * takes none until then, and so could not hand over to a later version, for which the new partition may be waiting in turn.
 */
export const CHAIN_CHILD_WAITS: Script = {
  swarm: addedWhen('before'),
  play(world) {
    const chain = world.chain!;
    Object.assign(STREAM_SIZES, SMALL_SIZES);
    chain.hosts.settle();
    const count = topicOf(world, TAPS)!.partitions.length;
    const [catchUpParent, catchUpOther] = [lag(world, BY_USER, 0), lag(world, BY_USER, 1)];
    chain.operator.split(TAPS);
    until(world, TAPS, 'split', ({ partitions }) => partitions.length > count);
    chain.load(12_000);
    chain.untilWritten();
    catchUpParent();
    world.run(12_000);
    for (const { id, views } of world.machines) {
      const { snapshotOffset } = views!.hosted.partition(viewOfStream(BY_USER.name), count);
      must(snapshotOffset > 0, 72, `the new partition on node ${id} has no snapshot`);
    }
    catchUpOther();
    chain.settle();
  },
};

/** The chain is added to an old log. While events wait in two states, their topics and a first one are split, and a new version takes over. */
export const CHAIN_CHANGES: Script = {
  swarm: addedWhen('after'),
  play(world) {
    const chain = world.chain!;
    const { operator, hosts } = chain;
    Object.assign(STREAM_SIZES, REAL_SIZES);
    chain.load(5000);
    chain.untilWritten();
    operator.release({ keepsOld: false });
    hosts.settle();
    const changes = [
      () => operator.release({ keepsOld: false }),
      () => [TAPS, TAPS_BY_USER, DEALS].forEach((topic) => operator.split(topic)),
    ];
    while (changes.length > 0) {
      chain.load(2000);
      chain.untilWritten();
      const waits = (route: StreamRoute): boolean => hosts.of(route)!.some(([first]) => first.waitingEvents > 0);
      must(
        world.runUntil(() => waits(TALLY) && waits(SETTLE), 5000),
        83,
        'no event waits',
      );
      changes.splice(randomBelow(world.rng, changes.length), 1)[0]();
      hosts.settle();
    }
  },
};

/** A run with a chain and with the faults of its seed, as only a few of the other seeds are. */
export const CHAIN_UNDER_FAULTS: Script = {
  swarm: (given) => ({
    ...STREAMS_UNDER_FAULTS.swarm(given),
    hasStreams: false,
    chain: CHAIN_STARTS[given.clients % CHAIN_STARTS.length],
  }),
  play(world) {
    world.chain!.actAtRandom();
    world.run(world.swarm.safetyMs);
  },
};
