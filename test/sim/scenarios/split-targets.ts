import { META_GROUP, VIEW_DEFAULTS, randomBelow, type GroupId } from '#kernel';
import { groupsOf, type TopicEntry } from '#cluster';
import { table, type ViewDeclaration } from '#views';
import { batchChangesCount, batchIsControl, decodeRecords, type LogRecord } from '#wire';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import { GROWING } from '../checkers/splits.js';
import type { Machine } from '../machine.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { CRASH_AFTER_EACH_STEP, topicOf, until } from './split-steps.js';
import { answerOf } from './split-writers.js';
import { elected, heal, hide, holdBack, others } from './stage.js';

/* A topic is split together with the topics that get its expiries and the rows of a partitioned view of it. */

const EXPIRIES = 'expiries';
const COUNTS = 'counts';
const WAIT_MS = 60_000;
/** What version 2 of the view adds to each row. No counter gets this high. */
const SECOND_VERSION_ADDS = 1e6;

const countsView = (version: number): ViewDeclaration =>
  table<number>(GROWING)
    .filter((_, key) => key.startsWith('counter'))
    .map((count) => count + (version - 1) * SECOND_VERSION_ADDS)
    .view({ name: 'counters', version, partitioned: true, publishTo: COUNTS });

/** Returns the committed records of all partitions. Those of one key are in their order. */
const recordsOf = (world: World, topic: TopicEntry): LogRecord[] =>
  groupsOf(topic)
    .flatMap((group) => world.record(group).committed)
    .flatMap(({ bytes }) => (batchIsControl(bytes!) ? [] : decodeRecords(Buffer.from(bytes!))))
    .sort((a, b) => a.offset - b.offset);

const known = (world: World, name: string): TopicEntry => until(world, name, 'known', () => true);

/** Repeats a change of a topic until it shows. */
const alter = (
  world: World,
  name: string,
  change: { readonly partitions: number } | { readonly expiredTo: string },
  shows: (topic: TopicEntry) => boolean,
): void => {
  const [group] = known(world, name).partitions;
  const isDone = (): boolean => {
    const topic = topicOf(world, name);
    return topic !== undefined && shows(topic);
  };
  for (let attempts = 0; !isDone(); attempts++) {
    must(attempts < 200, 59, `${name} does not get ${JSON.stringify(change)}`);
    const leader = world.leader(META_GROUP)?.leader;
    leader?.alterTopic({ group, ...change }).catch(() => undefined);
    world.runUntil(isDone, 300, 1);
  }
};

const announce = (world: World, name: string, partitions: number): void =>
  alter(world, name, { partitions }, (topic) => groupsOf(topic).length >= partitions);

const published = (world: World, name: string, count: number): TopicEntry =>
  until(world, name, `split into ${count}`, ({ partitions }) => partitions.length >= count);

/** Creates the targets, and returns when both have records. */
const setUp = (world: World): void => {
  elected(world);
  known(world, GROWING);
  for (const [name, view] of [
    [EXPIRIES, { kind: 'none' }],
    [COUNTS, { kind: 'map', ...VIEW_DEFAULTS, archive: false }],
  ] as const) {
    const { leader } = world.leader(META_GROUP)!;
    leader!.createTopic({ name, view, retention: { ms: null, bytes: null } }).catch(() => undefined);
    known(world, name);
  }
  alter(world, GROWING, { expiredTo: EXPIRIES }, ({ expiredTo }) => expiredTo !== undefined);
  until(world, EXPIRIES, 'written', (topic) => recordsOf(world, topic).length > 3);
  until(world, COUNTS, 'written', (topic) => recordsOf(world, topic).length > 3);
};

const restart = (machines: readonly Machine[]): void => {
  for (const machine of machines) if (machine.isUp) machine.crash();
  for (const machine of machines) machine.start();
};

/** Keeps a partition from committing until its nodes restart. */
const stall = (world: World, group: GroupId): void => {
  const isOpen = (): boolean => world.machines.every((machine) => machine.group(group));
  must(world.runUntil(isOpen, WAIT_MS, 1), 27, `group ${group} is not opened`);
  for (const machine of world.machines) holdBack(machine.group(group)!);
};

/** Lets some entries expire at one time, so that they are forwarded in one round. */
const expireTogether = (world: World, prefix: string): void => {
  const keys = Array.from({ length: 12 }, (_, i) => Buffer.from(`${prefix}-${i}`));
  const records = keys.map((key) => ({ key, value: key, ttlMs: 100 }));
  const options = { acks: 'quorum', idempotencyKey: prefix } as const;
  answerOf(world, ({ writes }) => writes.append(SYSTEM_USER, GROWING, records, options));
  world.run(1500);
};

