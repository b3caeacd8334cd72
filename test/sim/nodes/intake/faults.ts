/** The faults of a run. One of the nodes and one of the source go on at the same time, and each ends by itself. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { randomBelow } from '#kernel';
import { FOLDER } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { SeededSite } from '../seeded-site.js';
import { wrongClockOn } from '../wrong-clock.js';
import type { Scene } from './scene.js';

export type Fault = (scene: Scene) => Promise<unknown> | void;

/** Half of the outages outlast an election. */
const OUTAGE_MS_MAX = 5_000;
/** A large transaction or a copy is under way for about this long. */
const ARRIVAL_MS_MAX = 300;
/** A copy then lasts for seconds, in which the stream goes on. */
const SLOW_FETCH_MS_MAX = 400;
/** One such lookup uses up the time that a copy has for them. */
const SLOW_LOOKUP_MS = 700;
const SLOW_DISK_MS_MAX = 1_000;
const COMMITS_UNDONE_MAX = 30;
/** Reads fail from their first timeout on, and then for more than half a minute. */
const LONG_OUTAGE_MS = 55_000;

const outage = ({ simulation }: Scene): Promise<void> => pause(simulation.upTo(OUTAGE_MS_MAX));

/** Returns the node that runs the intake three times out of four. */
const victimOf = ({ simulation, runners, running }: Scene): SeededNode =>
  simulation.pick(runners.length > 0 && simulation.upTo(4) >= 1 ? runners : running);

const kill = async (scene: Scene, victims: readonly SeededNode[]): Promise<void> => {
  for (const victim of victims) victim.kill('SIGKILL');
  for (const { disk } of victims) if (scene.simulation.pick([true, false])) disk.crash();
  await outage(scene);
  for (const victim of victims) victim.start();
  await scene.cluster.ready(victims);
};

/** Returns a fault that meets the arrival of what `cause` does to the database. */
const during =
  (cause: Fault, fault: Fault): Fault =>
  async (scene) => {
    await cause(scene);
    await pause(scene.simulation.upTo(ARRIVAL_MS_MAX));
    await fault(scene);
  };

/** The fault comes at some moment of a copy that takes seconds, in which the shop goes on changing that table. */
const inSlowCopy = async (scene: Scene, fault: Fault): Promise<void> => {
  const { database } = scene.shop;
  database.slowFetchMsMax = SLOW_FETCH_MS_MAX;
  database.lookupMs = scene.simulation.pick([0, SLOW_LOOKUP_MS]);
  scene.shop.migrate();
  await Promise.all([pause(OUTAGE_MS_MAX), outage(scene).then(() => fault(scene))]);
  database.slowFetchMsMax = database.lookupMs = 0;
};

const killOne: Fault = (scene) => kill(scene, [victimOf(scene)]);
const writeLarge: Fault = ({ shop }) => void shop.writeLarge();
const breakSessions: Fault = ({ shop }) => shop.database.breakSessions();

const pauseOne: Fault = async (scene) => {
  const ms = scene.simulation.upTo(OUTAGE_MS_MAX);
  victimOf(scene).process!.pause(ms);
  await pause(ms);
};

/** The node still reaches the database, so it and its successor take the slot from each other. */
const partition: Fault = async (scene) => {
  const { network } = scene.simulation;
  const victim = victimOf(scene).process!;
  const way = scene.simulation.pick(['both', 'both', 'in', 'out']);
  for (const { process: other } of scene.running.filter(({ process }) => process !== victim)) {
    if (way !== 'out') network.cut(other!.name, victim.name);
    if (way !== 'in') network.cut(victim.name, other!.name);
  }
  await outage(scene);
  network.heal();
};

export const restoreCluster = async (scene: Scene): Promise<void> => {
  const { cluster, shop } = scene;
  const [site, folder, [first]] = [new SeededSite(cluster, []), `${FOLDER}/backup`, cluster.processes];
  const run = async (...args: string[]): Promise<void> => {
    const { code, stderr } = await site.tideline(
      args,
      scene.running.map(({ nativeAddress }) => nativeAddress),
    );
    assert(code === 0, `${args[0]} fails: ${stderr}`);
  };
  await scene.untilFollowed();
  const [confirmed, eventsBefore] = [shop.database.slot?.confirmed ?? 0, shop.events.length];
  await run('backup', folder);
  await outage(scene);
  await cluster.stop('SIGKILL');
  // If the database has gone back meanwhile, events after the backup have positions before it.
  const position = Math.min(confirmed, ...shop.events.slice(eventsBefore).map((event) => event.position));
  shop.lose(() => cluster.processes.forEach((node) => node.emptyDisk()), position);
  await run('restore', '--data-dir', `${FOLDER}/${first.name}`, folder);
  for (const node of cluster.processes) node.start();
  await cluster.ready();
};

export const NODE_FAULTS: Readonly<Record<string, Fault>> = {
  kill: killOne,
  'kill of all': (scene) => kill(scene, scene.running),
  pause: pauseOne,
  partition,
  restart: async (scene) => {
    const victim = victimOf(scene);
    await victim.stop();
    assert(victim.process!.end === 0, `${victim.name} ends with ${victim.process!.end}`);
    victim.start();
    await scene.cluster.ready([victim]);
  },
  'moved leaders': (scene) => victimOf(scene).handOver(),
  'wrong clock': (scene) => wrongClockOn(scene.cluster, victimOf(scene)),
  'slow disk': async (scene) => {
    const { faults } = scene.simulation.pick(scene.running).disk;
    const { latencyMsMax } = faults;
    faults.latencyMsMax = SLOW_DISK_MS_MAX;
    await outage(scene);
    faults.latencyMsMax = latencyMsMax;
  },
  'cut from the source': async (scene) => {
    const { source } = victimOf(scene);
    if (source === null) return;
    source.isCut = true;
    await outage(scene);
    source.isCut = false;
  },
  'kill in a large transaction': during(writeLarge, killOne),
  'pause in a large transaction': during(writeLarge, pauseOne),
  'kill in a copy': during(({ shop }) => shop.migrate(), killOne),
  'kill in a slow copy': (scene) => inSlowCopy(scene, killOne),
  'kill in a truncation': during(({ shop }) => shop.truncate(), killOne),
};

