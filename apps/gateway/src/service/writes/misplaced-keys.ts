import { ownerOfPartials, partitionOf } from '#kernel';
import type { LogTopic } from '#command-log';
import { isScattered } from '#view-reads';
import type { ViewQuery } from '#views';
import { RecordCursor, type RecordInput } from '#wire';

/** The most topics that get a warning. */
const WARNED_TOPICS_MAX = 1_000;

export const KAFKA_REMEDY = "set the producer's partitioner to murmur2_random";
export const NATIVE_REMEDY = 'leave out the partition';

/** The keys of a topic that was split are forwarded to their partitions, and those of an external Kafka are looked for in all. */
export const canMisplaceKeys = (topic: LogTopic): boolean =>
  topic.partitions > 1 && topic.splits === undefined && !isScattered(topic);

/**
 * Warns once per topic when a client puts keys into other partitions than a view reads them from. Such records are not refused, because
 * every topic has a view by default, also one that is read only as a log.
 */
export class MisplacedKeys {
  private readonly reported = new Set<string>();

  constructor(
    private readonly views: Pick<ViewQuery, 'projections'>,
    private readonly warn: (line: string) => void,
  ) {}

  /** librdkafka and some other clients use a different hash by default, so the first key of a batch stands for all. */
  checkProduced(topic: LogTopic, partition: number, records: readonly RecordInput[], clientId: string): void {
    // Kafka Streams writes a changelog record to the partition of its task, whatever the key, and no partitioner changes that.
    if (!this.watches(topic) || topic.name.endsWith('-changelog')) return;
    const key = records.find((record) => record.key)?.key;
    if (key && partitionOf(key, topic.partitions) !== partition)
      void this.report(topic, `client ${clientId}`, KAFKA_REMEDY);
  }

  /** Each call in the batch of a native client may have named the partition. A topic without a map view pays for the first key only. */
  checkBatch(topic: LogTopic, partition: number, batch: Buffer): void {
    if (!this.watches(topic)) return;
    const cursor = new RecordCursor().reset(batch);
    while (cursor.next()) {
      const { bytes, keyStart, keyEnd } = cursor;
      if (keyStart >= 0 && partitionOf(bytes, topic.partitions, keyStart, keyEnd) !== partition)
        return void this.report(topic, 'a client', NATIVE_REMEDY);
      if (keyStart >= 0 && topic.view.kind === 'none') return;
    }
  }

  private watches(topic: LogTopic): boolean {
    return canMisplaceKeys(topic) && !this.reported.has(topic.id) && this.reported.size < WARNED_TOPICS_MAX;
  }

  private async report({ id, name, view }: LogTopic, writer: string, remedy: string): Promise<void> {
    this.reported.add(id);
    try {
      const reader = view.kind === 'none' ? await this.projectionOf(name) : name;
      if (reader !== undefined)
        this.warn(`${writer} puts keys into partitions where view ${reader} does not find them: ${remedy}`);
    } catch {
      // The hosts are asked again at the next misplaced key.
      this.reported.delete(id);
    }
  }

  /** Derived views and their hidden projections take a key from any partition. */
  private async projectionOf(topic: string): Promise<string | undefined> {
    const all = await this.views.projections();
    return all.find((each) => each.topic === topic && !each.derived && ownerOfPartials(each.view) === null)?.view;
  }
}
