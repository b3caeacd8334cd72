import { META_GROUP } from '#kernel';
import type { Group } from '#replica';
import type { Machine } from '../machine.js';
import { misplacedCopy } from '../misplaced.js';
import { FAULT_KINDS, type Swarm } from '../swarm.js';
import { must } from '../violation.js';
import type { World } from '../world.js';

/** Returns a swarm without random faults: three voters on a good network. */
export const quiet = (swarm: Swarm): Swarm => ({
  ...swarm,
  nodes: 3,
  voters: 3,
  copies: 'all',
  regions: 1,
  hasSplits: false,
  hasStreams: false,
  chain: null,
  hasTransactions: false,
  partitions: 1,
  clients: 4,
  thinkMs: 60,
  network: { ...swarm.network, lossRate: 0, duplicationRate: 0, strayRate: 0, delayMsMax: 2 },
  disk: { ...swarm.disk, latencyMsMin: 0.1, latencyMsMax: 0.5 },
  everyMs: Object.fromEntries(FAULT_KINDS.map((kind) => [kind, 0])) as Swarm['everyMs'],
  electionTimeoutMs: 1000,
  // Logs are short: a file for each batch would take most of the time of a run.
  segmentBytes: 65_536,
});

/** Returns a quiet swarm without clock drift. Its few clients write just enough for the log to show its time. */
export const withGoodClocks = (swarm: Swarm): Swarm => ({
  ...quiet(swarm),
  driftMax: 0,
  clients: 2,
  thinkMs: 250,
  consumers: 0,
  scripters: 0,
});

/** Returns a quiet swarm in which the cluster places the copies. */
export const withAutomaticPlacement =
  (nodes: number, partitions = 1) =>
  (swarm: Swarm): Swarm => ({ ...quiet(swarm), nodes, voters: nodes, partitions, copies: 3 });

/** Requests a change of a node's state, and retries until it is granted. */
export const requestNodeChange = (
  world: World,
  { id: node }: Machine,
  wish: 'stay' | 'drain' | 'remove' | 'replace',
): void => {
  let isGranted = false;
  let rejection = '';
  const ask = (): void => {
    void world
      .leader(META_GROUP)
      ?.commandLog?.controller.changeNode({ node, wish })
      .then(
        () => (isGranted = true),
        (error: Error) => world.trace.note((rejection = error.message)),
      );
  };
  for (let i = 0; i < 20 && !isGranted; i++) {
    ask();
    world.runUntil(() => isGranted, 3000);
  }
  must(isGranted, 27, () => `node ${node} cannot ${wish}: ${rejection}`);
  world.trace.note(`node ${node} is to ${wish}`);
};

/** Waits until all copies are where they belong. */
export const settled = (world: World, ms = 60_000): void => {
  must(
    world.runUntil(() => misplacedCopy(world) === null, ms),
    36,
    () => `copies are not where they belong after ${ms} ms: ${misplacedCopy(world)}`,
  );
};

/** Adds a node, and waits until it has its id. */
export const joined = (world: World, atAddressOf?: Machine): Machine => {
  const before = world.machines.length;
  world.join(atAddressOf);
  const machine = world.machines[before];
  must(
    world.runUntil(() => machine.isMember && machine.isUp, 20_000),
    27,
    'a new node is not taken in',
  );
  return machine;
};

/** Cuts a node off in both directions. */
export const hide = (world: World, hidden: Machine): void => {
  world.trace.note(`node ${hidden.id} is hidden`);
  for (const { id } of world.machines) {
    if (id === hidden.id) continue;
    world.network.block(id, hidden.id);
    world.network.block(hidden.id, id);
  }
};

/** Makes one replica ignore its peers, while the node's other replicas go on. Returns the function that ends this. */
export const holdBack = (replica: Group): (() => void) => {
  const receive = replica.receive.bind(replica);
  replica.receive = () => undefined;
  return () => void (replica.receive = receive);
};

export const setClocks = (world: World, offsetMs: number): void => {
  world.trace.note(`all clocks are off by ${offsetMs} ms`);
  for (const machine of world.machines) machine.wallOffsetMs = offsetMs;
};

export const heal = (world: World): void => {
  world.trace.note('the network is whole');
  world.network.heal();
};

/** Lets time pass until both groups have a leader among these machines. */
export const elected = (world: World, among: readonly Machine[] = world.machines, ms = 15_000): Machine => {
  const leads = (): Machine | undefined => {
    const [things, events] = [world.leader(world.things[0].group), world.leader(world.events.group)];
    return things !== null && events !== null && among.includes(things) && among.includes(events) ? things : undefined;
  };
  must(
    world.runUntil(() => leads() !== undefined, ms),
    27,
    () => `no leader among nodes ${among.map(({ id }) => id).join(' ')} within ${ms} ms`,
  );
  return leads()!;
};

export const others = (world: World, ...not: readonly Machine[]): Machine[] =>
  world.machines.filter((machine) => !not.includes(machine));

/** Lets time pass, and checks that the committed logs grow meanwhile. */
export const serves = (world: World, ms: number): void => {
  const sum = (): number => [...world.records.values()].reduce((total, { committed }) => total + committed.length, 0);
  const before = sum();
  world.run(ms);
  must(sum() > before, 27, `nothing is committed in ${ms} ms though a majority can talk`);
};

/** Makes the machines fail to open files that have this text in their paths. Returns the function that ends the failure. */
export const failFiles = (machines: readonly Machine[], text: string): (() => void) => {
  let isFailing = true;
  for (const { disk } of machines) {
    const open = disk.openSync.bind(disk);
    disk.openSync = (path, options) => {
      if (isFailing && path.replaceAll('\\', '/').includes(text)) throw Object.assign(new Error(path), { code: 'EIO' });
      return open(path, options);
    };
  }
  return () => void (isFailing = false);
};
