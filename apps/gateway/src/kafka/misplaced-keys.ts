import { Logger } from '@nestjs/common';
import { partitionOf } from '#kernel';
import type { KafkaRecord } from '#kafka';
import type { LogTopic } from '#command-log';

/** The most topics that get a warning. */
const WARNED_TOPICS_MAX = 1_000;

/**
 * Warns once per topic when a client puts keys into other partitions than the view reads them from.
 * librdkafka and some other clients use a different hash by default.
 */
export class MisplacedKeys {
  private readonly logger = new Logger('kafka');
  private readonly warned = new Set<string>();

  /** Checks only the first key of a batch, since all its keys come from one client. */
  check(
    { id, name, partitions, view, splits }: LogTopic,
    partition: number,
    records: readonly KafkaRecord[],
    clientId: string,
  ): void {
    if (partitions === 1 || view.kind === 'none' || this.warned.has(id) || this.warned.size >= WARNED_TOPICS_MAX)
      return;
    // The keys of a topic that was split are forwarded to their partitions.
    if (splits !== undefined) return;
    // Kafka Streams writes a changelog record to the partition of its task, whatever the key, and no partitioner changes that.
    if (name.endsWith('-changelog')) return;
    const key = records.find((record) => record.key !== null)?.key;
    if (!key || partitionOf(key, partitions) === partition) return;
    this.warned.add(id);
    this.logger.warn(
      `client ${clientId} puts keys into partitions where view ${name} does not find them: set its partitioner to murmur2_random`,
    );
  }
}
