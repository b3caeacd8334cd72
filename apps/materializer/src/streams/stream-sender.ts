import { TidelineError, asOffset, isTidelineError } from '#kernel';
import { comparePlaces, type RemovalPlace } from '#maps';
import {
  STREAM_SIZES,
  batchOfFailure,
  byPlace,
  bytesOfRecord,
  failureMarkOf,
  textOfFailure,
  unpackedFailure,
} from '#views';
import type { FullHosts, OutboxItem, OutboxRound, StreamOutbox } from '#views';
import type { StreamDefinition, StreamProjection, StreamRecord, TopicWriters } from '#views';
import { encodeFailure, encodeSendTimes, sequenceAfter, streamWriterOf } from '#wire';
import { Forwarder, type ForwardTarget, type Lane, type Outbox } from '../partition/sending/forwarder.js';
import { REPLACED, type PartitionHost, type StreamPartition } from '../partition/hosted-partition.js';
import { PositionWaiters, type PositionCallback } from '../partition/position-waiters.js';
import type { SenderLead } from './sender-lead.js';
import type { TableRows } from './table-rows.js';

/** A batch ends with the event that reaches this size. */
const BATCH_BYTES = 1024 * 1024;
/**
 * The bytes that a partition still sends to each partition on a host at `--memory-max`. The last accepted writes then arrive, and reads
 * that wait for them go on.
 */
const IN_FLIGHT_BYTES = 1024 * 1024;
/** About how many bytes a record takes beside its contents, while it waits in the next stream. */
const WAITING_RECORD_BYTES = 40;
const ERROR_CHARS_MAX = 512;

const FAILED_ELSEWHERE = 'the event has failed on another node';
const FAILED_IN_SPLIT = 'the event has failed while the target was split';

const bytesOf = (records: readonly StreamRecord[]): number =>
  records.reduce((sum, record) => sum + bytesOfRecord(record), 0);

/** Returns the items of the lane's next batch. It has all records of each of its events, since a bookmark cannot stand between them. */
const nextBatchOf = ({ items, from }: Lane<OutboxItem>, recordsMax: number): readonly OutboxItem[] => {
  let end = from;
  for (let bytes = 0; end < items.length; bytes += bytesOfRecord(items[end++].record)) {
    const isFull = end - from >= recordsMax || bytes >= BATCH_BYTES;
    if (isFull && comparePlaces(items[end - 1], items[end]) < 0) break;
  }
  return items.slice(from, end);
};

/** A sender looks up rows in the cluster's views, and asks whether their hosts are full. */
export interface SenderViews {
  readonly rows: TableRows;
  readonly fullHosts: FullHosts;
  readonly writers: TopicWriters;
  /** Resolves when the tables that the stream looks up have the rows that follow from every acknowledged write. */
  drainTables(stream: StreamDefinition): Promise<void>;
}

/**
 * Appends the records of one partition of a stream to its topic, and completes them by its lookups. A second sender appends the
 * late events to the topic of `lateTo`, as they are.
 *
 * Hosts may see different rows, or settings of the topic, and the bookmark decides whose batch counts. So a failure is decided there too: a host moves the bookmark
 * to the event's failure mark, and whichever host finds that mark lists the failure in the source's log before it passes the event.
 */
export class StreamSender implements Outbox<OutboxItem, OutboxRound> {
  private readonly stream: StreamProjection;
  private readonly outbox: StreamOutbox;
  private readonly isForLate: boolean;
  private readonly forwarder: Forwarder<OutboxItem, OutboxRound>;
  /** Readers wait for a number of released records as they would for an offset. */
  private readonly waiters: PositionWaiters;
  private reportedFailures = 0;
  /** Whether the last round did not take all records that there were. */
  private hasLeftSome = false;
  /** The bytes sent to each partition of the target since one of its hosts is full. */
  private readonly bytesToFull = new Map<number, number>();
  /** The drain of the tables for this round. It begins after all events of the round were written, so its batches share it. */
  private tablesDrained: Promise<void> | null = null;

  constructor(
    private readonly hosted: StreamPartition,
    private readonly identity: ForwardTarget,
    private readonly host: PartitionHost,
    private readonly views: SenderViews,
    private readonly lead: SenderLead,
  ) {
    this.stream = hosted.stream;
    this.isForLate = identity.topic === this.stream.definition.lateTo;
    this.outbox = this.isForLate ? this.stream.lateOutbox : this.stream.outbox;
    this.waiters = new PositionWaiters(host.clock, host.scheduler);
    this.forwarder = new Forwarder(hosted, this, identity, host);
    hosted.subscriptions.add(() => this.waiters.failAll(REPLACED));
  }