/** 49 and 48 for the writes so far. `added` is what the rows have on top of the counters. */
const check = (world: World, added = 0): void => {
  const [source, expiries, counts] = [GROWING, EXPIRIES, COUNTS].map((name) => known(world, name));
  const written = recordsOf(world, source);
  const due = written.filter(
    ({ ttlMs, logTime }) => typeof ttlMs === 'number' && logTime + ttlMs >= source.expiredSince!,
  );
  const counters = new Map<string, number>();
  for (const key of written.map((record) => String(record.key)))
    if (key.startsWith('counter')) counters.set(key, (counters.get(key) ?? 0) + 1);
  const missing = (): string[] => {
    const arrived = new Set<string>();
    for (const key of recordsOf(world, expiries).map((record) => String(record.key))) {
      must(!arrived.has(key), 49, `${key} arrives twice`);
      arrived.add(key);
    }
    return due.map(({ key }) => String(key)).filter((key) => !arrived.has(key));
  };
  const behind = (): string[] => {
    const rows = new Map<string, number>();
    for (const { key, value } of recordsOf(world, counts)) {
      const [name, row] = [String(key), Number(String(value))];
      must(row > (rows.get(name) ?? 0), 48, `${name} is published as ${row} after ${rows.get(name)}`);
      rows.set(name, row);
    }
    return [...counters].flatMap(([key, count]) => ((rows.get(key) ?? 0) < count + added ? key : []));
  };
  world.runUntil(() => missing().length + behind().length === 0, WAIT_MS, 2000);
  must(missing().length === 0, 49, () => `${missing().join(' ')} never arrive`);
  must(behind().length === 0, 48, () => `${behind().join(' ')} are not published`);
};

const swarm: Script['swarm'] = (given) => ({
  ...CRASH_AFTER_EACH_STEP.swarm(given),
  isUpgraded: false,
  thinkMs: 1000,
  readLease: false,
  archive: 'none',
  evictions: false,
  hasDerivedViews: false,
  hasProjection: false,
  consumers: 0,
  scripters: 0,
});

/** The targets are split twice, and their source beside them. The power fails after a random step of each split. */
export const SPLIT_TARGETS: Script = {
  swarm: (given) => ({ ...swarm(given), moreViews: [countsView(1)] }),
  play(world, growing) {
    growing!.maySplit = false;
    setUp(world);
    // The source's splits are refused until the view's target has their counts.
    growing!.maySplit = true;
    const changes = (group: GroupId): number =>
      world.record(group).committed.filter(({ bytes }) => batchChangesCount(bytes!)).length;
    for (const splits of [1, 2]) {
      const to = 2 ** splits;
      const steps: ((topic: TopicEntry) => boolean)[] = [
        ({ growth }) => growth?.isFencing === true,
        ({ partitions }) => changes(partitions[0]) >= splits,
        (topic) => changes(groupsOf(topic)[to - 1]) > 0,
        () => false,
      ];
      for (const name of [COUNTS, EXPIRIES]) {
        announce(world, name, to);
        const isTaken = steps[randomBelow(world.rng, steps.length)];
        until(world, name, 'at its step', (topic) => topic.partitions.length >= to || isTaken(topic));
        restart(world.machines.filter(() => randomBelow(world.rng, 3) > 0));
        published(world, name, to);
      }
    }
    published(world, GROWING, 4);
    check(world);
  },
};

/**
 * The leader of a target is cut off while more expiries arrive there and the targets are split. Then it comes back without having heard of
 * that, and with an older version of the view than the one that has published.
 */
export const HOST_BEHIND_THE_TARGETS: Script = {
  swarm,
  play(world, growing) {
    growing!.maySplit = false;
    world.run(500);
    for (const machine of world.machines) machine.ownViews = [countsView(1)];
    restart(world.machines);
    setUp(world);
    const [parent] = known(world, EXPIRIES).partitions;
    const late = world.leader(parent) ?? world.machines[0];
    const rest = others(world, late);
    hide(world, late);
    for (const machine of rest) machine.ownViews = [countsView(2)];
    restart(rest);
    expireTogether(world, 'earlier');
    check(world, SECOND_VERSION_ADDS);
    // Now only the late host has the view, so it finds no bookmark of the new count.
    for (const machine of rest) machine.ownViews = [];
    restart(rest);
    for (const name of [EXPIRIES, COUNTS]) announce(world, name, 2);
    for (const name of [EXPIRIES, COUNTS]) published(world, name, 2);
    // The late node learns of the new count while the parent has no leader, and its own log lacks the fence.
    restart(world.machines);
    stall(world, parent);
    heal(world);
    world.run(5000);
    // The parent's bookmark passes expiries that the child has not got, and then all hosts begin again.
    restart(world.machines);
    stall(world, known(world, EXPIRIES).partitions[1]);
    expireTogether(world, 'later');
    for (const machine of rest) machine.ownViews = [countsView(2)];
    restart(world.machines);
    check(world, SECOND_VERSION_ADDS);
  },
};
