import { META_GROUP, TidelineError, VIEW_DEFAULTS, partitionOf, randomBelow, randomChance, type Rng } from '#kernel';
import type { TopicEntry } from '#cluster';

import { encodeOp, resultToJson } from '#wire';
import { SYSTEM_USER } from '../../apps/gateway/src/access/user.js';
import type { GatewayServices } from '../../apps/gateway/src/gateway-services.js';
import { ask } from './ask.js';
import { GROWING, SplitsChecker } from './checkers/splits.js';
import { GrowingReaders } from './growing-readers.js';
import { EVENTS } from './place.js';
import { must } from './violation.js';
import type { World } from './world.js';

const WRITERS = 3;
const COUNTERS_EACH = 4;
/** The first owner of the writers' events. */
const OWNERS_FROM = 700;
const PATIENCE_MS = 5000;
const THINK_MS_MAX = 40;
const OPERATE_EVERY_MS = 300;
/** The topic doubles its partitions up to this count. */
const PARTITIONS_LAST = 4;
/** Writes between two splits. */
const WRITES_BEFORE_SPLIT = 40;
const SETTLE_MS = 60_000;
const INCR = encodeOp('incr', []);

/** A topic that an operator splits twice while writers count, put, guard and read in it. */
export class GrowingTopic {
  readonly checker: SplitsChecker;
  /** A scenario may hold the splits back. */
  maySplit = true;
  private writes = 0;
  private writesAtSplit = 0;
  private writers = WRITERS;
  private isCreated = false;
  private isOver = false;
  private readers: GrowingReaders | null = null;

  constructor(
    private readonly world: World,
    private readonly rng: Rng,
  ) {
    this.checker = new SplitsChecker(world);
    this.operate();
    for (let writer = 0; writer < WRITERS; writer++) this.think(writer);
  }

  /** The topic, as the leader of the metadata knows it. */
  get topic(): TopicEntry | undefined {
    return this.world.leader(META_GROUP)?.controller?.metadata.topics.get(GROWING);
  }

  private operate(): void {
    const { world, topic } = this;
    if (this.isOver) return;
    this.isCreated ||= topic !== undefined;
    world.queue.after(OPERATE_EVERY_MS, 0, () => this.operate());
    const machine = world.leader(META_GROUP);
    // The initial topics must be created first, since the checkers derive their group numbers from their order.
    if (machine?.controller?.metadata.topics.has(EVENTS) !== true) return;
    // Readers are owed every record only of a topic that keeps them all.
    const { hasSplitReaders } = world.swarm;
    if (topic === undefined) {
      const retention = hasSplitReaders ? { ms: null, bytes: null } : 'state';
      const view = { kind: 'map', ...VIEW_DEFAULTS, archive: false } as const;
      machine.leader!.createTopic({ name: GROWING, retention, view }).catch(() => undefined);
    } else if (hasSplitReaders && this.readers?.hasCommitted !== true)
      this.readers ??= new GrowingReaders(world, this.rng);
    else if (topic.growth !== undefined || !this.maySplit) this.writesAtSplit = this.writes;
    else if (topic.partitions.length < PARTITIONS_LAST && this.writes >= this.writesAtSplit + WRITES_BEFORE_SPLIT) {
      const change = { group: topic.partitions[0], partitions: 2 * topic.partitions.length };
      machine.leader!.alterTopic(change).catch(() => undefined);
    }
  }

  private think(writer: number): void {
    const { rng, world } = this;
    if (this.isOver) this.writers--;
    else
      world.queue.after(
        randomBelow(rng, this.writes < 600 ? THINK_MS_MAX : 10 * THINK_MS_MAX),
        OWNERS_FROM + writer,
        () => {
          const counter = `counter-${writer}-${randomBelow(rng, COUNTERS_EACH)}`;
          const acts = [this.count, this.count, this.read, this.put, this.guard];
          if (this.topic?.growth !== undefined) acts.push(this.guard, this.guard);
          acts[randomBelow(rng, acts.length)].call(this, writer, counter);
        },
      );
  }

