import { TailLineage } from '#client/internal';
import { TidelineError, ancestryOf, asOffset, type Offset } from '#kernel';
import { BATCH_HEADER_BYTES, batchIsControl, batchLastOffset, batchLength, decodeRecords, type LogRecord } from '#wire';
import type { LogTopic, TailChunk } from '#command-log';
import { checkPartition, partitionsOf } from '#view-reads';
import { catchError, tap, type Observable } from 'rxjs';
import type { User } from '../../access/user.js';
import { ReaderStream, type StreamParts } from './reader-stream.js';
import { allowReading, filterOf, type RecordQuery } from '../records/record-filter.js';
import { newLogStart, type RecordReader } from '../records/record-reader.js';
import type { StreamPosition, StreamStart } from './stream-position.js';
import { type TopicDirectory } from '../topic-directory.js';

export interface TailRequest extends RecordQuery {
  readonly topic: string;
  /** Null tails all partitions, merged in arrival order. */
  readonly partition: number | null;
  readonly start: StreamStart;
  /** See `FormOptions`. */
  readonly effects?: boolean;
  /** The position that the reader has reached; it wins over `start` for the partitions it names. */
  readonly after: StreamPosition | null;
}

export interface TailedRecord {
  readonly partition: number;
  readonly record: LogRecord;
}

const CREDIT_BYTES_MIN = 64 * 1024;

/** The records of a topic as they are committed, of one partition or of all of them. */
export class TailStream extends ReaderStream<TailChunk, TailedRecord> {
  private readonly filter: ReturnType<typeof filterOf>;
  /** Null for a tail of one partition. */
  private lineage: TailLineage | null = null;
  private creditBytes = 0;

  private constructor(
    protected override readonly parts: StreamParts & {
      readonly topics: TopicDirectory;
      readonly records: RecordReader;
    },
    private readonly request: TailRequest,
  ) {
    super(parts);
    this.filter = filterOf(request);
  }

  /** @throws (rejects) `forbidden` · `unknown-topic` · `unknown-partition` · `bad-request` · `overloaded` */
  static async start(parts: TailStream['parts'], user: User, request: TailRequest): Promise<TailStream> {
    const stream = new TailStream(parts, request);
    stream.open('tails', user, () => allowReading(user, request.topic, request));
    try {
      await stream.subscribe();
    } catch (error) {
      stream.end(null);
      throw error;
    }
    return stream;
  }

  private async subscribe(): Promise<void> {
    const { topics, limits } = this.parts;
    const topic = await topics.topic(this.request.topic);
    const partitions = partitionsAsked(topic, this.request);
    const starts = await Promise.all(
      partitions.map(async (partition) => ({ partition, from: await this.startOf(topic, partition) })),
    );
    // The more streams are open, the less each reads ahead.
    const allCreditBytes = Math.min(limits.tailCreditBytes, limits.requestMemory / 4 / this.parts.streams.count);
    this.creditBytes = Math.max(CREDIT_BYTES_MIN, Math.floor(allCreditBytes / partitions.length));
    if (this.request.partition !== null) return this.followAll(starts);
    this.lineage = new TailLineage(new Map(starts.map(({ partition, from }) => [partition, from])));
    this.followAll(this.lineage.due(topic));
    this.whileOpen(topics.changes.subscribe(() => this.followChildren()));
  }

  private followAll(starts: readonly { readonly partition: number; readonly from: Offset }[]): void {
    const { after, start } = this.request;
    for (const { partition, from } of starts) {
      this.reached.set(partition, asOffset(from - 1));
      const seen = after?.get(partition);
      const isFromEarliest = seen === undefined ? start.kind === 'earliest' : seen === 0;
      this.follow(partition, this.chunksOf(partition, from, { creditBytes: this.creditBytes, isFromEarliest }));
    }
  }

  /** Opens the children of the partitions that the reader has taken up to their fences. */
  private followChildren(): void {
    const topic = this.parts.topics.known(this.request.topic);
    if (topic?.splits === undefined || this.lineage === null) return;
    for (const [partition, offset] of this.reached) this.lineage.reached(partition, offset + 1);
    this.followAll(this.lineage.due(topic));
  }

  private startOf(layout: LogTopic, partition: number): Promise<Offset> {
    const { after, start, topic } = this.request;
    const seen = after?.get(partition);
    if (seen !== undefined) return Promise.resolve(asOffset(seen + 1));
    // A reader whose position lacks a child has seen nothing of it.
    const ancestry = ancestryOf(layout, partition);
    if (ancestry.some(({ parent }) => after?.has(parent))) return Promise.resolve(asOffset(ancestry[0].fence + 1));
    return this.parts.records.startOffset({ topic, partition }, start);
  }

  /** Restarts at the log's new start if a tail from `earliest` is trimmed before its first chunk. */
  private chunksOf(
    partition: number,
    from: Offset,
    options: { readonly creditBytes: number; readonly isFromEarliest: boolean },
  ): Observable<TailChunk> {
    let isNew = options.isFromEarliest;
    const { topic, raw, effects } = this.request;
    return this.parts.records.tail({ topic, partition }, from, { creditBytes: options.creditBytes, raw, effects }).pipe(
      tap(() => (isNew = false)),
      catchError((error) => {
        const moved = isNew ? newLogStart(error, from) : null;
        if (moved === null) throw error;
        this.reached.set(partition, asOffset(moved - 1));
        this.followChildren();
        return this.chunksOf(partition, moved, options);
      }),
    );
  }

  protected override bytesOf({ batches }: TailChunk): number {
    return batches.length;
  }

  protected override *itemsOf(partition: number, { batches, nextOffset }: TailChunk): Generator<TailedRecord> {
    let seen = this.reached.get(partition)!;
    const see = (offset: Offset): void => {
      if (offset > seen) this.reached.set(partition, (seen = offset));
    };
    for (let at = 0; batches.length - at >= BATCH_HEADER_BYTES; at += batchLength(batches, at)) {
      const last = batchLastOffset(batches, at);
      if (last <= seen) continue;
      if (!batchIsControl(batches, at)) {
        for (const record of decodeRecords(batches, at)) {
          if (record.offset <= seen) continue;
          see(record.offset);
          if (this.filter.wants(record)) yield { partition, record };
        }
      }
      see(last);
    }
    see(asOffset(nextOffset - 1));
    this.followChildren();
  }
}

/** @throws TidelineError `unknown-partition` · `bad-request` */
const partitionsAsked = (topic: LogTopic, request: TailRequest): number[] => {
  const { partition, after, start } = request;
  for (const named of after?.keys() ?? []) checkPartition(topic, named);
  if (partition !== null) {
    checkPartition(topic, partition);
    return [partition];
  }
  if (topic.partitions > 1 && after === null && start.kind === 'offset' && start.offset > 0) {
    throw new TidelineError('bad-request', `topic ${topic.name} has several partitions: from=OFFSET needs partition`, {
      details: { parameter: 'from' },
    });
  }
  return partitionsOf(topic);
};
