import type { AppendResult, ClusterAdmin, Target } from '#command-log';
import { TidelineError, birthOf, hasHashedKeys, partitionOf, recentSplits, logTimeNow, type Birth } from '#kernel';
import { encodeForwarded, recordInputsOf, type ProducerBatch, type RecordInput } from '#wire';
import type { Admitted } from './admission.js';
import { RecordAppends, allProduced } from './record-appends.js';
import type { WritePathParts } from './write-path.js';

/** A producer may write to a child once the parent has forwarded none of its batches for this long. */
const QUIET_MS = 1_000;
/** The most pairs of a producer and a child that are remembered. */
const ADMISSIONS_MAX = 100_000;

/**
 * Idempotent Kafka producers that place the keys of a view by an earlier count, or by another hash. Such a producer binds a batch to its
 * partition, so a refusal would lose the batch. Its records are forwarded instead:
 *
 *     1  the partition's leader finds that the batch comes next, and refuses it as `repartitioned`
 *     2  its parts go to their partitions, under an idempotency key that names the batch
 *     3  the partition appends a marker, which advances the producer's sequence
 *
 * After a crash in between, the producer's retry repeats no part.
 */
export class StaleProducers {
  private readonly appends: RecordAppends;
  /** Whether a producer's batches for a child are let through, by producer, epoch and child. False: its first one was turned away. */
  private readonly admitted = new Map<string, boolean>();

  constructor(private readonly parts: WritePathParts & { readonly cluster: Pick<ClusterAdmin, 'producersOf'> | null }) {
    this.appends = new RecordAppends(parts);
  }

  /** Takes steps 2 and 3 for a batch of admitted records. The offsets of the answer are the marker's. */
  async forward(target: Target, batch: Buffer, producer: ProducerBatch): Promise<AppendResult> {
    const { log, limits } = this.parts;
    const key = `forwarded/${producer.producerId}/${producer.epoch}/${target.partition}/${producer.firstNumber}`;
    const place = (record: RecordInput, partitions: number): number =>
      record.key ? partitionOf(record.key, partitions) : target.partition;
    allProduced(await this.appends.once(target.topic, recordInputsOf(batch) as Admitted[], key, place));
    return log.append(target, encodeForwarded(batch), { timeoutMs: limits.writeTimeoutMs });
  }

  /** Whether the batch is for a new partition, while earlier records of its keys may still be on their way to the parent. */
  mayOvertake(target: Target, producer: ProducerBatch): boolean {
    if (this.recentBirthOf(target) === null) return false;
    const admitted = this.admitted.get(nameOf(target, producer));
    return admitted === undefined ? producer.firstNumber === 0 : !admitted;
  }

  /** Kafka's protocol does not tell when a producer's backlog has drained, so a quiet second stands for that. @throws (rejects) `overloaded` */
  async admit(target: Target, producer: ProducerBatch): Promise<void> {
    const { admitted } = this;
    const name = nameOf(target, producer);
    admitted.set(name, false);
    if (admitted.size > ADMISSIONS_MAX) admitted.delete(admitted.keys().next().value!);
    if (producer.firstNumber !== 0 || !(await this.isQuiet(target, producer)))
      throw new TidelineError('overloaded', 'earlier records of this producer are still being forwarded');
    admitted.set(name, true);
  }

  private async isQuiet(target: Target, { producerId }: ProducerBatch): Promise<boolean> {
    const { cluster, time } = this.parts;
    const birth = this.recentBirthOf(target);
    if (birth === null || cluster === null) return true;
    const producers = await cluster.producersOf({ ...target, partition: birth.parent });
    const known = producers.find((each) => each.producerId === producerId);
    return (
      known === undefined ||
      Math.min(known.forwardedAgoMs ?? Infinity, logTimeNow(time.clock) - birth.split.atMs) >= QUIET_MS
    );
  }

  private recentBirthOf({ topic: name, partition }: Target): Birth | null {
    const { topics, time } = this.parts;
    const topic = topics.known(name);
    if (topic === null || !hasHashedKeys(topic)) return null;
    return birthOf({ splits: recentSplits(topic, logTimeNow(time.clock)) }, partition);
  }
}

const nameOf = ({ topic, partition }: Target, { producerId, epoch }: ProducerBatch): string =>
  `${producerId}/${epoch}/${partition}/${topic}`;
