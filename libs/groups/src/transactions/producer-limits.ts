import { TRANSACTIONAL_ID_BYTES_MAX, TidelineError, type ErrorCode } from '#kernel';
import type { ProducerTransaction } from './producer-record.js';

/** The limits of Kafka's transactions. A refusal has the detail `limit`. */
export interface ProducerLimits {
  readonly timeoutMsMax: number;
  /** Partitions that one transaction writes to. */
  readonly partitionsMax: number;
  /** Offsets that one transaction commits, in all its groups. */
  readonly offsetsMax: number;
  readonly groupsMax: number;
  /** The size of a transaction's stored partitions and offsets, with their metadata. */
  readonly recordBytesMax: number;
  /** Transactions of the cluster that have begun and not ended. */
  readonly openMax: number;
  /** The size of their records together, which the coordinator and the hosts of the groups topic have in memory. */
  readonly openBytesMax: number;
  readonly idsMax: number;
  /** A transactional id is forgotten when it has had no transaction for this long. */
  readonly idleMsMax: number;
}

export const PRODUCER_LIMITS: ProducerLimits = {
  timeoutMsMax: 15 * 60_000,
  partitionsMax: 4_096,
  offsetsMax: 4_096,
  groupsMax: 64,
  recordBytesMax: 1_000_000,
  openMax: 10_000,
  openBytesMax: 64 * 1024 * 1024,
  idsMax: 100_000,
  idleMsMax: 7 * 24 * 3_600_000,
};

/** @throws TidelineError with the code if the count is above the limit */
export const checkCount = (count: number, limit: number, code: ErrorCode, [whole, parts]: [string, string]): void => {
  if (count > limit) throw new TidelineError(code, `${whole} has at most ${limit} ${parts}`, { details: { limit } });
};

/** No command line could name an id with a NUL. @throws TidelineError `bad-request` */
export const checkTransactionalId = (id: string): void => {
  if (id !== '' && !id.includes('\0') && Buffer.byteLength(id) <= TRANSACTIONAL_ID_BYTES_MAX) return;
  throw new TidelineError(
    'bad-request',
    `a transactional id has 1 to ${TRANSACTIONAL_ID_BYTES_MAX} bytes, and no NUL`,
    {
      details: { parameter: 'transactionalId', limit: TRANSACTIONAL_ID_BYTES_MAX },
    },
  );
};

/** @throws TidelineError `bad-request` */
export const checkTimeout = (timeoutMs: number, { timeoutMsMax: limit }: ProducerLimits): void => {
  if (timeoutMs >= 1 && timeoutMs <= limit) return;
  throw new TidelineError('bad-request', `a transaction's timeout is 1 to ${limit} ms (--transaction-timeout-max)`, {
    details: { parameter: 'timeoutMs', option: 'transaction-timeout-max', limit },
  });
};

/** `bytes` is the size of the transaction's record. @throws TidelineError `request-too-large` */
export const checkSize = (
  { partitions, commits }: ProducerTransaction,
  bytes: number,
  limits: ProducerLimits,
): void => {
  const check = (count: number, limit: number, parts: string): void =>
    checkCount(count, limit, 'request-too-large', ['a transaction', parts]);
  const offsets = commits.reduce((sum, each) => sum + each.offsets.length, 0);
  check(partitions.length, limits.partitionsMax, 'partitions');
  check(commits.length, limits.groupsMax, 'groups');
  check(offsets, limits.offsetsMax, 'offsets');
  check(bytes, limits.recordBytesMax, 'bytes of partitions, offsets and their metadata');
};

/** The transactions that have begun and not ended, as they count toward the limits of the cluster. */
export class OpenTransactionRoom {
  /** The size of each one's record, by its transactional id. */
  private readonly sizes = new Map<string, number>();
  private bytes = 0;

  constructor(private readonly limits: ProducerLimits) {}

  /** Counts a transaction with its new size, and returns the function that undoes this. @throws TidelineError `overloaded` */
  take(id: string, bytes: number): () => void {
    const { sizes, limits } = this;
    const before = sizes.get(id) ?? 0;
    if (before === 0) checkCount(sizes.size + 1, limits.openMax, 'overloaded', ['a cluster', 'open transactions']);
    const parts = 'bytes of partitions and offsets in open transactions';
    checkCount(this.bytes - before + bytes, limits.openBytesMax, 'overloaded', ['a cluster', parts]);
    this.set(id, bytes);
    return () => this.set(id, before);
  }

  /** Counts a transaction whatever the limits. The size 0 ends it. */
  set(id: string, bytes: number): void {
    this.bytes += bytes - (this.sizes.get(id) ?? 0);
    if (bytes === 0) this.sizes.delete(id);
    else this.sizes.set(id, bytes);
  }
}
