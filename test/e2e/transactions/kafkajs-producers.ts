import { Kafka, Partitioners, logLevel, type Producer, type Transaction } from 'kafkajs';

export interface OpenOptions {
  readonly timeoutMs?: number;
  readonly value?: string;
}

/** The transactional producers of one test file. */
export class KafkajsProducers {
  private readonly producers = new Map<string, Producer>();
  private readonly kafka: Kafka;

  constructor(port: number) {
    const retry = { initialRetryTime: 20, maxRetryTime: 200, retries: 10 };
    this.kafka = new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING, retry });
  }

  /** Opens a transaction that writes the key to the first partition of each topic. */
  async open(id: string, key: string, topics: readonly string[], options: OpenOptions = {}): Promise<Transaction> {
    const { timeoutMs: transactionTimeout = 900_000, value = '1' } = options;
    if (!this.producers.has(id)) {
      const createPartitioner = Partitioners.DefaultPartitioner;
      const retry = { initialRetryTime: 20, maxRetryTime: 200, retries: 10 };
      this.producers.set(
        id,
        this.kafka.producer({ transactionalId: id, transactionTimeout, createPartitioner, retry }),
      );
      await this.producers.get(id)!.connect();
    }
    const transaction = await this.producers.get(id)!.transaction();
    for (const topic of topics) await transaction.send({ topic, messages: [{ key, value, partition: 0 }] });
    return transaction;
  }

  async close(): Promise<void> {
    await Promise.all([...this.producers.values()].map((producer) => producer.disconnect()));
  }
}
