import type { Socket } from 'node:net';
import { Logger } from '@nestjs/common';
import { seldom } from '#platform';
import type { ClusterDescription } from '#command-log';
import type { Access } from '../access/access.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { Brokers, NO_BROKER, type Broker } from './brokers.js';
import { RecordTimes } from './record-times.js';
import { FirstDescription } from './first-description.js';
import { KafkaConnection } from './kafka-connection.js';
import { LogStarts } from './log-starts.js';
import { FetchWaiters } from './fetch-waiters.js';
import { EmptyRanges } from './empty-ranges.js';
import { PageSource } from './page-source.js';
import { SharedPages } from './shared-pages.js';
import { TopicIds } from './topic-ids.js';
import { ProducerTurns } from './producer-turns.js';
import { TransactionalIds } from './transactional-ids.js';

/** The state that all Kafka clients of this node share. */
export class KafkaServer {
  readonly topicIds: TopicIds;
  readonly pages: SharedPages;
  readonly fetchWaiters: FetchWaiters;
  readonly logStarts: LogStarts;
  readonly recordTimes: RecordTimes;
  readonly emptyRanges = new EmptyRanges();
  readonly transactionalIds: TransactionalIds;
  readonly firstDescription: FirstDescription;
  readonly producerTurns = new ProducerTurns();
  /** This gateway as clients know it. It is set once the port is open. */
  broker: Broker = { nodeId: NO_BROKER, host: '', port: 0, rack: null };
  private readonly connections = new Set<KafkaConnection>();
  isDraining = false;
  private connectionsAccepted = 0;
  private readonly warn: (line: string) => void;

  constructor(
    readonly services: ProtocolServices,
    readonly access: Access,
  ) {
    this.warn = seldom(services.time.clock, (line) => new Logger('kafka').warn(line));
    this.topicIds = new TopicIds(services.topics);
    this.pages = new SharedPages(new PageSource(services), services);
    this.fetchWaiters = new FetchWaiters(this.pages, services.time.clock);
    this.firstDescription = new FirstDescription(services.time);
    this.logStarts = new LogStarts(services);
    this.recordTimes = new RecordTimes(services);
    this.transactionalIds = new TransactionalIds(services);
  }

  brokersOf(cluster: ClusterDescription): Brokers {
    return new Brokers(cluster, this.broker, this.services.peers.all);
  }

  /** Logs why a client is refused, since not every client shows the message that it is sent. */
  noteRefusal(clientId: string, reason: string): void {
    this.warn(`client ${JSON.stringify(clientId.slice(0, 100))} is refused. ${reason}`);
  }

  accept(socket: Socket): void {
    if (this.isDraining) return void socket.destroy();
    const connection = new KafkaConnection(this, socket, ++this.connectionsAccepted);
    this.connections.add(connection);
    socket.once('close', () => this.connections.delete(connection));
  }

  /** The protocol has no refusal that fits every request, so a connection ends after the answers to those that have begun. */
  drain(): boolean {
    this.isDraining = true;
    return [...this.connections].filter((connection) => !connection.endIfIdle()).length === 0;
  }

  close(): void {
    this.drain();
    this.pages.cache.close();
  }
}