/** Returns the position of one of the last commits, or the end. */
const earlierPosition = ({ shop: { database }, simulation }: Scene): number =>
  database.log[database.log.length - randomBelow(simulation.rng, COMMITS_UNDONE_MAX)]?.position ?? database.end;

const stopTable = async (scene: Scene, name: string): Promise<void> => {
  const table = scene.shop.database.table(name);
  table.problem = `the role may not read ${name}`;
  await outage(scene);
  table.problem = null;
};

const unpublish = ({ shop }: Scene, name: string): void =>
  void shop.database.commit((each) => each.publish(name, false));

/** After these faults the source still has every event. */
export const HARMLESS_FAULTS: Readonly<Record<string, Fault>> = {
  'broken sessions': breakSessions,
  'broken sessions in a large transaction': during(writeLarge, breakSessions),
  'large transaction': writeLarge,
  crash: async (scene) => {
    const { database } = scene.shop;
    database.crash();
    database.isDown = true;
    await outage(scene);
    database.isDown = false;
  },
  promotion: ({ shop: { database } }) => {
    database.crash();
    database.failOver(database.end, database.slot);
  },
  truncate: ({ shop }) => shop.truncate(),
  'broken sessions after a truncation': during(({ shop }) => shop.truncate(), breakSessions),
  migration: ({ shop }) => shop.migrate(),
  'migration in a copy': during(
    ({ shop }) => shop.migrate(),
    ({ shop }) => shop.migrate(),
  ),
  'slow copy': (scene) => inSlowCopy(scene, () => undefined),
  'large transaction in a slow copy': (scene) => inSlowCopy(scene, writeLarge),
  'truncation in a slow copy': (scene) => inSlowCopy(scene, ({ shop }) => shop.truncate()),
  'table with a problem': (scene) => stopTable(scene, scene.simulation.pick(['accounts', 'owners', 'outbox'])),
  'unpublished table': (scene) => unpublish(scene, 'accounts'),
  'copy behind an open transaction': async (scene) => {
    const { database } = scene.shop;
    database.hasOpenTransaction = true;
    scene.shop.migrate();
    await outage(scene);
    database.hasOpenTransaction = false;
  },
  'other writes': ({ shop }) => shop.database.advance(4096),
  /** A step stays within the grace of the shop's windows. */
  'clock step': ({ shop, simulation }) => void (shop.database.clockOffsetMs = simulation.pick([-400, 0, 400])),
};

/** Each of these makes default reads fail for so long that the status must say why. No other fault goes on meanwhile. */
export const LONG_FAULTS: Readonly<Record<string, Fault>> = {
  'long silence': async ({ running }) => {
    for (const { source } of running) source!.isCut = true;
    await pause(LONG_OUTAGE_MS);
    for (const { source } of running) source!.isCut = false;
  },
  'long outage': async ({ shop: { database } }) => {
    database.isDown = true;
    database.breakSessions();
    await pause(LONG_OUTAGE_MS);
    database.isDown = false;
  },
  'long stuck view': async ({ running, simulation }) => {
    const view = simulation.pick(['accounts', 'inboxes', 'stream.named']);
    const releases = running.map((node) => node.holdView(view));
    await pause(LONG_OUTAGE_MS);
    for (const release of releases) release();
  },
  'long open transaction': async ({ shop }) => {
    shop.database.hasOpenTransaction = true;
    shop.migrate();
    await pause(LONG_OUTAGE_MS);
    shop.database.hasOpenTransaction = false;
  },
};

export const LOSING_FAULTS: Readonly<Record<string, Fault>> = {
  'lost slot': ({ shop }) => shop.lose(() => shop.database.loseSlot()),
  failover: (scene) => scene.shop.lose(() => scene.shop.database.failOver(earlierPosition(scene))),
  'failover with the slot': (scene) => {
    const { database } = scene.shop;
    const position = earlierPosition(scene);
    const saved = Math.min(position, database.slot?.saved ?? 0);
    scene.shop.lose(() => database.failOver(position, database.slot && { confirmed: saved, saved }));
  },
  'restored database': (scene) => scene.shop.lose(() => scene.shop.database.restore(earlierPosition(scene))),
  /**
   * The slot comes back too, and the log soon passes the intake's position again. The intake can notice that only by a transaction that it has
   * stored, so the copy of the disk is older than one.
   */
  'restored disk': async (scene) => {
    const { shop } = scene;
    const { database } = shop;
    const [position, { slot }, copy] = [database.end, database, { ...database.slot! }];
    const { end } = shop.write();
    await outage(scene);
    if (slot === null || database.slot !== slot || slot.confirmed < end) return;
    shop.lose(() => database.restore(position, copy), copy.confirmed);
    if (scene.simulation.pick([true, false])) while (database.end <= slot.confirmed) shop.write();
  },
  'unpublished outbox': (scene) => scene.shop.lose(() => unpublish(scene, 'outbox')),
};
