import { BatchingProducer, type AppendReceipt } from '#client';
import { asOffset, toTidelineError, type Offset } from '#kernel';
import { spansRegions, type ClusterAdmin, type CommandLog, type ProducerSessions, type Target } from '#command-log';
import type { RecordInput } from '#wire';
import type { GatewayLimits, GatewayTime } from './gateway-options.js';
import type { ProducedRecords, RecordProducer, WriteAcks } from './write-path.js';

/** Records appended without acknowledgement have no offsets, so 0 stays 0. */
const shift = (firstOffset: Offset, by: number): Offset =>
  firstOffset === 0 ? firstOffset : asOffset(firstOffset + by);

/** The client's batching producer, run directly on the command log. Requests that arrive while a batch is in flight share the next. */
export class GatewayProducer implements RecordProducer {
  private readonly producer: BatchingProducer;

  constructor({
    log,
    sessions,
    cluster,
    limits,
    time,
  }: {
    readonly log: CommandLog;
    readonly sessions: ProducerSessions;
    /** Null if the log is not a Tideline cluster. */
    readonly cluster: Pick<ClusterAdmin, 'describe'> | null;
    readonly limits: GatewayLimits;
    readonly time: GatewayTime;
  }) {
    this.producer = new BatchingProducer(
      {
        get hasSeveralRegions() {
          return cluster !== null && spansRegions(cluster.describe());
        },
        append: (target, batch, { timeoutMs }) => log.append(target, batch, { timeoutMs }),
        openSession: (target) => sessions.openSession(target),
      },
      { ...time, timeoutMs: limits.writeTimeoutMs, awaitsCallers: true },
    );
  }

  append(target: Target, records: readonly RecordInput[], acks: WriteAcks): Promise<ProducedRecords> {
    return new Promise((resolve, reject) => {
      const last = records.length - 1;
      const done = (error: Error | null, receipt: AppendReceipt | null, index: number): void => {
        if (receipt === null) {
          reject(toTidelineError(error));
          return;
        }
        const { firstOffset, logTime } = receipt;
        resolve({ firstOffset: shift(firstOffset, index), lastOffset: shift(firstOffset, index + last), logTime });
      };
      if (last === 0) this.producer.send(target, records[0], acks, done);
      else this.producer.sendAll(target, records, acks, done);
    });
  }

  close(): Promise<void> {
    return this.producer.close();
  }
}
