import type { TransactionPlace } from '#groups';
import { readBatches, type KafkaBatch, type RequestOf, type produce } from '#kafka';
import { TRANSACTIONAL_ID_MIN, TidelineError, toTidelineError } from '#kernel';
import { KafkaError, KafkaRefusal, isAskedAgain, transactionErrorNumberOf } from '../errors.js';
import type { KafkaCall } from './handler.js';

type Topics = RequestOf<typeof produce>['topics'];
export type PartitionRecords = Topics[number]['partitions'][number];

/** From this version on, Produce adds its partitions to the transaction (KIP-890). */
export const ADDS_PARTITIONS_SINCE = 12;
const NO_BYTES = Buffer.alloc(0);

/** Returns a partition's batches. They are transactional only if `mayBeTransactional`. @throws TidelineError `bad-request` */
export const batchesOf = ({ records }: PartitionRecords, mayBeTransactional = false): readonly KafkaBatch[] => {
  const batches = [...readBatches(records ?? NO_BYTES)];
  if (batches.length === 0) throw badBatch('no whole batch of records');
  for (const { isControl, isTransactional, producerId, producerEpoch, baseSequence } of batches) {
    if (isControl) throw badBatch('only the coordinator writes the markers of transactions');
    if (isTransactional !== producerId >= TRANSACTIONAL_ID_MIN)
      throw badBatch('a batch is transactional if its producer has a transactional id, and only then');
    if (!isTransactional) continue;
    if (!mayBeTransactional)
      throw new KafkaRefusal(KafkaError.transactionalIdAuthorizationFailed, 'the request names no transactional id');
    if (batches.length > 1 || producerEpoch < 0 || baseSequence < 0)
      throw badBatch("a transaction's request has one batch for each partition, with an epoch and a sequence");
  }
  return batches;
};

const badBatch = (message: string): TidelineError => new TidelineError('bad-request', message);

interface Part {
  readonly batches: readonly KafkaBatch[];
  /** Null if the batches are not transactional. */
  readonly place: TransactionPlace | null;
}

/** A Produce request that names a transactional id. One call to the coordinator serves all its partitions. */
export class ProducedTransaction {
  private readonly parts = new Map<PartitionRecords, Promise<Part>>();
  /** Null once the logs may be given the batches, else the reason against that. */
  private readonly refusal: Promise<TidelineError | null>;

  constructor(
    private readonly transactionalId: string,
    topics: Topics,
    private readonly call: KafkaCall,
  ) {
    for (const { name, partitions } of topics)
      for (const each of partitions) this.parts.set(each, this.read(name, each));
    this.refusal = this.admit().then(() => null, producersErrorOf);
  }

  /** Resolves with a partition's batches when they may be appended. */
  async batchesOf(records: PartitionRecords): Promise<readonly KafkaBatch[]> {
    const { batches } = await this.parts.get(records)!;
    const refusal = await this.refusal;
    if (refusal !== null) throw refusal;
    return batches;
  }

  private async read(topic: string, records: PartitionRecords): Promise<Part> {
    const { server, client } = this.call;
    const batches = batchesOf(records, true);
    if (!batches[0].isTransactional) return { batches, place: null };
    server.transactionalIds.allow(client.user, this.transactionalId);
    return { batches, place: await server.transactionalIds.placeOf(client.user, { topic, partition: records.index }) };
  }

  private async admit(): Promise<void> {
    const { server, version } = this.call;
    const parts = (await Promise.allSettled(this.parts.values())).flatMap((read) =>
      read.status === 'fulfilled' && read.value.place ? [{ ...read.value.batches[0], place: read.value.place }] : [],
    );
    if (parts.length === 0) return;
    const [{ producerId, producerEpoch: epoch }] = parts;
    if (parts.some((each) => each.producerId !== producerId || each.producerEpoch !== epoch))
      throw badBatch("the batches of a transaction's request have one producer id and epoch");
    const producer = { transactionalId: this.transactionalId, producerId, epoch };
    // Each transaction of the second protocol has a new epoch, so its records are numbered from 0 in each partition.
    const partitions = parts.filter(({ baseSequence }) => baseSequence === 0).map(({ place }) => place);
    if (version >= ADDS_PARTITIONS_SINCE && partitions.length > 0)
      await server.services.transactions.addPartitions({ ...producer, partitions });
    else await server.transactionalIds.checkProducer(producer);
  }
}

/** A producer expects no number of a coordinator in the answer to Produce. As in Kafka, it is told to retry by another number. */
const producersErrorOf = (thrown: unknown): TidelineError => {
  const number = transactionErrorNumberOf(thrown);
  return new KafkaRefusal(
    isAskedAgain(number) ? KafkaError.notEnoughReplicas : number,
    toTidelineError(thrown).message,
  );
};
