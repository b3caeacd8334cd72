import { readBatches, recordsOf, type KafkaRecord } from '#kafka';
import { TidelineError, type Scheduler } from '#kernel';
import { limitsOf } from '../sink-topic.js';
import type { BatchAnswer, SinkNames, SinkPosition, SinkWriter, TopicSink } from '../topic-sink.js';

export interface MemoryTopic {
  readonly id: string;
  readonly configs: Record<string, string>;
  /** The committed records of each partition, and its next offset. */
  readonly partitions: { records: KafkaRecord[]; end: number }[];
  /** The offsets of the sink's group. */
  positions: Map<number, SinkPosition>;
  /** The offsets of other groups in the first partition, by their ids. */
  readonly others: Map<string, SinkPosition>;
}

/** A call takes effect on the server's scheduler, so it outlives a caller that dies. */
interface Schedulers {
  readonly server: Scheduler;
  readonly client: Scheduler;
}

type Call = <T>(name: string, work: () => T) => Promise<T>;

const DEFAULTS = { 'max.message.bytes': '1048588' };

/** Returns why the topic refuses the record at this index of its batch, or null. */
const faultOf = ({ configs }: MemoryTopic, { key, offset, timestamp }: KafkaRecord, index: number): string | null => {
  if (offset !== index || (key === null && limitsOf(configs).isCompacted)) return 'it is invalid there';
  const aheadMsMax = Number(configs['message.timestamp.after.max.ms'] ?? Infinity);
  return timestamp > Date.now() + aheadMsMax ? 'its timestamp is beyond message.timestamp.after.max.ms' : null;
};

/** A Kafka cluster in memory, as far as a `TopicSink` can tell. */
export class MemoryKafka {
  readonly topics = new Map<string, MemoryTopic>();
  /** The number of calls, by their names. */
  readonly work: Record<string, number> = {};
  /** While it is set, each call fails with it and has no effect. */
  failure: TidelineError | null = null;
  latencyMs: () => number = () => 1;
  /** Whether the caller gets an error at once, while its request is still on the way. */
  losesAnswer: () => boolean = () => false;
  /** Whether a refusal names the records at fault. */
  namesCulprits = true;
  /** Returns the throttle time of a write of this size. */
  throttleMs: (bytes: number) => number = () => 0;
  onCommitted: (record: KafkaRecord, partition: number) => void = () => undefined;
  private readonly epochs = new Map<string, number>();
  private topicsMade = 0;

  /** Replaces any topic of that name. */
  create(name: string, count: number, configs: Readonly<Record<string, string>> = {}): MemoryTopic {
    const partitions = Array.from({ length: count }, () => ({ records: [], end: 0 }));
    const topic = {
      id: `topic-${++this.topicsMade}`,
      configs: { ...configs },
      partitions,
      positions: new Map(),
      others: new Map(),
    };
    this.topics.set(name, topic);
    return topic;
  }

  sink(names: SinkNames, schedulers: Schedulers): TopicSink {
    const { topic: name } = names;
    let isClosed = false;
    const call: Call = (what, work) =>
      isClosed ? Promise.reject(new TidelineError('shutting-down', 'closed')) : this.call(schedulers, what, work);
    return {
      describe: () =>
        call('describe', () => {
          const topic = this.topics.get(name);
          if (topic === undefined) return null;
          const limits = limitsOf({ ...DEFAULTS, ...topic.configs });
          return { id: topic.id, partitions: topic.partitions.length, ...limits };
        }),
      create: (count, configs) =>
        call('create', () => void (this.topics.has(name) || this.create(name, count, configs))),
      claim: () => call('claim', () => this.writer(names, call)),
      positions: (count) =>
        call('positions', () => new Map([...(this.topics.get(name)?.positions ?? [])].filter(([i]) => i < count))),
      hasRecords: () => call('hasRecords', () => this.topics.get(name)?.partitions.some(({ end }) => end > 0) ?? false),
      positionsOfOthers: (matches) =>
        call('positionsOfOthers', () =>
          [...(this.topics.get(name)?.others ?? [])].flatMap(([id, position]) => (matches(id) ? position : [])),
        ),
      close: () => void (isClosed = true),
    };
  }

  private writer({ topic: name, id }: SinkNames, call: Call): SinkWriter {
    const epoch = (this.epochs.get(id) ?? 0) + 1;
    this.epochs.set(id, epoch);
    const open: { topic: MemoryTopic; partition: number; records: KafkaRecord[] }[] = [];
    const claimed = (): MemoryTopic => {
      if (this.epochs.get(id) !== epoch) throw new TidelineError('not-ready', 'the producer is fenced');
      if (!this.topics.has(name)) throw new TidelineError('not-ready', 'there is no such topic');
      return this.topics.get(name)!;
    };
    const append = (partition: number, bytes: Buffer, records: KafkaRecord[]): BatchAnswer => {
      const topic = claimed();
      if (bytes.length > limitsOf({ ...DEFAULTS, ...topic.configs }).batchBytesMax)
        return { refusal: 'it is larger than max.message.bytes', culprits: new Map() };
      const faults = records.flatMap((record, i) => {
        const fault = faultOf(topic, record, i);
        return fault === null ? [] : [[i, fault] as const];
      });
      if (faults.length > 0) return { refusal: faults[0][1], culprits: new Map(this.namesCulprits ? faults : []) };
      open.push({ topic, partition, records });
      return { offset: (topic.partitions[partition].end += records.length) - records.length };
    };
    const commit = (moved: ReadonlyMap<number, SinkPosition>): void => {
      const { positions } = claimed();
      for (const [partition, position] of moved) positions.set(partition, position);
      for (const { topic, partition, records } of open.splice(0))
        for (const record of records) {
          topic.partitions[partition].records.push(record);
          this.onCommitted(record, partition);
        }
    };
    return {
      stamp: () => ({ isTransactional: true }),
      write: async (batches) => {
        const records = await Promise.all(
          Array.from(batches.values(), (bytes) => recordsOf([...readBatches(bytes)][0])),
        );
        return call('write', () => ({
          answers: new Map(Array.from(batches, ([to, bytes], i) => [to, append(to, bytes, records[i])])),
          throttleMs: this.throttleMs([...batches.values()].reduce((sum, { length }) => sum + length, 0)),
        }));
      },
      commit: (moved) => call('commit', () => commit(moved)),
    };
  }

  private call<T>({ server, client }: Schedulers, name: string, work: () => T): Promise<T> {
    this.work[name] = (this.work[name] ?? 0) + 1;
    return new Promise((resolve, reject) => {
      if (this.losesAnswer()) reject(new TidelineError('connection-lost', 'the connection ended'));
      server.after(this.latencyMs(), () => {
        try {
          if (this.failure !== null) throw this.failure;
          const result = work();
          client.after(this.latencyMs(), () => resolve(result));
        } catch (error) {
          client.after(this.latencyMs(), () => reject(error));
        }
      });
    });
  }
}
