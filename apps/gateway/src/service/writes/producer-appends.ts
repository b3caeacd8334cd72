import { LEVEL_OF, REQUEST_BYTES_MAX, TidelineError, isTidelineError, newCountIn, TRANSACTIONAL_ID_MIN } from '#kernel';
import type { AppendResult, ClusterAdmin, Target } from '#command-log';
import { encodeBatch, producerSession, type ProducerBatch, type RecordLimits } from '#wire';
import type { Admitted } from './admission.js';
import { allProduced } from './record-appends.js';
import { StaleProducers } from './stale-producers.js';
import type { ProducedRecords, WritePathParts } from './write-path.js';

/** The Kafka door has checked the records by the limits of their topic, so only the size of a batch remains. */
const BATCH_LIMIT_ONLY: RecordLimits = {
  keyBytesMax: REQUEST_BYTES_MAX,
  recordBytesMax: REQUEST_BYTES_MAX,
  headerBytesMax: REQUEST_BYTES_MAX,
};

/** `packs` is true if the batch is to be stored compressed. */
type PackingProducer = ProducerBatch & { readonly packs: boolean };

const isTransactional = ({ producerId }: ProducerBatch): boolean => producerId >= TRANSACTIONAL_ID_MIN;

/** Forwarded records would be outside their transaction. */
const misplacedInTransaction = ({ topic, partition }: Target): TidelineError =>
  new TidelineError(
    'bad-request',
    `topic ${topic} has grown, and the batch has keys that do not belong in partition ${partition}: ` +
      'abort the transaction, and place keys by murmur2 and the present count of partitions',
  );

/** A producer's latest unanswered batch to one partition. */
interface BatchInFlight {
  /** The batch is the first of its producer epoch. */
  readonly isFirst: boolean;
  /** Whether the batch was appended. */
  readonly appended: Promise<boolean>;
}

/**
 * Appends the batches of Kafka's producers. Idempotent ones number their records and pipeline their requests, and the log accepts their
 * batches only in sequence. A batch that arrives early waits here for its predecessor, and fails at once if that fails; the producer
 * resends both.
 */
export class ProducerAppends {
  private readonly inFlight = new Map<string, BatchInFlight>();
  private readonly stale: StaleProducers;

  constructor(private readonly parts: WritePathParts & { readonly cluster: Pick<ClusterAdmin, 'producersOf'> | null }) {
    this.stale = new StaleProducers(parts);
  }

  /** Appends the records of a producer that does not number them. They share a batch with those of other such producers. */
  async appendPlain(target: Target, records: readonly Admitted[], packs = false): Promise<ProducedRecords> {
    if (packs) this.parts.producer.packNext(target);
    return allProduced(await this.parts.producer.appendDivisible(target, records, 'quorum', BATCH_LIMIT_ONLY))[0];
  }

  /** `createTime` must be the same when a batch is sent again. @throws (rejects) TidelineError `sequence-gap` · as other appends */
  async append(
    target: Target,
    records: readonly Admitted[],
    { createTime, ...producer }: PackingProducer & { readonly createTime: number },
  ): Promise<AppendResult> {
    this.parts.level.assert(LEVEL_OF.producers, 'producers that number their records');
    const batch = encodeBatch(records, { createTime, session: producerSession(producer) });
    const lane = `${producer.producerId}/${target.partition}/${target.topic}`;
    const before = this.inFlight.get(lane);
    const append = this.appendAfter(before, target, batch, producer);
    const isFirst = producer.firstNumber === 0;
    const inFlight = {
      isFirst,
      appended: append.then(
        () => true,
        () => false,
      ),
    };
    this.inFlight.set(lane, inFlight);
    try {
      return await append;
    } finally {
      if (this.inFlight.get(lane) === inFlight) this.inFlight.delete(lane);
    }
  }

  private async appendAfter(
    before: BatchInFlight | undefined,
    target: Target,
    batch: Buffer,
    producer: PackingProducer,
  ): Promise<AppendResult> {
    // The log accepts any sequence number from an unknown producer, so the first batch must not be overtaken.
    if (before?.isFirst && !(await before.appended))
      throw new TidelineError('sequence-gap', 'the first batch of the producer did not get into the log');
    if (!isTransactional(producer) && this.stale.mayOvertake(target, producer))
      await this.stale.admit(target, producer);
    try {
      return await this.appendOrForward(target, batch, producer);
    } catch (error) {
      if (before === undefined || !isTidelineError(error, 'sequence-gap') || !(await before.appended)) throw error;
      return this.appendOrForward(target, Buffer.from(batch), producer);
    }
  }

  private async appendOrForward(target: Target, batch: Buffer, producer: PackingProducer): Promise<AppendResult> {
    const { log, limits } = this.parts;
    try {
      const options = { timeoutMs: limits.writeTimeoutMs, keepsPartition: true, packs: producer.packs };
      return await log.append(target, batch, options);
    } catch (error) {
      if (newCountIn(error) === null) throw error;
      if (isTransactional(producer)) throw misplacedInTransaction(target);
      return this.stale.forward(target, batch, producer);
    }
  }
}
