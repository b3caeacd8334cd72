import { asOffset, type Offset } from '#kernel';
import type { LogExtent, Target } from '#command-log';
import type { User } from '../access/user.js';
import { newLogStart } from '../service/records/record-reader.js';
import { KafkaError, fetchErrorNumberOf } from './errors.js';
import type { FetchedBatch } from './fetched-batches.js';
import type { KafkaServer } from './kafka-server.js';
import { kafkaBoundOf } from './log-starts.js';
import type { PageReader } from './shared-pages.js';

export interface Room {
  /** The bytes that the answer may still take. */
  readonly bytes: number;
  /** Whether the answer has no records yet. Its first batch may exceed every limit, or its reader could never pass that batch. */
  readonly isEmpty: boolean;
}

/** Reads one partition for one request, and holds the records found so far. */
export class PartitionRead implements PageReader {
  errorCode: number = KafkaError.none;
  /** At the end of the log, this is the offset after the last record, because clients compute their lag from it. */
  highWatermark = -1;
  /** The end with the records of open transactions, once `findOpenEnd` has found it. */
  openEnd = -1;
  logStartOffset = -1;
  /** The next offset to read. It skips Raft's own entries. */
  next: Offset;
  bytes = 0;
  /** Whether the partition has more records than fit into the answer. */
  isFull = false;
  /** Whether the answer must have no records, because the consumer's group has not finished the partition's parent. */
  isHeld = false;
  /** The batches found so far. They are parts of shared pages. */
  readonly records: Buffer[] = [];
  readonly arrivedAt: number;
  extent: LogExtent | null = null;
  /** The offset after the last record found, or the one that was asked for. */
  private recordsEnd: number;
  /** The offset after the last one that readers got, if the consumer is beyond that. */
  private stableEnd: Offset | null = null;
  private readonly partition: string;

  constructor(
    private readonly server: KafkaServer,
    private readonly user: User,
    readonly target: Target,
    private readonly asked: { readonly fetchOffset: number; readonly partitionMaxBytes: number },
  ) {
    this.partition = `${target.id ?? target.topic}/${target.partition}`;
    this.arrivedAt = server.pages.tick();
    this.recordsEnd = asked.fetchOffset;
    this.next = server.emptyRanges.skipFrom(this.partition, asOffset(Math.max(1, asked.fetchOffset)));
  }

  /** The offset to wait for. Consumers share a poll of the log, so one that has begun among open records must not move it there. */
  get awaited(): Offset {
    return this.stableEnd ?? this.next;
  }

  /** Whether waiting could add nothing. */
  get isDone(): boolean {
    return this.isFull || this.errorCode !== KafkaError.none;
  }

  /** Adds the available records that fit, without waiting. */
  async run(room: Room): Promise<void> {
    try {
      await this.readWithin(room);
    } catch (error) {
      // The records found so far are sent, and the next fetch meets the error.
      if (this.bytes > 0) this.isFull = true;
      else this.errorCode = fetchErrorNumberOf(error);
    }
  }

  private async readWithin(room: Room): Promise<void> {
    const { server, user, target } = this;
    const bytesMax = Math.min(this.asked.partitionMaxBytes, this.bytes + room.bytes);
    try {
      if (this.isHeld || (this.bytes >= bytesMax && !room.isEmpty)) await this.findEnd();
      else while (!this.isFull) if (await this.readPage(bytesMax, room.isEmpty)) return;
    } catch (error) {
      // Offset 0 stands for the beginning of the log, also once that is trimmed. Programs written for 0.3.0 rely on that.
      const moved = this.recordsEnd === 0 ? newLogStart(error, this.next) : null;
      if (moved === null) throw error;
      this.next = moved;
      await this.readWithin(room);
      if (this.bytes > 0 || this.isFull) return;
      // If all records are deleted, none would take the consumer from 0 to the end. The error lets it reset its position.
      if (kafkaBoundOf(await server.services.records.earliest(user, target, { effects: true })) > 0) throw error;
    }
  }

  /** Whether the log is known to end at `next`, so that it need not be read. It then fills in the offsets of the answer. */
  isQuiet(): boolean {
    const { server, user, target, next } = this;
    const start = server.fetchWaiters.startIfQuiet(target, next);
    if (start === null || start > next || !user.may('read', target.topic)) return false;
    this.logStartOffset = start;
    this.highWatermark = this.recordsEnd;
    return true;
  }

  /** Begins to convert the records that the consumer will ask for next, if this answer leaves some. */
  readAhead(): void {
    if (this.isFull && this.next < this.highWatermark)
      this.server.pages.readAhead(this.target, this.next, this.asked.partitionMaxBytes);
  }

  /** Finds both ends as ListOffsets gives them. The stable end comes last, so that a write between the two does not look like an open one. */
  async findOpenEnd(): Promise<void> {
    if (this.errorCode !== KafkaError.none) return;
    const { user, target } = this;
    const { records, recordsEnd } = this.server.services;
    try {
      this.openEnd = kafkaBoundOf(await records.latestMarked(user, target, { hasOpen: true }));
      this.highWatermark = kafkaBoundOf(await recordsEnd.withMarkers(user, target));
    } catch (error) {
      this.errorCode = fetchErrorNumberOf(error);
      this.records.length = 0;
    }
  }

  /** Finds the offsets of a partition for whose records there is no room. */
  private async findEnd(): Promise<void> {
    const { server, user, target } = this;
    this.highWatermark = kafkaBoundOf(await server.services.recordsEnd.withMarkers(user, target));
    this.logStartOffset = await server.logStarts.of(target);
    this.isFull = !this.isHeld;
  }

  /** Returns whether the end of the log is reached. */
  private async readPage(bytesMax: number, isFirst: boolean): Promise<boolean> {
    const { user, target, next: from } = this;
    const { pages, emptyRanges } = this.server;
    user.allowAll('read', target.topic);
    const page = await pages.pageAt(this, from, this.asked.partitionMaxBytes);
    // The user's rights may have changed during the read.
    user.allowAll('read', target.topic);
    // A shared page may be older than the request.
    const commitOffset = Math.max(page.commitOffset, this.extent?.lastOffset ?? 0);
    const logStartOffset = this.extent?.firstOffset ?? Infinity;
    this.logStartOffset = logStartOffset <= from ? logStartOffset : Math.min(page.logStartOffset, from);
    this.highWatermark = commitOffset + 1;
    this.stableEnd = from > commitOffset + 1 ? asOffset(commitOffset + 1) : null;
    for (const batch of page.batches) {
      if (batch.lastOffset < from || this.take(batch, bytesMax, isFirst)) continue;
      this.isFull = true;
      return false;
    }
    pages.cache.markRead(page);
    const quietFrom = this.next;
    this.next = asOffset(Math.max(from, page.nextOffset));
    if (this.next > quietFrom) emptyRanges.add(this.partition, { from: quietFrom, next: this.next });
    const isAtEnd = page.nextOffset > commitOffset || page.nextOffset <= from;
    if (isAtEnd) this.highWatermark = this.recordsEnd;
    return isAtEnd;
  }

  private take({ bytes, lastOffset }: FetchedBatch, bytesMax: number, isFirst: boolean): boolean {
    if (this.bytes + bytes.length > bytesMax && !(isFirst && this.bytes === 0)) return false;
    this.records.push(bytes);
    this.bytes += bytes.length;
    this.recordsEnd = this.next = asOffset(lastOffset + 1);
    return true;
  }
}
