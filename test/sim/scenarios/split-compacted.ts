import { TailLineage } from '#client/internal';
import type { TopicEntry } from '#cluster';
import { META_GROUP, TidelineError, asOffset, layoutOf, randomBelow, randomChance, type Rng } from '#kernel';
import { batchChangesCount, type RecordInput } from '#wire';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import { ask } from '../ask.js';
import { SplitTableChecker, SplitTableReader } from '../checkers/split-table.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { topicOf, until } from './split-steps.js';
import { TOPIC, answerOf, createTopic } from './split-writers.js';
import { withAutomaticPlacement } from './stage.js';

const OWNER = 770;
const KEYS = 120;
const HISTORY_MS = 1500;
const WAIT_MS = 60_000;
/** The longest pause of each reader. The first stays at the head, and the others fall behind the history. */
const PAUSES_MS_MAX = [30, 600, 600];

/** Writes a table, and reads it as a tail does: a child after its parent. */
class TableClient {
  readonly checker: SplitTableChecker;
  isWriting = true;
  private readonly readers = PAUSES_MS_MAX.map(() => ({
    table: new SplitTableReader(),
    lineage: new TailLineage(new Map()),
  }));
  private readonly rng: Rng;
  private isOver = false;

  constructor(private readonly world: World) {
    this.rng = world.rng;
    this.checker = new SplitTableChecker(world);
    this.write();
    for (const number of this.readers.keys()) this.read(number);
  }

  private get asker(): Parameters<typeof ask>[0] {
    return { world: this.world, owner: OWNER, rng: this.rng, patienceMs: 3000 };
  }

  private write(): void {
    const { rng } = this;
    if (!this.isWriting) return;
    const records = Array.from({ length: 3 }, (): RecordInput => {
      // Some keys are busy, and others stay for longer than the history.
      const key = Buffer.from(`k${randomBelow(rng, 1 + randomBelow(rng, KEYS))}`);
      return randomChance(rng, 0.3) ? { key } : { key, value: Buffer.from(String(randomBelow(rng, 1e6))) };
    });
    const options = { acks: 'quorum', idempotencyKey: null } as const;
    ask(
      this.asker,
      ({ gateway }) => gateway && gateway.writes.append(SYSTEM_USER, TOPIC, records, options),
      () => undefined,
    );
    this.world.queue.after(randomBelow(rng, 200), OWNER, () => this.write());
  }

  private read(number: number): void {
    const { world, rng, readers } = this;
    if (this.isOver) return;
    if (number === 2 && this.isWriting && randomChance(rng, 0.1))
      readers[number] = { table: new SplitTableReader(), lineage: new TailLineage(new Map()) };
    const { table, lineage } = readers[number];
    const topic = topicOf(world, TOPIC);
    for (const { partition, from } of topic ? lineage.due(layoutOf(topic)) : []) table.next.set(partition, from);
    const again = (): unknown =>
      world.queue.after(1 + randomBelow(rng, this.isWriting ? PAUSES_MS_MAX[number] : 30), OWNER, () =>
        this.read(number),
      );
    if (topic === undefined) return void again();
    const partition = [...table.next.keys()][randomBelow(rng, table.next.size)];
    const from = asOffset(table.next.get(partition)!);
    const options = { maxBytes: number === 0 ? 65_536 : 1 + randomBelow(rng, 6000), maxWaitMs: 0 };
    ask(
      this.asker,
      ({ gateway }) => gateway && gateway.records.fetch(SYSTEM_USER, { topic: TOPIC, partition }, from, options),
      (page) => {
        world.lookAtAll();
        if (page instanceof TidelineError) must(page.code !== 'offset-out-of-range', 50, page.message);
        else this.checker.page(topicOf(world, TOPIC) ?? topic, table, partition, page);
        lineage.reached(partition, table.next.get(partition)!);
        again();
      },
    );
  }

  /** Lets the readers arrive, and then reads the children before their parents. The writes must be over. */
  end(topic: TopicEntry): void {
    const { world, checker } = this;
    const haveArrived = (): boolean => this.readers.every(({ table }) => checker.hasAll(topic, table));
    must(world.runUntil(haveArrived, WAIT_MS), 50, 'the readers do not get to the end');
    this.isOver = true;
    const table = new SplitTableReader();
    for (const partition of [...topic.partitions.keys()].toReversed()) {
      for (let isAtEnd = false; !isAtEnd;) {
        const from = asOffset(table.next.get(partition) ?? 1);
        const page = answerOf(world, ({ records }) =>
          records.fetch(SYSTEM_USER, { topic: TOPIC, partition }, from, { maxBytes: 8000, maxWaitMs: 0 }),
        );
        checker.pageOfOldRecords(topic, table, partition, page);
        isAtEnd = page.nextOffset > page.commitOffset;
      }
    }
    checker.hasEveryKey(table);
  }
}

/** A topic is split, becomes compacted, and is split again with a crash at the fence, while its keys are written and deleted. */
export const COMPACTED_SPLITS: Script = {
  swarm: (given) => ({
    ...withAutomaticPlacement(3)(given),
    clients: 1,
    thinkMs: 500,
    consumers: 0,
    scripters: 0,
    snapshotEveryMs: 1500,
  }),
  play(world) {
    const group = createTopic(world);
    const client = new TableClient(world);
    const alter = (changes: object, isDone: (topic: TopicEntry) => boolean): void => {
      const holds = (): boolean => [topicOf(world, TOPIC)].some((topic) => topic !== undefined && isDone(topic));
      for (let attempts = 0; !holds(); attempts++) {
        must(attempts < 100, 59, () => `the topic does not take ${JSON.stringify(changes)}`);
        world
          .leader(META_GROUP)
          ?.leader?.alterTopic({ group, ...changes })
          .catch(() => undefined);
        world.runUntil(holds, 500, 1);
      }
    };
    world.run(3000);
    alter({ partitions: 2 }, ({ partitions }) => partitions.length === 2);
    world.run(randomBelow(world.rng, 3000));
    alter({ compact: true, retention: { ms: HISTORY_MS, bytes: null } }, ({ compact }) => compact === true);
    world.run(randomBelow(world.rng, 4000));
    alter({ partitions: 4 }, ({ growth, partitions }) => growth !== undefined || partitions.length === 4);
    const isFenced = (): boolean =>
      world.record(group).committed.filter(({ bytes }) => batchChangesCount(bytes!)).length > 1;
    must(world.runUntil(isFenced, WAIT_MS, 1), 59, 'the parent is not fenced');
    const victim = world.machines[randomBelow(world.rng, world.machines.length)];
    victim.crash();
    world.queue.after(randomBelow(world.rng, 3000), 0, () => victim.start());
    until(world, TOPIC, 'split', ({ partitions }) => partitions.length === 4);
    world.run(2000);
    client.isWriting = false;
    world.run(3000 + 2 * HISTORY_MS);
    client.end(until(world, TOPIC, 'settled', ({ isSettling }) => !isSettling));
  },
};
