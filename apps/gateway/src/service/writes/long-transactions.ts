import { ConcurrencyLimit, LEVEL_OF, TRANSACTION_BYTES_MAX, TidelineError, logTimeNow, type Rng } from '#kernel';
import { recordBytes } from '#client/internal';
import { NO_SESSIONS, type AppendResult, type CommandLog, type ProducerSessions, type Target } from '#command-log';
import { encodeTransaction, type RecordInput } from '#wire';
import type { ClusterLevel } from '../cluster-level.js';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';

/** Appends a transaction that is too large for one batch as several batches (libs/wire whole-transactions.ts). */
export class LongTransactions {
  /** One transaction is appended at a time, because each is in memory several times meanwhile. */
  private readonly concurrency = new ConcurrencyLimit(1);

  constructor(
    private readonly parts: {
      readonly log: CommandLog;
      readonly sessions: ProducerSessions;
      readonly level: ClusterLevel;
      readonly limits: GatewayLimits;
      readonly time: GatewayTime;
      readonly rng: Rng;
    },
  ) {}

  /** @throws TidelineError for a record that is too large */
  isLong(records: readonly RecordInput[]): boolean {
    const { batchBytesMax } = this.parts.limits;
    return bytesOf(records) > batchBytesMax;
  }

  /** The size of the largest transaction that the cluster accepts. */
  get bytesMax(): number {
    const { level, limits, sessions } = this.parts;
    return sessions !== NO_SESSIONS && level.has(LEVEL_OF.longTransactions)
      ? TRANSACTION_BYTES_MAX
      : limits.batchBytesMax;
  }

  /** @throws (rejects) TidelineError `request-too-large` … */
  async append(
    target: Target,
    records: readonly RecordInput[],
    idempotencyKey: string | null,
    partitions: number,
  ): Promise<AppendResult> {
    const { log, limits, time } = this.parts;
    const { bytesMax: limit } = this;
    if (bytesOf(records) > limit) {
      throw new TidelineError('request-too-large', `a transaction has at most ${limit} bytes`, { details: { limit } });
    }
    return this.concurrency.take(() => {
      const options = { createTime: logTimeNow(time.clock), batchBytesMax: limits.batchBytesMax };
      const batches = encodeTransaction(records, idempotencyKey ?? randomIdempotencyKey(this.parts.rng), options);
      return log.append(target, batches, { timeoutMs: limits.writeTimeoutMs, partitions });
    });
  }
}

/** Returns 128 random bits. The batches of a transaction are tied together by their idempotency key. */
export const randomIdempotencyKey = (rng: Rng): string =>
  Array.from({ length: 4 }, () => rng.nextU32().toString(16)).join('-');

const bytesOf = (records: readonly RecordInput[]): number => {
  let bytes = 0;
  for (const record of records) bytes += recordBytes(record);
  return bytes;
};
