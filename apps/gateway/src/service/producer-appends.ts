import { LEVEL_OF, TidelineError, isTidelineError } from '#kernel';
import type { AppendResult, CommandLog, Target } from '#command-log';
import { encodeBatch, producerSession, type ProducerBatch, type RecordInput } from '#wire';
import type { User } from '../access/user.js';
import { allowRecords } from './allowed-records.js';
import type { ClusterLevel } from './cluster-level.js';
import type { GatewayLimits } from './gateway-options.js';

/** A producer's latest unanswered batch to one partition. */
interface BatchInFlight {
  /** The batch is the first of its producer epoch. */
  readonly isFirst: boolean;
  /** Whether the batch was appended. */
  readonly appended: Promise<boolean>;
}

/**
 * Appends the batches of idempotent producers, which number their records and pipeline their requests. The log accepts batches only in
 * sequence. A batch that arrives early waits here for its predecessor, and fails at once if that fails; the producer resends both.
 */
export class ProducerAppends {
  private readonly inFlight = new Map<string, BatchInFlight>();

  constructor(
    private readonly parts: { readonly log: CommandLog; readonly level: ClusterLevel; readonly limits: GatewayLimits },
  ) {}

  /** `createTime` must be the same when a batch is sent again. @throws (rejects) TidelineError `sequence-gap` · as other appends */
  async append(
    user: User,
    target: Target,
    records: readonly RecordInput[],
    { createTime, ...producer }: ProducerBatch & { readonly createTime: number },
  ): Promise<AppendResult> {
    const { level } = this.parts;
    level.assert(LEVEL_OF.producers, 'producers that number their records');
    allowRecords(user, target.topic, records);
    const signed = records.map((record) => user.sign(record));
    const batch = encodeBatch(signed, { createTime, session: producerSession(producer) });
    const lane = `${producer.producerId}/${target.partition}/${target.topic}`;
    const before = this.inFlight.get(lane);
    const append = this.appendAfter(before, target, batch);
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

  private async appendAfter(before: BatchInFlight | undefined, target: Target, batch: Buffer): Promise<AppendResult> {
    const { log, limits } = this.parts;
    const options = { timeoutMs: limits.writeTimeoutMs };
    // The log accepts any sequence number from an unknown producer, so the first batch must not be overtaken.
    if (before?.isFirst && !(await before.appended))
      throw new TidelineError('sequence-gap', 'the first batch of the producer did not get into the log');
    try {
      return await log.append(target, batch, options);
    } catch (error) {
      if (before === undefined || !isTidelineError(error, 'sequence-gap') || !(await before.appended)) throw error;
      return log.append(target, Buffer.from(batch), options);
    }
  }
}
