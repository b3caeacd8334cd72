import type { Socket } from 'node:net';
import type { ClusterDescription } from '#command-log';
import type { Address } from '#platform';
import type { Access } from '../access/access.js';
import type { GatewayServices } from '../service/gateway-services.js';
import { Brokers } from './brokers.js';
import { KafkaConnection } from './kafka-connection.js';
import { MisplacedKeys } from './misplaced-keys.js';
import { FetchWaiters } from './fetch-waiters.js';
import { EmptyRanges } from './empty-ranges.js';
import { TopicIds } from './topic-ids.js';

/** The state that all Kafka clients of this node share. */
export class KafkaServer {
  readonly topicIds: TopicIds;
  readonly fetchWaiters: FetchWaiters;
  readonly emptyRanges = new EmptyRanges();
  readonly misplacedKeys = new MisplacedKeys();
  /** The address at which clients reach this node. */
  address: Address = { host: '', port: 0 };
  private readonly connections = new Set<KafkaConnection>();

  constructor(
    readonly services: GatewayServices,
    readonly access: Access,
  ) {
    this.topicIds = new TopicIds(services.topics);
    this.fetchWaiters = new FetchWaiters(services.records);
  }

  brokersOf(cluster: ClusterDescription): Brokers {
    return new Brokers(cluster, this.address);
  }

  accept(socket: Socket): void {
    const connection = new KafkaConnection(this, socket);
    this.connections.add(connection);
    socket.once('close', () => this.connections.delete(connection));
  }

  close(): void {
    for (const connection of this.connections) connection.close();
  }
}
