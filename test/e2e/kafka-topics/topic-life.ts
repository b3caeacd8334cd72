import { SeededRng, partitionOf, randomBelow, randomChance } from '#kernel';

/* The seeded changes that the differential test makes to a topic. Pure. */

export type Configs = Readonly<Record<string, string>>;

export interface LifeRecord {
  /** Counts the records of a topic. A record's timestamp carries it, so that tombstones can be told apart too. */
  readonly id: number;
  readonly key: string | null;
  readonly isTombstone: boolean;
}

export type Step =
  | { readonly does: 'create'; readonly partitions: number; readonly configs: Configs }
  | { readonly does: 'configure'; readonly configs: Configs }
  | { readonly does: 'grow'; readonly partitions: number }
  | {
      readonly does: 'produce';
      readonly partition: number;
      readonly records: readonly LifeRecord[];
      readonly isIdempotent: boolean;
      readonly isCompressed: boolean;
    }
  /** Deletes the records up to the one with this id, or all of them. */
  | { readonly does: 'delete'; readonly partition: number; readonly through: number | 'all' }
  /** Waits until the retention has emptied the topic. */
  | { readonly does: 'expire' }
  /**
   * Compaction may run at any time, so only the latest value of each key is compared in a topic that was compacted. When such a topic
   * grows, Tideline moves its keys and Kafka does not, so the values are then compared for the whole topic.
   */
  | { readonly does: 'read'; readonly compares: 'records' | 'partition-values' | 'topic-values' };

export interface TopicLife {
  readonly beforeRestart: readonly Step[];
  readonly afterRestart: readonly Step[];
}

const POLICY = 'cleanup.policy';
const POLICIES = ['delete', 'compact', 'compact,delete'];
const KEYS = ['', 'a', 'b', 'c', 'd', 'e', 'f', 'g'];
const WEEK_MS = String(7 * 86_400_000);
/** With these, both brokers compact within seconds. */
const SOON_COMPACTED = { 'max.compaction.lag.ms': '1000', 'segment.ms': '1000', 'min.cleanable.dirty.ratio': '0.01' };
/** No value lets a record go within the test. Only small batches pass the lower `max.message.bytes`. */
const CHANGES: readonly Configs[] = [
  { 'retention.ms': '3600000' },
  { 'retention.ms': '-1' },
  { 'retention.bytes': '1000000' },
  { 'retention.bytes': '-1' },
  { 'max.message.bytes': '300' },
  { 'max.message.bytes': '1000000' },
  { 'compression.type': 'producer' },
  { 'min.compaction.lag.ms': '0' },
  { 'retention.ms': 'soon' },
];
const CHANGES_PER_PART = 12;

class LifeWriter {
  private readonly rng: SeededRng;
  private steps: Step[] = [];
  private policy: string;
  private partitions: number;
  private wasCompacted: boolean;
  /** Whether the policy stays `delete`. The producers of such a topic choose any partition for a key. */
  private readonly staysPlain: boolean;
  private hasGrown = false;
  private hasExpired = false;
  private readonly produced: { readonly id: number; readonly partition: number }[] = [];

  constructor(seed: number) {
    this.rng = new SeededRng(seed);
    this.policy = POLICIES[seed % POLICIES.length];
    this.wasCompacted = this.policy !== 'delete';
    this.staysPlain = !this.wasCompacted && randomChance(this.rng, 0.75);
    this.partitions = 1 + randomBelow(this.rng, 3);
    // The first retention passes within the test, and is raised before any record arrives.
    const configs = {
      [POLICY]: this.policy,
      'retention.ms': '2000',
      ...(randomChance(this.rng, 0.75) && SOON_COMPACTED),
    };
    this.steps.push(
      { does: 'create', partitions: this.partitions, configs },
      { does: 'configure', configs: { 'retention.ms': WEEK_MS } },
    );
  }

  part(): Step[] {
    const { produce, configure, changePolicy, grow, remove, expire } = this;
    const changes = [produce, produce, produce, produce, configure, changePolicy, grow, remove, expire];
    this.read();
    for (let i = 0; i < CHANGES_PER_PART; i++) {
      this.anyOf(changes).call(this);
      if (randomChance(this.rng, 0.4)) this.read();
    }
    this.read();
    return this.steps.splice(0);
  }

  private anyOf<T>(choices: readonly T[]): T {
    return choices[randomBelow(this.rng, choices.length)];
  }

  private read(): void {
    const compares = !this.wasCompacted ? 'records' : this.hasGrown ? 'topic-values' : 'partition-values';
    this.steps.push({ does: 'read', compares });
  }

  private produce(): void {
    const { rng, partitions, produced } = this;
    const batches = new Map<number, LifeRecord[]>();
    for (let left = 1 + randomBelow(rng, 12); left > 0; left--) {
      // A compacted topic refuses a record without a key. One from an earlier policy may go at any time.
      const mayLackKey = this.staysPlain || this.policy !== 'delete';
      const key = mayLackKey && randomChance(rng, 0.04) ? null : this.anyOf(KEYS);
      const isFree = key === null || this.staysPlain;
      const partition = isFree ? randomBelow(rng, partitions) : partitionOf(Buffer.from(key), partitions);
      const record = { id: produced.length, key, isTombstone: randomChance(rng, 0.2) };
      batches.set(partition, [...(batches.get(partition) ?? []), record]);
      produced.push({ id: record.id, partition });
    }
    const [isIdempotent, isCompressed] = [randomChance(rng, 0.5), randomChance(rng, 0.3)];
    for (const [partition, records] of batches)
      this.steps.push({ does: 'produce', partition, records, isIdempotent, isCompressed });
  }

  private configure(): void {
    this.steps.push({ does: 'configure', configs: this.anyOf(CHANGES) });
  }

  private changePolicy(): void {
    if (this.staysPlain || (this.hasGrown && !this.wasCompacted)) return;
    this.policy = this.anyOf(POLICIES);
    this.wasCompacted ||= this.policy !== 'delete';
    this.steps.push({ does: 'configure', configs: { [POLICY]: this.policy } });
  }

  /** Tideline grows a topic once in ten minutes, and one with a view to a multiple. Both brokers refuse the present count. */
  private grow(): void {
    if (!this.hasGrown) {
      this.partitions = this.wasCompacted ? 2 * this.partitions : this.partitions + 1 + randomBelow(this.rng, 3);
      this.hasGrown = true;
    }
    this.steps.push({ does: 'grow', partitions: this.partitions });
  }

  private remove(): void {
    if (this.hasGrown && this.wasCompacted) {
      for (let partition = 0; partition < this.partitions; partition++)
        this.steps.push({ does: 'delete', partition, through: 'all' });
    } else if (this.produced.length > 0) {
      const { id, partition } = this.anyOf(this.produced);
      this.steps.push({ does: 'delete', partition, through: randomChance(this.rng, 0.25) ? 'all' : id });
    }
  }

  /** Empties the topic as operators do. It takes seconds, so it happens once. */
  private expire(): void {
    if (this.hasExpired || this.produced.length === 0) return;
    this.hasExpired = true;
    const { policy } = this;
    this.steps.push(
      { does: 'configure', configs: { [POLICY]: policy === 'compact' ? 'delete' : policy, 'retention.ms': '100' } },
      { does: 'expire' },
      { does: 'configure', configs: { [POLICY]: policy, 'retention.ms': WEEK_MS } },
    );
  }
}

export const topicLifeOf = (seed: number): TopicLife => {
  const writer = new LifeWriter(seed);
  return { beforeRestart: writer.part(), afterRestart: writer.part() };
};