  /** Calls back when the records that are in the outbox now have arrived. */
  drain(timeoutMs: number, done: PositionCallback): void {
    if (!this.mayHaveMore) return done(null);
    this.waiters.add(asOffset(this.outbox.added), timeoutMs, done);
    this.forwarder.loop.hurry();
  }

  get mayHaveMore(): boolean {
    return this.outbox.oldest !== undefined;
  }

  get isBehind(): boolean {
    return this.mayHaveMore && (this.isAwaited || this.hosted.backlog.isPaused.value || this.hasLeftSome);
  }

  get isAwaited(): boolean {
    return this.waiters.size > 0;
  }

  collect(partitions: number): Iterator<void, OutboxRound> {
    const { outbox } = this;
    const round = outbox.round(partitions);
    this.tablesDrained = null;
    this.hasLeftSome = outbox.released + round.count < outbox.added;
    return { next: () => ({ done: true, value: round }) };
  }

  partitionOf(item: OutboxItem, partitions: number): number {
    return this.outbox.partitionOf(item, partitions);
  }

  release(round: OutboxRound): void {
    const { outbox } = this;
    outbox.release(round);
    this.waiters.reached(asOffset(outbox.released));
    this.hosted.resumeWithRoom();
  }

  async append(lane: Lane<OutboxItem>): Promise<number | null> {
    if (this.tellsTime) await this.lead.untilRoom();
    if (this.forwarder.isStopped) return null;
    // A late event has reached a fold, so it has a key.
    if (!this.isForLate && (this.stream.definition.chain.hasLookups || this.needsKeys)) return this.appendOrFail(lane);
    const items = nextBatchOf(lane, STREAM_SIZES.batchRecords);
    const records = items.map(({ record }) => record);
    return this.send(lane, records, items, items.at(-1)!);
  }

  /** Whether a later stream needs the send times of the records. With `delayMs`, one that is added later could not estimate them. */
  private get tellsTime(): boolean {
    const { clock, definition } = this.stream;
    const { graph } = this.views.writers;
    return (
      !this.isForLate &&
      clock !== null &&
      (graph.leadsToState(definition.target) || graph.delayMsUpTo(definition.topic) > 0)
    );
  }

  /** No gateway sees these records, so the limit on memory is checked here. @throws (rejects) TidelineError `storage-full` */
  private async send(
    { writer, partition }: Lane<OutboxItem>,
    records: readonly StreamRecord[],
    origins: readonly OutboxItem[],
    last: OutboxItem,
  ): Promise<number | null> {
    const refusal = this.views.fullHosts.refusalOf({ topic: this.identity.topic, partition });
    const sent = this.bytesToFull.get(partition) ?? 0;
    if (refusal === null) this.bytesToFull.delete(partition);
    else if (sent >= IN_FLIGHT_BYTES && records.some(({ value }) => value !== null)) throw refusal;
    else this.bytesToFull.set(partition, sent + bytesOf(records));
    if (!this.tellsTime || records.length === 0) return (await writer.append(records, last)) ? records.length : null;
    const times = origins.map(({ sendTime }) => sendTime);
    const isAnnounced = await writer.appendBatch((from, number) => encodeSendTimes(times, number, { from, to: last }));
    if (!isAnnounced || this.forwarder.isStopped || !(await writer.append(records, last))) return null;
    this.lead.sent(
      times.reduce((a, b) => Math.max(a, b)),
      bytesOf(records) + records.length * WAITING_RECORD_BYTES,
    );
    return records.length;
  }

  /** A failure mark still counts when a fence has frozen it, since a host may have listed that failure. */
  async afterSplits(
    items: readonly OutboxItem[],
    frozen: readonly (readonly RemovalPlace[])[],
  ): Promise<readonly OutboxItem[]> {
    const { outbox } = this;
    let left = items;
    for (const bookmarks of frozen) {
      const partitions = bookmarks.length;
      for (const [partition, bookmark] of bookmarks.entries()) {
        if (left.length === 0 || comparePlaces(bookmark, failureMarkOf(left[0])) < 0) continue;
        const isMarked = (item: OutboxItem): boolean =>
          comparePlaces(bookmark, failureMarkOf(item)) === 0 && outbox.partitionOf(item, partitions) === partition;
        if (!left.some(isMarked)) continue;
        await this.report({ error: FAILED_IN_SPLIT, items: outbox.filter(isMarked) }, { partition, partitions });
        left = left.filter((item) => !isMarked(item));
      }
    }
    return left;
  }

  private get needsKeys(): boolean {
    const { target } = this.stream.definition;
    return this.host.log.topics.some(({ name, compaction }) => name === target && compaction?.needsKeys);
  }