  private ask<T>(
    writer: number,
    run: (gateway: GatewayServices) => Promise<T>,
    done: (answer: T | TidelineError) => void,
  ): void {
    const asker = { world: this.world, owner: OWNERS_FROM + writer, rng: this.rng, patienceMs: PATIENCE_MS };
    ask(asker, ({ gateway }) => gateway && run(gateway), done);
  }

  /** Increments a counter. It repeats the request until that succeeds, and at times once more, as after a lost answer. */
  private count(writer: number, key: string): void {
    const expected = this.checker.countOf(key) + 1;
    const attempt = (): void =>
      this.ask(
        writer,
        ({ writes }) => writes.command(SYSTEM_USER, GROWING, Buffer.from(key), INCR, `${key}/${expected}`),
        (answer) => {
          const hasFailed = answer instanceof TidelineError;
          if (!hasFailed) this.checker.counted(key, expected, resultToJson(answer.result!.value!), answer.offset);
          // A result is kept only for a while, and the write has taken effect when it is gone.
          if (hasFailed && this.checker.countOf(key) === expected) this.think(writer);
          else if (hasFailed || randomChance(this.rng, 0.3))
            this.world.queue.after(randomBelow(this.rng, 200), OWNERS_FROM + writer, attempt);
          else this.think(writer);
        },
      );
    this.writes++;
    attempt();
  }

  private read(writer: number, key: string): void {
    this.ask(
      writer,
      ({ reads }) => reads.get(SYSTEM_USER, GROWING, Buffer.from(key), { kind: 'linearizable' }),
      (answer) => {
        if (!(answer instanceof TidelineError)) this.checker.read(key, Number(String(answer.entry?.value ?? 0)));
        this.think(writer);
      },
    );
  }

  /** Writes a new key once. A third of them expire. */
  private put(writer: number): void {
    const key = Buffer.from(`entry-${this.writes++}`);
    const ttlMs = randomChance(this.rng, 0.3) ? 1 + randomBelow(this.rng, 2000) : null;
    const put = { value: key, contentType: null, ttlMs, condition: null };
    this.ask(
      writer,
      ({ writes }) => writes.put(SYSTEM_USER, GROWING, key, put, { acks: 'quorum', idempotencyKey: null }),
      (answer) => {
        this.checker.wrote(String(key), answer instanceof TidelineError ? answer.outcome : 'acknowledged');
        this.think(writer);
      },
    );
  }

  /** Writes a new key on conditions about two others. The next split moves only the last one, which is no record's own key. */
  private guard(writer: number): void {
    const count = this.topic?.partitions.length ?? 1;
    const keyIn = (partition: number, prefix: string): Buffer => {
      for (let n = 0; ; n++) {
        const key = Buffer.from(`${prefix}-${n}`);
        if (partitionOf(key, 2 * count) === partition) return key;
      }
    };
    const key = keyIn(0, `guarded-${this.writes++}`);
    const others = [keyIn(0, `absent-${this.writes}`), keyIn(count, 'absent')];
    const conditions = others.map((other) => ({ key: other, condition: { kind: 'absent' } }) as const);
    this.ask(
      writer,
      ({ writes }) => writes.transaction(SYSTEM_USER, GROWING, { conditions, commands: [{ key, op: INCR }] }, null),
      () => this.think(writer),
    );
  }

  /** Stops the writers and runs the final checks. The faults must be over. */
  end(): void {
    // The faults may have left the operator no time to create the topic.
    must(
      this.world.runUntil(() => this.isCreated, SETTLE_MS),
      59,
      'the topic is not created',
    );
    this.isOver = true;
    const isAtRest = (): boolean => {
      const { topic } = this;
      return this.writers === 0 && topic !== undefined && topic.growth === undefined && !topic.isSettling;
    };
    must(
      this.world.runUntil(isAtRest, SETTLE_MS),
      59,
      () => `${this.writers} writers wait, or a split does not settle: ${JSON.stringify(this.topic)}`,
    );
    this.checker.end(this.topic!);
    this.readers?.end(this.checker.counts);
  }
}
