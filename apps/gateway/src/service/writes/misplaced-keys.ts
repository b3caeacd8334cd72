import { partitionOf } from '#kernel';
import type { LogTopic } from '#command-log';
import { RecordCursor } from '#wire';

/** The most topics that get a warning. */
const WARNED_TOPICS_MAX = 1_000;

/**
 * Warns once per topic when a client puts keys into other partitions than the view reads them from. Such records are not refused, because
 * every topic has a view by default, also one that is read only as a log.
 */
export class MisplacedKeys {
  private readonly warned = new Set<string>();

  constructor(private readonly warn: (line: string) => void) {}

  /** librdkafka and some other clients use a different hash by default, so the first key of a batch stands for all. */
  checkProduced(
    topic: LogTopic,
    partition: number,
    records: readonly { readonly key: Uint8Array | null }[],
    clientId: string,
  ): void {
    // Kafka Streams writes a changelog record to the partition of its task, whatever the key, and no partitioner changes that.
    if (!this.watches(topic) || topic.name.endsWith('-changelog')) return;
    const key = records.find((record) => record.key !== null)?.key;
    if (key && partitionOf(key, topic.partitions) !== partition)
      this.report(topic, `client ${clientId}`, 'set its partitioner to murmur2_random');
  }

  /** Each call in the batch of a native client may have named the partition. */
  checkBatch(topic: LogTopic, partition: number, batch: Buffer): void {
    if (!this.watches(topic)) return;
    const cursor = new RecordCursor().reset(batch);
    while (cursor.next()) {
      const { bytes, keyStart, keyEnd } = cursor;
      if (keyStart >= 0 && partitionOf(bytes, topic.partitions, keyStart, keyEnd) !== partition)
        return this.report(topic, 'a client', 'leave out the partition of append, or use a topic with --view none');
    }
  }

  /** The keys of a topic that was split are forwarded to their partitions. */
  private watches({ id, partitions, view, splits }: LogTopic): boolean {
    const hasPlaces = partitions > 1 && view.kind !== 'none' && splits === undefined;
    return hasPlaces && !this.warned.has(id) && this.warned.size < WARNED_TOPICS_MAX;
  }

  private report({ id, name }: LogTopic, writer: string, remedy: string): void {
    this.warned.add(id);
    this.warn(`${writer} puts keys into partitions where view ${name} does not find them: ${remedy}`);
  }
}
