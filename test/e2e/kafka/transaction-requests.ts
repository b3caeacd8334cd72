import {
  KafkaError,
  TRANSACTION_COORDINATOR,
  addOffsetsToTxn,
  addPartitionsToTxn,
  endTxn,
  findCoordinator,
  initProducerId,
  produce,
  txnOffsetCommit,
  type KafkaRecord,
} from '#kafka';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from './raw-kafka.js';
import { batchOf, record } from './requests.js';

/** The versions that Java's client sends under each protocol. */
const VERSIONS = { 1: { produce: 11, others: 4 }, 2: { produce: 12, others: 5 } } as const;

/** Connects to the broker that the one at this port names as the coordinator of transactions. */
export const connectToCoordinator = async (port: number): Promise<RawKafka> => {
  const kafka = await RawKafka.connect(port);
  let found = port;
  await untilTrue('a coordinator', async () => {
    const answer = await kafka.ask(findCoordinator, { key: 'any', keyType: TRANSACTION_COORDINATOR }, 3);
    found = answer.port;
    return answer.errorCode === KafkaError.none;
  });
  kafka.close();
  return RawKafka.connect(found);
};

/** The requests of one transactional producer. Most resolve with their error number. */
export class TransactionRequests {
  /** The number of the next record, by topic and partition. */
  private readonly sequences = new Map<string, number>();

  constructor(
    public kafka: RawKafka,
    readonly transactionalId: string,
    public producerId: number,
    public epoch: number,
    private readonly protocol: 1 | 2 = 1,
  ) {}

  static async init(
    kafka: RawKafka,
    transactionalId: string,
    { protocol = 1 as 1 | 2, transactionTimeoutMs = 60_000 } = {},
  ): Promise<TransactionRequests> {
    const answer = await kafka.ask(initProducerId, { transactionalId, transactionTimeoutMs });
    if (answer.errorCode !== KafkaError.none) throw new Error(`InitProducerId has failed with ${answer.errorCode}`);
    return new TransactionRequests(kafka, transactionalId, answer.producerId, answer.producerEpoch, protocol);
  }

  get names() {
    const { transactionalId, producerId, epoch } = this;
    return { transactionalId, producerId, epoch };
  }

  async add(topic: string, partition = 0): Promise<number> {
    const topics = [{ name: topic, partitions: [partition] }];
    return (await this.kafka.ask(addPartitionsToTxn, { ...this.names, topics })).topics[0].partitions[0].errorCode;
  }

  /** Resolves with the partition's whole answer. */
  async send(topic: string, given: string | KafkaRecord, index = 0) {
    const { transactionalId, producerId, epoch: producerEpoch, sequences } = this;
    const baseSequence = sequences.get(`${topic}/${index}`) ?? 0;
    sequences.set(`${topic}/${index}`, baseSequence + 1);
    const header = { producerId, producerEpoch, baseSequence, isTransactional: true };
    const records = batchOf([typeof given === 'string' ? record(given) : given], header);
    const topics = [{ name: topic, partitions: [{ index, records }] }];
    const request = { transactionalId, acks: -1, timeoutMs: 1000, topics };
    const [answer] = (await this.kafka.ask(produce, request, VERSIONS[this.protocol].produce)).topics[0].partitions;
    if (answer.errorCode !== KafkaError.none) sequences.set(`${topic}/${index}`, baseSequence);
    return answer;
  }

  async addGroup(groupId: string): Promise<number> {
    return (await this.kafka.ask(addOffsetsToTxn, { ...this.names, groupId })).errorCode;
  }

  /** Sends an offset of the topic's partition 0. */
  async sendOffset(groupId: string, topic: string, committedOffset: number, member = {}): Promise<number> {
    const topics = [{ name: topic, partitions: [{ partition: 0, committedOffset, committedMetadata: null }] }];
    const request = { ...this.names, ...member, groupId, topics };
    const answer = await this.kafka.ask(txnOffsetCommit, request, VERSIONS[this.protocol].others);
    return answer.topics[0].partitions[0].errorCode;
  }

  async end(how: 'commit' | 'abort'): Promise<number> {
    const request = { ...this.names, commits: how === 'commit' };
    const { errorCode, producerId, epoch } = await this.kafka.ask(endTxn, request, VERSIONS[this.protocol].others);
    if (producerId >= 0) {
      Object.assign(this, { producerId, epoch });
      this.sequences.clear();
    }
    return errorCode;
  }
}
