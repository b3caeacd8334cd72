import type { Target } from '#command-log';
import { KafkaError, metadata, type AnyApi, type ResponseOf } from '#kafka';
import { TidelineError, toTidelineError, type Scheduler } from '#kernel';
import type { BrokerAccess, BrokerAddress } from './broker-access.js';
import { BrokerConnection, type RequestFor } from './broker-connection.js';

/** Since Kafka 2.8: topics have ids. */
const METADATA_VERSION_MIN = 10;
const ANSWER_TIMEOUT_MS = 5_000;
/** This node counts as over its quota for this long after a throttled answer. */
const THROTTLED_MS = 30_000;

/**
 * The use of a connection. A broker answers one connection's requests in order, and some of them block. So there are separate connections
 * for fetches of lagging partitions, two long-polling fetches, single pages of records, immediate requests, writes, and
 * questions for the status, whose failure must not close a connection that reads need.
 */
export type Purpose = 'backlog' | 'long-poll' | 'second-poll' | 'pages' | 'immediate' | 'writes' | 'diagnosis';

export type TopicMetadata = ResponseOf<typeof metadata>['topics'][number];

/** The brokers of a Kafka cluster: their addresses from the latest metadata, and the connections to them. */
export class Brokers {
  private addresses: ReadonlyMap<number, BrokerAddress> = new Map();
  /** Connections by broker and purpose. */
  private readonly connections = new Map<string, Promise<BrokerConnection>>();
  private controllerId = -1;
  private closed = false;
  private cancelThrottled: (() => void) | null = null;

  constructor(
    private readonly access: BrokerAccess,
    private readonly scheduler: Scheduler,
  ) {}

  get ids(): number[] {
    return [...this.addresses.keys()];
  }

  /** The broker that creates topics. With ZooKeeper no other one does, and while none is elected, any broker says so. */
  get controller(): number {
    return this.addresses.has(this.controllerId) ? this.controllerId : this.ids[0];
  }

  get isThrottled(): boolean {
    return this.cancelThrottled !== null;
  }

  private noteThrottled(): void {
    this.cancelThrottled?.();
    this.cancelThrottled = this.scheduler.after(THROTTLED_MS, () => (this.cancelThrottled = null));
  }

  /** Describes topics, and learns where the brokers are. */
  async metadata(names: readonly string[]): Promise<readonly TopicMetadata[]> {
    const request = { topics: names.map((name) => ({ name })), allowAutoTopicCreation: false };
    const { topics, brokers, controllerId } = await this.askAny(metadata, request, METADATA_VERSION_MIN);
    this.addresses = new Map(brokers.map(({ nodeId, host, port }) => [nodeId, { host, port }]));
    this.controllerId = controllerId;
    return topics;
  }

  /** Tries the known brokers and then the seeds, until one answers. */
  async askAny<A extends AnyApi>(
    api: A,
    request: RequestFor<A>,
    versionMin: number = api.versions[0],
  ): Promise<ResponseOf<A>> {
    const known = [...this.addresses].map(([id, address]) => ({ key: `${id}/immediate`, address }));
    const seeds = this.access.seeds.map((address) => ({ key: `${address.host}:${address.port}`, address }));
    let failure = new TidelineError('connection-lost', 'no broker is known');
    for (const { key, address } of [...known, ...seeds]) {
      try {
        const connection = await this.connect(key, address);
        return await connection.ask(api, request, { versionMin, timeoutMs: ANSWER_TIMEOUT_MS });
      } catch (error) {
        failure = toTidelineError(error);
        if (failure.code === 'unauthorized' || failure.code === 'unsupported-version') break;
      }
    }
    throw failure;
  }

  /** @throws (rejects) TidelineError `no-leader` · `connection-lost` … */
  connection(broker: number, purpose: Purpose): Promise<BrokerConnection> {
    const address = this.addresses.get(broker);
    if (address !== undefined) return this.connect(`${broker}/${purpose}`, address);
    return Promise.reject(new TidelineError('no-leader', `broker ${broker} is not known`));
  }

  private connect(key: string, address: BrokerAddress): Promise<BrokerConnection> {
    if (this.closed) return Promise.reject(CLOSED);
    const known = this.connections.get(key);
    if (known !== undefined) return known;
    const connecting = BrokerConnection.open(address, this.access, this.scheduler);
    this.connections.set(key, connecting);
    const forget = (): void => {
      if (this.connections.get(key) === connecting) this.connections.delete(key);
    };
    connecting.then((connection) => {
      connection.onRetired(forget);
      connection.onThrottled = () => this.noteThrottled();
      if (this.closed) connection.close(CLOSED);
    }, forget);
    return connecting;
  }

  close(): void {
    this.closed = true;
    this.cancelThrottled?.();
    for (const connecting of this.connections.values())
      connecting.then(
        (connection) => connection.close(CLOSED),
        () => undefined,
      );
  }
}

export const nameOf = ({ topic, partition }: Target): string => `partition ${partition} of topic ${topic}`;

export const CLOSED = new TidelineError('shutting-down', 'the command log is closed');

/** Returns the error that an error number of Kafka means for a partition. */
export const errorOfPartition = (number: number, place: string): TidelineError => {
  switch (number) {
    case KafkaError.unknownTopicOrPartition:
    case KafkaError.unknownTopicId:
      return new TidelineError('unknown-topic', `Kafka has no ${place}`);
    case KafkaError.topicAuthorizationFailed:
      return new TidelineError('forbidden', `Kafka does not let this node read ${place}: it needs READ and DESCRIBE`);
    case KafkaError.offsetOutOfRange:
      return new TidelineError('offset-out-of-range', `Kafka does not have this offset of ${place}`);
    default:
      return new TidelineError('no-leader', `Kafka cannot answer for ${place} now (error ${number})`);
  }
};
