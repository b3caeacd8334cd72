import { META_GROUP, TidelineError, VIEW_DEFAULTS, partitionOf, randomBelow, type GroupId } from '#kernel';
import { batchChangesCount, batchIsControl, decodeRecords } from '#wire';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { GatewayServices } from '../../../apps/gateway/src/gateway-services.js';
import { ask } from '../ask.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { topicOf, until } from './split-steps.js';
import { elected, withAutomaticPlacement } from './stage.js';
import { appendNumbered } from '../numbered-append.js';

/* Writes that span the partitions of a topic while it is split. */

export const TOPIC = 'spanned';
const PARTITIONS = 4;
/** The owner of the writer's events. */
const OWNER = 750;
const PATIENCE_MS = 3000;
const WAIT_MS = 60_000;
const BATCH_RECORDS = 8;
const BATCHES = 12;

const swarm: Script['swarm'] = (given) => ({ ...withAutomaticPlacement(3)(given), clients: 1, snapshotEveryMs: 1500 });

/** Creates the topic, and returns the group of its only partition. */
export const createTopic = (world: World): GroupId => {
  elected(world);
  const view = { kind: 'map', ...VIEW_DEFAULTS, archive: false } as const;
  const { leader } = world.leader(META_GROUP)!;
  leader!.createTopic({ name: TOPIC, retention: { ms: null, bytes: null }, view }).catch(() => undefined);
  return until(world, TOPIC, 'created', () => true).partitions[0];
};

/** Asks for the split until it is announced. It is refused while some node has not reported. */
export const announceSplit = (world: World, group: GroupId): void => {
  const isAnnounced = (): boolean => topicOf(world, TOPIC)?.growth !== undefined;
  for (let attempts = 0; !isAnnounced(); attempts++) {
    must(attempts < 100, 59, 'the split is not announced');
    const leader = world.leader(META_GROUP)?.leader;
    leader?.alterTopic({ group, partitions: PARTITIONS }).catch(() => undefined);
    world.runUntil(isAnnounced, 500, 1);
  }
};

/** Repeats a request at random nodes until it succeeds. */
export const answerOf = <T>(world: World, run: (gateway: GatewayServices) => Promise<T>): T => {
  const answers: T[] = [];
  const asker = { world, owner: OWNER, rng: world.rng, patienceMs: PATIENCE_MS };
  const attempt = (): void =>
    ask(
      asker,
      ({ gateway }) => gateway && run(gateway),
      (answer) => (answer instanceof TidelineError ? world.queue.after(100, OWNER, attempt) : answers.push(answer)),
    );
  attempt();
  must(
    world.runUntil(() => answers.length > 0, WAIT_MS, 1),
    59,
    'a request gets no answer',
  );
  return answers[0];
};

const keysOf = (batch: number): Buffer[] =>
  Array.from({ length: BATCH_RECORDS }, (_, i) => Buffer.from(`key-${batch}-${i}`));

/** Sends a batch to partition 0, as an idempotent Kafka producer does that knows of no other partition. */
const produce = (world: World, batch: number): void => {
  const records = keysOf(batch).map((key) => ({ key, value: key }));
  const producer = { producerId: 1, epoch: 0, firstNumber: batch * BATCH_RECORDS, createTime: 1 };
  answerOf(world, (gateway) => appendNumbered(gateway, { topic: TOPIC, partition: 0 }, records, producer));
};

/** A view is cleared between its parent's fence and the publication of the children, which have taken their entries along. */
export const CLEAR_AT_THE_FENCE: Script = {
  swarm,
  play(world) {
    const parent = createTopic(world);
    produce(world, 0);
    announceSplit(world, parent);
    until(world, TOPIC, 'fenced', () => world.record(parent).committed.some(({ bytes }) => batchChangesCount(bytes!)));
    answerOf(world, ({ writes }) => writes.clear(SYSTEM_USER, TOPIC));
    for (const key of keysOf(0)) {
      const { entry } = answerOf(world, ({ reads }) => reads.get(SYSTEM_USER, TOPIC, key, { kind: 'linearizable' }));
      must(entry === null, 58, `${String(key)} has outlived a clear`);
    }
  },
};

/** A Kafka producer keeps the old count, and all nodes lose power while its batches are being forwarded. */
export const STALE_PRODUCER: Script = {
  swarm,
  play(world) {
    const parent = createTopic(world);
    produce(world, 0);
    announceSplit(world, parent);
    const { partitions } = until(world, TOPIC, 'split', (topic) => topic.partitions.length === PARTITIONS);
    for (let batch = 1; batch < BATCHES; batch++) {
      const failsInMs = randomBelow(world.rng, 40);
      world.queue.after(failsInMs, 0, () => {
        for (const machine of world.up) machine.crash();
        for (const machine of world.machines) machine.start();
      });
      produce(world, batch);
      world.run(3000);
    }
    const places = partitions.flatMap((group, partition) =>
      world
        .record(group)
        .committed.flatMap(({ bytes }) => (batchIsControl(bytes!) ? [] : decodeRecords(Buffer.from(bytes!))))
        .map(({ key }) => ({ key, partition })),
    );
    for (let batch = 1; batch < BATCHES; batch++)
      for (const key of keysOf(batch)) {
        const found = places.flatMap((place) => (place.key?.equals(key) ? place.partition : [])).join();
        must(
          found === `${partitionOf(key, PARTITIONS)}`,
          58,
          `${String(key)} is acknowledged, and in partitions [${found}]`,
        );
      }
  },
};
