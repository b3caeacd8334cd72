import { expect } from '@jest/globals';
import { KafkaError } from '#kafka';
import { record } from '../kafka/requests.js';
import { TransactionRequests, connectToCoordinator } from '../kafka/transaction-requests.js';

/** A transactional Kafka producer of JSON values, whose every request must succeed. */
export class JsonProducer {
  private constructor(private readonly requests: TransactionRequests) {}

  static async start(port: number, transactionalId: string): Promise<JsonProducer> {
    const kafka = await connectToCoordinator(port);
    return new JsonProducer(await TransactionRequests.init(kafka, transactionalId, { transactionTimeoutMs: 900_000 }));
  }

  async reconnect(port: number): Promise<void> {
    this.close();
    this.requests.kafka = await connectToCoordinator(port);
  }

  /** Sends values by their keys, null for a tombstone. Resolves with the first offset. */
  async send(topic: string, entries: Readonly<Record<string, unknown>>): Promise<number> {
    expect(await this.requests.add(topic)).toBe(KafkaError.none);
    const offsets: number[] = [];
    for (const [key, value] of Object.entries(entries)) {
      const given = record(value === null ? null : JSON.stringify(value), { key: Buffer.from(key) });
      const { errorCode, baseOffset } = await this.requests.send(topic, given);
      expect(errorCode).toBe(KafkaError.none);
      offsets.push(baseOffset);
    }
    return offsets[0];
  }

  async commit(): Promise<void> {
    expect(await this.requests.end('commit')).toBe(KafkaError.none);
  }

  async abort(): Promise<void> {
    expect(await this.requests.end('abort')).toBe(KafkaError.none);
  }

  close(): void {
    this.requests.kafka.close();
  }
}
