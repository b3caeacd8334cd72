import type { LogPorts, PlacedTransaction } from '#command-log';
import type { TransactionPartitions, TransactionPlace } from '#groups';
import { isTidelineError, logTimeNow, type TransactionMarker } from '#kernel';
import { encodeMarker } from '#wire';
import type { GatewayTime } from '../service/gateway-options.js';

/** The partitions of transactions, reached through the log. */
export class LogPartitions implements TransactionPartitions {
  constructor(
    private readonly parts: Pick<LogPorts, 'log' | 'cluster' | 'transactions'> & { readonly time: GatewayTime },
  ) {}

  async mark({ topic, topicId: id, partition }: TransactionPlace, marker: TransactionMarker): Promise<void> {
    const { log, cluster, time } = this.parts;
    try {
      await log.append({ topic, id, partition }, encodeMarker(marker, logTimeNow(time.clock)));
    } catch (error) {
      if (!isTidelineError(error, 'unknown-topic') && !isTidelineError(error, 'unknown-partition')) throw error;
      // A node that is behind may not know the topic yet. Only the present metadata prove that no marker is needed.
      await cluster?.refresh();
      const found = log.topics.find((each) => each.id === id);
      if (found !== undefined && partition < (found.nextPartitions ?? found.partitions)) throw error;
    }
  }

  async open(): Promise<readonly PlacedTransaction[]> {
    return (await this.parts.transactions?.openTransactions()) ?? [];
  }
}
