import type { AppendResult, LogExtent, LogTopic, TailChunk, TailOptions, Target, TopicSource } from '#command-log';
import { phraseOfTransaction, type PartitionEnd } from '#command-log';
import { TidelineError, VIEW_DEFAULTS, asGroupId, asLogTime, asOffset, asTerm, pause, unknownTopic } from '#kernel';
import type { Offset, Scheduler } from '#kernel';
import { ControlKind, decodeRecords, encodeBatch, encodeControlBatch, stampBatch, type RecordInput } from '#wire';
import { Observable } from 'rxjs';

interface Chance {
  upTo(max: number): number;
}

/** One partition. The entry at index `i` has the offset `i + 1`, and a marker or an aborted record is null. */
export class TeamPartition {
  readonly entries: { record: RecordInput | null; readonly term: number }[] = [];
  readonly listeners = new Set<() => void>();
  firstOffset = 1;
  /** The offset of a record that compaction has removed. */
  compacted = 0;
  term = 1;
  /** The count of entries before the open transaction. */
  openAt: number | null = null;
  /** Its tails get their records up to this late. */
  delayMsMax = 5;

  get stable(): number {
    return this.openAt ?? this.entries.length;
  }

  append(record: RecordInput | null): number {
    this.entries.push({ record, term: this.term });
    this.changed();
    return this.entries.length;
  }

  begin(): void {
    this.openAt = this.append(null) - 1;
  }

  end(): void {
    this.openAt = null;
    this.append(null);
  }

  /** Elects a leader that has only this many entries. */
  elect(length = this.entries.length): void {
    this.entries.length = length;
    this.term++;
    this.changed();
  }

  changed(): void {
    for (const listener of this.listeners) listener();
  }
}

/** The Kafka that nodes with `--kafka-follow` follow. */
export class TeamKafka {
  readonly topics = new Map<string, { readonly id: string; readonly partitions: TeamPartition[] }>();
  isDown = false;
  retentionMs: number | null = null;
  private created = 0;

  create(name: string, count: number): TeamPartition[] {
    const before = this.topics.get(name)?.partitions ?? [];
    const partitions = Array.from({ length: count }, () => new TeamPartition());
    this.topics.set(name, { id: `kafka-${++this.created}`, partitions });
    for (const partition of before) partition.changed();
    return partitions;
  }
}

const LATENCY_MS_MAX = 3;
const RETRY_MS = 200;
const CHUNK_RECORDS_MAX = 400;

/** One node's way to that Kafka. */
export class TeamSource implements TopicSource {
  readonly label = 'memory:9092';

  constructor(
    private readonly kafka: TeamKafka,
    private readonly io: Scheduler,
    private readonly chance: Chance,
  ) {}

  async topic(name: string): Promise<LogTopic> {
    await pause(this.io, this.chance.upTo(LATENCY_MS_MAX));
    const topic = this.kafka.topics.get(name);
    if (this.kafka.isDown) throw new TidelineError('not-ready', 'no broker answers');
    if (topic === undefined) throw new TidelineError('not-ready', `Kafka has no topic ${name}`);
    return { name, id: topic.id, partitions: topic.partitions.length, view: { kind: 'map', ...VIEW_DEFAULTS } };
  }

  /** Each partition answers at a moment of its own. */
  async ends(name: string): ReturnType<TopicSource['ends']> {
    const topic = await this.topic(name);
    const ends = this.kafka.topics.get(name)!.partitions.map(async (partition) => {
      await pause(this.io, this.chance.upTo(LATENCY_MS_MAX));
      return { stable: asOffset(partition.stable), written: asOffset(partition.entries.length), term: partition.term };
    });
    return { topic, ends: await Promise.all(ends) };
  }

  async extent(target: Target): Promise<LogExtent> {
    const { firstOffset, stable } = await this.partitionOf(target);
    return { firstOffset: asOffset(firstOffset), lastOffset: asOffset(stable) };
  }

  async append(target: Target, batch: Buffer): Promise<AppendResult> {
    const partition = await this.partitionOf(target);
    const offsets = decodeRecords(batch).map((record) => asOffset(partition.append(record)));
    return { firstOffset: offsets[0], lastOffset: offsets.at(-1)!, logTime: asLogTime(0), duplicate: false };
  }

  tail({ topic, id, partition: number }: Target, from: Offset, { resumed }: TailOptions = {}): Observable<TailChunk> {
    const { kafka, io, chance } = this;
    return new Observable((subscriber) => {
      const partition = kafka.topics.get(topic)!.partitions[number] ?? new TeamPartition();
      let [next, term, held, isScheduled] = [from as number, resumed?.term ?? 0, 0, false];
      const schedule = (): void => {
        if (!isScheduled) io.after(kafka.isDown ? RETRY_MS : chance.upTo(partition.delayMsMax), fetch);
        isScheduled = true;
      };
      const refuse = (details: Record<string, number>): void =>
        subscriber.error(new TidelineError('offset-out-of-range', 'out of range', { details }));
      const fetch = (): void => {
        isScheduled = false;
        const { entries, stable, firstOffset } = partition;
        if (subscriber.closed || held > 2) return;
        if (kafka.isDown) return schedule();
        if (kafka.topics.get(topic)?.id !== id) return subscriber.error(unknownTopic(topic));
        const shared = term === 0 ? entries.length : entries.findLastIndex((entry) => entry.term <= term) + 1;
        if (shared < next - 1) return refuse({ divergedAfter: shared });
        if (next < firstOffset) return refuse({ logStartOffset: firstOffset });
        const last = Math.min(stable, next + Math.floor(chance.upTo(CHUNK_RECORDS_MAX)));
        const hasGaps = partition.compacted >= next && partition.compacted <= last;
        const batches = entries.slice(next - 1, last).map((entry) => {
          const batch = entry.record
            ? encodeBatch([entry.record], { createTime: 0 })
            : encodeControlBatch(ControlKind.TimeRecord, Buffer.alloc(0), 0);
          term = entry.term;
          stampBatch(batch, {
            firstOffset: asOffset(next++),
            term: asTerm(term),
            logTime: asLogTime(0),
            group: asGroupId(0),
          });
          return batch;
        });
        if (batches.length === 0) return;
        held++;
        const release = (): void => {
          held--;
          schedule();
        };
        subscriber.next({
          batches: Buffer.concat(batches),
          nextOffset: asOffset(next),
          commitOffset: asOffset(stable),
          hasGaps,
          release,
        });
        schedule();
      };
      partition.listeners.add(schedule);
      schedule();
      return () => partition.listeners.delete(schedule);
    });
  }

  async retentionMsOf(): Promise<number | null> {
    return this.kafka.retentionMs;
  }

  async openTransactionOf({ partition }: Target, { stable }: Pick<PartitionEnd, 'stable'>): Promise<string> {
    return phraseOfTransaction(partition, { offset: stable });
  }

  problemOf(): null {
    return null;
  }

  async close(): Promise<void> {}

  private async partitionOf({ topic, partition }: Target): Promise<TeamPartition> {
    await this.topic(topic);
    return this.kafka.topics.get(topic)!.partitions[partition];
  }
}
