import { META_GROUP, TidelineError, randomBelow, randomChance, type Rng } from '#kernel';
import type { TopicSpec } from '#cluster';
import { SYSTEM_USER } from '../../apps/gateway/src/access/user.js';
import type { GatewayServices } from '../../apps/gateway/src/gateway-services.js';
import { ask } from './ask.js';
import { ChangedRetentionChecker, RETENTION_INVARIANT } from './checkers/changed-retention.js';
import { EVENTS } from './place.js';
import { must } from './violation.js';
import type { World } from './world.js';

const WINDOWS = { topic: 'windows', partition: 0 };
const FIRST_MS = 3000;
const SHORTEST_MS = 400;
/** −1 is no limit. */
const RETENTIONS_MS = [SHORTEST_MS, 1000, FIRST_MS, 8000, -1];
const HISTORY_MS = 1500;
const KEYS = Array.from({ length: 30 }, (_, i) => `k${i}`);
const OWNER = 410;
const PATIENCE_MS = 5000;
const END_MS = 60_000;

const settingsFor = (ms: number) => ({
  retention: { ms: ms < 0 ? HISTORY_MS : Math.min(ms, HISTORY_MS), bytes: null },
  configs: { 'cleanup.policy': 'compact,delete', 'retention.ms': String(ms) },
});
const TOPIC: TopicSpec = {
  name: WINDOWS.topic,
  compact: true,
  view: { defaultTtlMs: FIRST_MS },
  ...settingsFor(FIRST_MS),
};

/** Writes a topic with the policy `compact,delete`, keeps changing its retention, and deletes records. */
export class RetainingClient {
  checker: ChangedRetentionChecker | null = null;
  private isStopped = false;

  constructor(
    private readonly world: World,
    private readonly rng: Rng,
  ) {
    this.setUp();
  }

  private setUp(): void {
    const { world } = this;
    const machine = world.leader(META_GROUP);
    const topics = machine?.controller?.metadata.topics;
    const topic = topics?.get(TOPIC.name);
    if (topic !== undefined) {
      this.checker = new ChangedRetentionChecker(world.record(topic.partitions[0]), KEYS, FIRST_MS);
      this.step();
      return;
    }
    // The initial topics must be created first, since the checkers derive their group numbers from their order.
    if (topics?.has(EVENTS) === true) machine!.leader!.createTopic(TOPIC).catch(() => undefined);
    if (!this.isStopped) world.queue.after(300, 0, () => this.setUp());
  }

  private ask(
    run: (gateway: GatewayServices) => Promise<unknown>,
    done: (answer: unknown) => void = () => undefined,
  ): void {
    const { world, rng } = this;
    ask({ world, owner: OWNER, rng, patienceMs: PATIENCE_MS }, ({ gateway }) => gateway && run(gateway), done);
  }

  private step(): void {
    const { world, rng } = this;
    if (this.isStopped) return;
    this.checkHosts();
    if (randomChance(rng, 0.08)) this.retain(RETENTIONS_MS[randomBelow(rng, RETENTIONS_MS.length)]);
    else if (randomChance(rng, 0.02)) {
      const offset = randomBelow(rng, this.checker!.recordsEnd + 1);
      this.checker!.requested.add(offset);
      this.ask(({ deletion }) => deletion.deleteWithEntries(SYSTEM_USER, WINDOWS, offset));
    } else {
      const key = Buffer.from(KEYS[randomBelow(rng, KEYS.length)]);
      const records = [{ key, value: randomChance(rng, 0.2) ? null : key }];
      this.ask(({ writes }) =>
        writes.append(SYSTEM_USER, TOPIC.name, records, { acks: 'quorum', idempotencyKey: null }),
      );
    }
    world.queue.after(1 + randomBelow(rng, 400), OWNER, () => this.step());
  }

  private retain(ms: number, done?: (answer: unknown) => void): void {
    const { retention, configs } = settingsFor(ms);
    this.ask(({ topics }) => topics.alter(SYSTEM_USER, TOPIC.name, { retention }, configs), done);
  }

  private checkHosts(): void {
    this.world.lookAtAll();
    for (const { id, views } of this.world.machines) {
      const hosted = views?.hosted.get(TOPIC.name)?.partitions[0];
      if (hosted) this.checker!.host(id, hosted.view);
    }
  }

  stop(): void {
    this.isStopped = true;
  }

  /** The cluster must have converged. */
  end(): void {
    const { checker, world } = this;
    if (checker === null) return;
    const shorten = (): void => this.retain(SHORTEST_MS, (answer) => answer instanceof TidelineError && shorten());
    shorten();
    must(
      world.runUntil(() => checker.isAllDeleted, END_MS),
      RETENTION_INVARIANT,
      () => `the records before ${checker.recordsEnd} are not deleted, although the retention is ${SHORTEST_MS} ms`,
    );
    this.checkHosts();
  }
}
