import { asOffset, birthOf, partitionOf } from '#kernel';
import type { TopicEntry } from '#cluster';
import {
  GUARD,
  batchChangesCount,
  batchCounts,
  batchIsControl,
  batchLogTime,
  decodeGuard,
  decodeOp,
  decodeRecords,
  type LogRecord,
} from '#wire';
import { must } from '../violation.js';
import type { World } from '../world.js';

export const GROWING = 'growing';
/** Time for late requests to end, for entries to expire and for hosts to catch up. */
const CONVERGENCE_MS = 30_000;

type Fate = 'acknowledged' | 'rejected' | 'unknown';

/** The record's key and those of its conditions. The checker does not use `keysOfRecord`, since a defect there would hide itself. */
const keysOf = ({ key, op }: LogRecord): Uint8Array[] => {
  const command = op ? decodeOp(op) : null;
  const conditions = command?.name === GUARD ? decodeGuard(command.args).conditions : [];
  return [...(key === null ? [] : [key]), ...conditions.map((condition) => condition.key)];
};

/**
 * 56: after a fence or a birth a log holds only its own keys, and a child begins after its parent's fence, in offsets and in log time.
 * 57: after splits every host's partition has exactly the entries of its keys.
 * 58: across a split a key's writes take effect once and in order, and linearizable reads see them.
 */
export class SplitsChecker {
  splits = 0;
  private readonly counters = new Map<string, { readonly count: number; readonly offset: number }>();
  private readonly fates = new Map<string, Fate>();
  /** The keys in the logs, and whether their entries expire. */
  private readonly logged = new Map<string, boolean>();

  constructor(private readonly world: World) {}

  /** The number of increments of each counter. */
  get counts(): ReadonlyMap<string, number> {
    return new Map([...this.counters].map(([key, { count }]) => [key, count]));
  }

  countOf(key: string): number {
    return this.counters.get(key)?.count ?? 0;
  }

  counted(key: string, count: number, result: unknown, offset: number): void {
    const before = this.counters.get(key) ?? { count: 0, offset: 0 };
    must(Number(result) === count, 58, () => `increment ${count} of ${key} gives ${JSON.stringify(result)}`);
    const isInOrder = before.count === count ? offset === before.offset : offset > before.offset;
    must(isInOrder, 58, () => `increment ${count} of ${key} has offset ${offset}, after ${JSON.stringify(before)}`);
    this.counters.set(key, { count, offset });
  }

  read(key: string, count: number): void {
    must(count === this.countOf(key), 58, () => `${key} reads ${count} after ${this.countOf(key)} increments`);
  }

  wrote(key: string, fate: Fate): void {
    this.fates.set(key, fate);
  }

  end(topic: TopicEntry): void {
    const { world } = this;
    this.splits = topic.splits?.length ?? 0;
    let difference: string | null = 'no host has answered';
    for (const untilMs = world.queue.now + CONVERGENCE_MS; difference !== null && world.queue.now < untilMs;) {
      world.run(2000);
      this.logged.clear();
      for (const partition of topic.partitions.keys()) this.checkLog(topic, partition);
      difference = this.differenceOfViews(topic);
    }
    for (const [key, fate] of this.fates)
      must(
        fate === 'unknown' || this.logged.has(key) === (fate === 'acknowledged'),
        58,
        () => `${key} was ${fate}, and the logs say otherwise`,
      );
    must(difference === null, 57, () => difference!);
  }

  private checkLog(topic: TopicEntry, partition: number): void {
    const birth = birthOf(topic, partition);
    const parent = birth && this.world.record(topic.partitions[birth.parent]);
    const fenceTime = parent && batchLogTime(parent.committed[parent.indexOf(birth.fence)].bytes!);
    let count = 1;
    for (const { bytes, firstOffset } of this.world.record(topic.partitions[partition]).committed) {
      const batch = Buffer.from(bytes!);
      if (batchChangesCount(batch)) count = batchCounts(batch).to;
      if (batchIsControl(batch)) continue;
      const place = `partition ${partition} of ${count}, offset ${firstOffset}`;
      must(
        birth === null || (firstOffset > birth.fence && batchLogTime(batch) >= fenceTime!),
        56,
        () => `${place} is not after the fence at ${birth!.fence}`,
      );
      for (const record of decodeRecords(batch)) {
        for (const key of keysOf(record))
          must(partitionOf(key, count) === partition, 56, () => `${Buffer.from(key).toString()} is in ${place}`);
        if (record.key === null) continue;
        const key = String(record.key);
        must(!this.logged.has(key) || key.startsWith('counter'), 58, () => `${key} is written again in ${place}`);
        this.logged.set(key, typeof record.ttlMs === 'number');
      }
    }
  }

  /** Returns how the entries of some host differ from the logs, or null. */
  private differenceOfViews({ partitions }: TopicEntry): string | null {
    const { world } = this;
    const differences = new Set<string>();
    const lasting = [...this.logged].flatMap(([key, expires]) => (expires ? [] : key));
    const valueOf = (key: string): string => (key.startsWith('entry') ? key : `${this.countOf(key) || 1}`);
    for (const [partition, group] of partitions.entries()) {
      const own = lasting.filter((key) => partitionOf(Buffer.from(key), partitions.length) === partition);
      const expected = new Set(own.map((key) => `${key}=${valueOf(key)}`));
      for (const { id, views, unusable } of world.machines) {
        if (views === null || unusable !== null || !world.topicFolders.places.get(group)!.hosts.includes(id)) continue;
        const host = `partition ${partition} on node ${id}`;
        const at = { offset: asOffset(world.record(group).commitMax), time: null };
        const all = {
          selection: { kind: 'scan', prefix: Buffer.alloc(0) } as const,
          after: null,
          limit: 1e6,
          bytesMax: 1e9,
          values: true,
        };
        differences.add(`${host} does not answer`);
        void views.reader.page({ ...all, view: GROWING, partition, at, timeoutMs: 500 }).then(
          ({ entries }) => {
            // An entry that expires is missed or surplus only in the wrong partition.
            const isOwnExpiring = (key: Buffer): boolean =>
              this.logged.get(String(key)) === true && partitionOf(key, partitions.length) === partition;
            const found = new Set(
              entries.flatMap(({ key, value }) => (isOwnExpiring(key) ? [] : `${String(key)}=${String(value)}`)),
            );
            const odd = [...expected, ...found].filter((entry) => expected.has(entry) !== found.has(entry));
            differences.delete(`${host} does not answer`);
            if (odd.length > 0) differences.add(`${host} differs from the logs in ${odd.slice(0, 10).join(' ')}`);
          },
          () => undefined,
        );
      }
    }
    world.queue.settle();
    world.run(600);
    return [...differences][0] ?? null;
  }
}