  /** Returns the records of each event, or why it has none. */
  private async resultsOf(events: readonly (readonly OutboxItem[])[]): Promise<(readonly StreamRecord[] | string)[]> {
    const { chain, target } = this.stream.definition;
    let results: (readonly StreamRecord[] | string)[] = events.map((items) => items.map(({ record }) => record));
    if (chain.hasLookups) {
      await (this.tablesDrained ??= this.views.drainTables(this.stream.definition).catch((error: unknown) => {
        this.tablesDrained = null;
        throw error;
      }));
      const lookups = chain.lookUp(events.map((items) => items.map(({ waiting }) => waiting!)));
      let step = lookups.next();
      while (step.done !== true) step = lookups.next(await this.views.rows.read(step.value));
      results = step.value;
    }
    if (!this.needsKeys) return results;
    const keyless = `topic ${target} is compacted, so every record needs a key`;
    return results.map((each) => (typeof each !== 'string' && each.some(({ key }) => key === null) ? keyless : each));
  }

  /**
   * Looks up the lane's next events, and sends or lists them one after the other. Each failure ends a batch, and the results serve the
   * batches behind it too: looking the rest up again would cost a burst of failures the square of its size.
   */
  private async appendOrFail(lane: Lane<OutboxItem>): Promise<number | null> {
    const { writer } = lane;
    const events = byPlace(nextBatchOf(lane, STREAM_SIZES.lookupRecords));
    const results = await this.resultsOf(events);
    let sent: number | null = null;
    for (let at = 0, bytes = 0; at < events.length && bytes < BATCH_BYTES && !this.forwarder.isStopped; sent ??= 0) {
      const [place] = events[at];
      const first = results[at];
      const isMarked = comparePlaces(writer.bookmark!, failureMarkOf(place)) === 0;
      if (isMarked || typeof first === 'string') {
        const failure = { error: typeof first === 'string' ? first : FAILED_ELSEWHERE, items: events[at++] };
        if (!isMarked) this.assertMayFail(failure);
        if (!isMarked && !(await writer.append([], failureMarkOf(place)))) break;
        try {
          await this.report(failure, lane);
        } catch (error) {
          // Another host is listing the same failure. As an error of the sender, that would pause the stream for up to seconds.
          if (isTidelineError(error, 'condition-failed')) break;
          throw error;
        }
        // The mark of a next failure moves the bookmark past this event as well.
        if (typeof results[at] !== 'string' && !(await writer.append([], place))) break;
        continue;
      }
      const from = at;
      const complete: (readonly StreamRecord[])[] = [];
      for (; at < events.length && bytes < BATCH_BYTES; at++) {
        const result = results[at];
        if (typeof result === 'string') break;
        bytes += bytesOf(result);
        complete.push(result);
      }
      const origins = complete.flatMap((records, i) => records.map(() => events[from + i][0]));
      const count = await this.send(lane, complete.flat(), origins, events[at - 1][0]);
      if (count === null) break;
      sent = (sent ?? 0) + count;
    }
    return sent;
  }

  /** An event that may not become a dead letter stays in the outbox, and is tried again. @throws TidelineError `view-halted` */
  private assertMayFail({ error, items }: Failure): void {
    const { stream } = this;
    const unlisted = Math.max(0, this.reportedFailures - stream.listedFailures);
    const hasRoom = stream.hasRoomFor(unlisted + 1, bytesOf(items.map(({ record }) => record)));
    if (hasRoom && stream.definition.onError !== 'halt') return;
    const why = hasRoom ? '' : ', and no more skipped events are kept';
    const key = items[0].record.key?.toString() ?? null;
    const quoted = textOfFailure(stream.definition.boundary.sources, key, unpackedFailure(error));
    throw new TidelineError('view-halted', `the event at offset ${items[0].offset} fails${why}: ${quoted}`);
  }

  /** Appends the failure to the source's log, unless another host has. */
  private async report(
    { error, items }: Failure,
    to: Pick<Lane<OutboxItem>, 'partition' | 'partitions'>,
  ): Promise<void> {
    const { log, bookmarks } = this.host;
    const { target: source } = this.hosted;
    const [{ time, rank }] = items;
    const writer = streamWriterOf(this.identity.writer, to.partition, to.partitions);
    const failure = { error: error.slice(0, ERROR_CHARS_MAX), records: batchOfFailure(items) };
    const last = await bookmarks!.bookmark(source, writer);
    if (comparePlaces(last, { time, rank }) >= 0) return;
    const next = { sequence: sequenceAfter(last), time, rank };
    await log.append(source, encodeFailure(this.stream.definition.name, failure, writer, next));
    this.reportedFailures++;
  }
}

interface Failure {
  readonly error: string;
  /** The records of the event that go to one partition. */
  readonly items: readonly OutboxItem[];
}
