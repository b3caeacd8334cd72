import { TRANSACTIONAL_ID_MIN, type TransactionMarker } from '#kernel';
import type { GroupCommits, StoredEntry, TransactionPlace } from './transaction-ports.js';

export const PRODUCER_PREFIX = 't/';
/** Stands for a number that is taken from the offset of the write that stores the record, which is not known beforehand. */
export const OF_THIS_WRITE = 0;
/** The highest epoch that a producer gets. The marker that fences it has one more, and Kafka's epochs have 15 bits. */
export const EPOCH_MAX = 32_766;

export interface ProducerEpoch {
  readonly producerId: number;
  readonly epoch: number;
}

/** A transaction is decided once it is `committing` or `aborting`. It has ended when all its partitions have the marker. */
export type TransactionState = 'open' | 'committing' | 'aborting' | 'committed' | 'aborted';

/** Its producer id and epoch are those of its markers. */
export interface ProducerTransaction extends ProducerEpoch {
  readonly state: TransactionState;
  /** The offset of the write that opened it. */
  readonly number: number;
  /** The offset of the write that decided it; null while it is open. */
  readonly decision: number | null;
  /** The wall time of its opening, by the clock of that coordinator. */
  readonly startedAtMs: number;
  readonly partitions: readonly TransactionPlace[];
  /** The offsets that its commit is going to store. */
  readonly commits: readonly GroupCommits[];
}

/**
 * The stored state of a transactional id, as JSON under `t/ID`:
 *
 *     {"producerId":2251799813685260,"epoch":3,"previous":null,"timeoutMs":60000,"clusterId":"…","usedAtMs":1790000000000,
 *      "transaction":{"state":"open","producerId":2251799813685260,"epoch":3,"number":57,"decision":null,"startedAtMs":1790000000000,
 *                     "partitions":[{"topic":"orders","topicId":"…","partition":0}],
 *                     "commits":[{"group":"billing","offsets":[{"topicId":"…","partition":0,"offset":12,"metadata":"","order":57}]}]}}
 *
 * The producer id, the number and the decision may be OF_THIS_WRITE.
 */
export interface ProducerRecord extends ProducerEpoch {
  /** The producer had this id and epoch before the epoch was raised. A request that names them is a repeat, or has missed an abort. */
  readonly previous: ProducerEpoch | null;
  readonly timeoutMs: number;
  /** The cluster that gave out the producer id. A restored cluster has another id, and its logs may know later epochs than this record. */
  readonly clusterId: string;
  /** The wall time of the last write. */
  readonly usedAtMs: number;
  /** The last transaction; null if the producer has had none. */
  readonly transaction: ProducerTransaction | null;
}

export const encodeProducer = (record: ProducerRecord): Buffer => Buffer.from(JSON.stringify(record));

export const decodeProducer = ({ value, version }: StoredEntry): ProducerRecord =>
  storedAt(JSON.parse(value.toString()) as ProducerRecord, version);

/** Returns the record with the numbers that its write has given it. */
export const storedAt = (record: ProducerRecord, offset: number): ProducerRecord => {
  const { producerId, transaction } = record;
  return {
    ...record,
    producerId: producerId === OF_THIS_WRITE ? TRANSACTIONAL_ID_MIN + offset : producerId,
    transaction: transaction && {
      ...transaction,
      number: transaction.number === OF_THIS_WRITE ? offset : transaction.number,
      decision: transaction.decision === OF_THIS_WRITE ? offset : transaction.decision,
    },
  };
};

export const epochOf = ({ producerId, epoch }: ProducerEpoch): ProducerEpoch => ({ producerId, epoch });

export const isSameEpoch = (one: ProducerEpoch | null, other: ProducerEpoch): boolean =>
  one?.producerId === other.producerId && one.epoch === other.epoch;

export const isEnding = (transaction: ProducerTransaction | null): boolean =>
  transaction?.state === 'committing' || transaction?.state === 'aborting';

export const isUnderWay = (transaction: ProducerTransaction | null): boolean =>
  transaction?.state === 'open' || isEnding(transaction);

export const isCommit = ({ state }: ProducerTransaction): boolean => state === 'committing' || state === 'committed';

/** Returns the marker that the transaction's partitions need in its present state. */
export const markerOf = (transactionalId: string, transaction: ProducerTransaction): TransactionMarker => {
  const { state, producerId, epoch, number, decision } = transaction;
  const marker = { producerId, epoch, number, decision: decision ?? 0 };
  return state === 'open'
    ? { ...marker, step: 'begin', transactionalId }
    : { ...marker, step: isCommit(transaction) ? 'commit' : 'abort', transactionalId: '' };
};
