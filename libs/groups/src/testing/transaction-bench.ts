import { VirtualTime } from '../../../kernel/src/testing/index.js';
import { CoordinatorTerms } from '../transactions/coordinator-terms.js';
import { ProducerCoordinator, type ProducerAt } from '../transactions/producer-coordinator.js';
import { PRODUCER_LIMITS, type ProducerLimits } from '../transactions/producer-limits.js';
import type { TransactionPlace } from '../transactions/transaction-ports.js';
import { MemoryPartitions, MemoryTransactionStore } from './memory-transactions.js';

export const TIMEOUT_MS = 10_000;
export const ORDERS: TransactionPlace = { topic: 'orders', topicId: 'orders-1', partition: 0 };
export const MAILS: TransactionPlace = { topic: 'mails', topicId: 'mails-1', partition: 0 };

/** A store and partitions in virtual time, and the gateways that coordinate them in turn. */
export class TransactionBench {
  readonly time = new VirtualTime();
  readonly store = new MemoryTransactionStore(this.time);
  readonly partitions = new MemoryPartitions();
  /** The terms and the coordinator of the last gateway that was started. */
  terms!: CoordinatorTerms;
  producers!: ProducerCoordinator;
  private election = 0;

  constructor(private readonly limits: Partial<ProducerLimits> = {}) {
    this.takeOver();
  }

  /** The steps of all markers so far, each with its topic. */
  get marked(): string[] {
    return this.partitions.markers.map(({ step, topic }) => `${step} ${topic}`);
  }

  /** Starts a gateway that coordinates from now on. The earlier ones learn of that only if they ask. */
  takeOver(clusterId = 'first'): void {
    const { store, partitions } = this;
    const time = { clock: this.time, scheduler: this.time };
    const election = ++this.election;
    const leadership = { isHere: true, election, confirm: async () => election === this.election };
    const terms = new CoordinatorTerms({ store, partitions, leadership, time });
    const limits = { ...PRODUCER_LIMITS, ...this.limits };
    this.producers = new ProducerCoordinator({ terms, store, time, limits, cluster: { id: clusterId } });
    this.terms = terms;
    terms.register(this.producers);
    terms.start();
  }

  async init(transactionalId = 'app', current: ProducerAt | null = null): Promise<ProducerAt> {
    const request = { transactionalId, timeoutMs: TIMEOUT_MS, current };
    return { transactionalId, ...(await this.producers.initProducer(request)) };
  }

  /** Returns a new producer with a transaction that is open in both topics. */
  async opened(transactionalId = 'app'): Promise<ProducerAt> {
    const producer = await this.init(transactionalId);
    await this.producers.addPartitions({ ...producer, partitions: [ORDERS, MAILS] });
    return producer;
  }
}
