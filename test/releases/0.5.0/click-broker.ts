import { ScriptedBroker, type ScriptedPartition } from '../../../libs/kafka-log/src/testing/index.js';

/** The Kafka whose topic `clicks` is followed. The topic has the same id at every start, so a node resumes at its stored positions. */
export class ClickBroker {
  /** The options by which a node follows the topic. */
  readonly options: readonly string[];
  private readonly partitions: readonly ScriptedPartition[];

  private constructor(private readonly broker: ScriptedBroker) {
    this.options = ['--kafka', `127.0.0.1:${broker.address.port}`, '--kafka-follow', 'clicks'];
    this.partitions = broker.create('clicks', 2, { 'cleanup.policy': 'delete', 'retention.ms': '-1' });
    broker.topics.get('clicks')!.uuid = Buffer.alloc(16, 5);
  }

  /** Starts a broker with the three clicks that the data folder and the backup have. */
  static async start(): Promise<ClickBroker> {
    const kafka = new ClickBroker(await ScriptedBroker.start());
    kafka.click({ user: 'ann', page: 'home', at: '2026-01-01T10:00:00Z' });
    kafka.click({ user: 'bob', page: 'home', at: '2026-01-01T10:01:00Z' });
    kafka.click({ user: 'ann', page: 'cart', at: '2026-01-01T10:02:00Z' });
    return kafka;
  }

  click({ user, page, at }: { readonly user: 'ann' | 'bob'; readonly page: string; readonly at: string }): void {
    const record = { key: Buffer.from(user), value: Buffer.from(JSON.stringify(page)), timestamp: Date.parse(at) };
    this.partitions[user === 'ann' ? 0 : 1].append(record);
    this.broker.changed();
  }

  setReadable(isReadable: boolean): void {
    for (const partition of this.partitions) partition.isReadable = isReadable;
    this.broker.changed();
  }

  close(): Promise<void> {
    return this.broker.close();
  }
}
