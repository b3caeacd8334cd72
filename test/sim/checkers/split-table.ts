import type { TopicEntry } from '#cluster';
import { decodeFrom, decodeRecords, type FetchResult } from '#wire';
import { must } from '../violation.js';
import type { World } from '../world.js';

interface Change {
  readonly partition: number;
  readonly offset: number;
  readonly value: string | null;
}

/** One reader's way through the partitions of a compacted topic. */
export class SplitTableReader {
  /** The partition that has shown each key. */
  readonly partitions = new Map<string, number>();
  readonly values = new Map<string, string | null>();
  /** The next offset of each partition that it reads. */
  readonly next = new Map<number, number>();
}

/**
 * 50 and 51 across splits, for a reader that opens a child after its parent.
 * 70: a split moves no record of a compacted topic. Beyond the history, each key's last record is shown once, where it was written.
 */
export class SplitTableChecker {
  /** The key and value at each partition and offset. */
  private readonly written = new Map<string, string>();
  private readonly latest = new Map<string, Change>();
  /** The batches seen of each partition. */
  private readonly seen: number[] = [];

  constructor(private readonly world: World) {}

  private follow({ partitions }: TopicEntry): void {
    for (const [partition, group] of partitions.entries()) {
      const { committed } = this.world.record(group);
      const batches = committed.slice(this.seen[partition] ?? 0, (this.seen[partition] = committed.length));
      for (const { key, value, offset } of batches.flatMap(({ bytes }) => decodeRecords(Buffer.from(bytes!)))) {
        this.written.set(`${partition}/${offset}`, `${String(key)}=${String(value)}`);
        this.latest.set(String(key), { partition, offset, value: value && String(value) });
      }
    }
  }

  /** Gives the page to the reader, and returns its keys. */
  private take(topic: TopicEntry, reader: SplitTableReader, partition: number, page: FetchResult): string[] {
    this.follow(topic);
    let next = reader.next.get(partition) ?? 1;
    const records = [...decodeFrom(page.batches, next, {})].flat();
    for (const { key, value, offset } of records) {
      const [shown, written] = [`${String(key)}=${String(value)}`, this.written.get(`${partition}/${offset}`)];
      must(offset >= next, 51, () => `a reader gets offset ${offset} after ${next - 1}`);
      must(
        shown === written,
        70,
        () => `partition ${partition} shows ${shown} at ${offset}, where ${written} was written`,
      );
      reader.values.set(String(key), value && String(value));
      next = offset + 1;
    }
    reader.next.set(partition, Math.max(next, page.nextOffset));
    return records.map(({ key }) => String(key));
  }

  page(topic: TopicEntry, reader: SplitTableReader, partition: number, page: FetchResult): void {
    this.take(topic, reader, partition, page);
    for (const [key, change] of this.latest) {
      const held = reader.values.get(key) ?? null;
      must(
        !hasPassed(reader, change) || held === change.value,
        50,
        () => `a reader holds ${key}=${held}, and has passed ${JSON.stringify(change)}`,
      );
    }
  }

  /**
   * Takes a page of a topic whose records are all older than its history, in any order of the partitions. A view keeps replaced records for
   * its readers, so one may precede its successor, but only in the same partition.
   */
  pageOfOldRecords(topic: TopicEntry, reader: SplitTableReader, partition: number, page: FetchResult): void {
    for (const key of this.take(topic, reader, partition, page)) {
      const first = reader.partitions.get(key) ?? partition;
      must(first === partition, 70, () => `partition ${partition} shows ${key}, which partition ${first} has shown`);
      reader.partitions.set(key, partition);
    }
  }

  /** Tombstones count, since none is old enough to be dropped. */
  hasEveryKey({ values }: SplitTableReader): void {
    for (const [key, change] of this.latest)
      must(
        values.get(key) === change.value,
        70,
        () => `a new reader gets ${key}=${values.get(key)} for ${JSON.stringify(change)}`,
      );
  }

  hasAll(topic: TopicEntry, reader: SplitTableReader): boolean {
    this.follow(topic);
    return [...this.latest.values()].every((change) => hasPassed(reader, change));
  }
}

const hasPassed = ({ next }: SplitTableReader, { partition, offset }: Change): boolean =>
  (next.get(partition) ?? 0) > offset;
