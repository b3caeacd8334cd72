import type { TailChunk } from '#command-log';
import type { ResponseOf, fetch } from '#kafka';
import { TidelineError, asOffset, retryDelayMs, logTimeNow, type Clock, type Offset, type Scheduler } from '#kernel';
import type { Subscriber } from 'rxjs';
import { CommittedRecords, kafkaOffsetOf } from './committed-records.js';
import type { KafkaTopic } from './topics.js';

/** Bytes per partition in a response. Converting this much blocks the event loop for some milliseconds. */
const PARTITION_BYTES_MAX = 1024 * 1024;
const RETRY_DELAYS = { minMs: 100, maxMs: 5_000 };
/** A change of leaders ends within seconds, so it is retried sooner, and becomes a problem only after PASSING_MS. */
const PASSING_RETRY_DELAYS = { minMs: 100, maxMs: 500 };
const PASSING_MS = 10_000;
const PASSING_ERRORS: readonly string[] = ['no-leader', 'connection-lost', 'unknown-topic'];
const RETRY_AFTER_MS_MAX = 60_000;
/** A load finds the gaps of earlier compactions, and loading again would not help. So only a long silence counts during a load. */
const LOAD_SILENCE_MS_MIN = 60_000;
/** A tail counts as being at the end of its log for this long after an answer that said so. */
const AT_END_MS = 5_000;
const NO_BYTES = Buffer.alloc(0);

export type PartitionAnswer = ResponseOf<typeof fetch>['topics'][number]['partitions'][number];

export interface TailRequest {
  readonly topic: KafkaTopic;
  readonly partition: number;
  readonly from: Offset;
  /** The leader epoch of the record before `from`; −1: it is not known. */
  readonly leaderEpoch: number;
  readonly creditBytes: number;
  readonly passesGaps: boolean;
  /** The wall time at which an earlier reader last had all records. */
  readonly heardAtMs?: number | undefined;
}

export interface TailOwner {
  readonly options: { readonly clock: Clock; readonly scheduler: Scheduler; report?(message: string): void };
  wake(tail: PartitionTail): void;
  remove(tail: PartitionTail): void;
}

/** Reads a partition from an offset on, until it is unsubscribed. */
export class PartitionTail {
  /** The topic's latest description. */
  topic: KafkaTopic;
  readonly partition: number;
  position: Offset;
  /** The leader epoch of the record before `position`, by which a broker tells whether its log still has that record. */
  leaderEpoch: number;
  isBehind = true;
  /** True if the last answer had no records although there are some, as from tiered storage that needs more time. */
  isStarved = false;
  /** True while the tail is in a pending Fetch request. */
  isInFlight = false;
  /** True while an answer is being converted, which may wait for a schema. */
  isConverting = false;
  /** Offsets between the last stable offset and the high watermark, which an open transaction hides. */
  hiddenRecords = 0;
  /** Why the partition cannot be read, or null. */
  problem: string | null = null;
  private heldBytes = 0;
  /** Wall-clock time of the broker's last answer that was converted. */
  private lastResponseAtMs: number;
  /** After a long silence, compaction may have removed unread deletions up to this offset. */
  private doubtfulTo = asOffset(0);
  private announcedEnd = asOffset(0);
  private failures = 0;
  private failingSinceMs = 0;
  private cancelPause: (() => void) | null = null;
  private readonly creditBytes: number;
  private readonly passesGaps: boolean;
  private readonly records: CommittedRecords;

  constructor(
    request: TailRequest,
    private readonly subscriber: Subscriber<TailChunk>,
    private readonly owner: TailOwner,
  ) {
    const { clock } = owner.options;
    this.topic = request.topic;
    this.partition = request.partition;
    this.position = request.from;
    this.leaderEpoch = request.leaderEpoch;
    this.creditBytes = request.creditBytes;
    this.passesGaps = request.passesGaps;
    this.lastResponseAtMs = request.heardAtMs ?? logTimeNow(clock);
    this.records = new CommittedRecords(clock, this.topic, this.partition);
    subscriber.add(() => this.cancelPause?.());
  }

  get place(): string {
    return `${this.topic.logTopic.id}/${this.partition}`;
  }

  get name(): string {
    return `partition ${this.partition} of topic ${this.topic.logTopic.name}`;
  }

  get bytesMax(): number {
    return Math.min(PARTITION_BYTES_MAX, this.creditBytes - this.heldBytes);
  }

  /** Whether the tail may join a Fetch request. */
  get isFree(): boolean {
    return !this.isInFlight && !this.isConverting && this.cancelPause === null && this.bytesMax > 0;
  }

  /** @throws (rejects) TidelineError for records that are damaged, or whose schema is not to be had */
  async take(answer: PartitionAnswer): Promise<void> {
    const { external, name } = this.topic.logTopic;
    const end = asOffset(answer.lastStableOffset);
    const nowMs = logTimeNow(this.owner.options.clock);
    const silentMsMax = Math.max(external?.snapshotAgeMsMax ?? Infinity, this.isBehind ? LOAD_SILENCE_MS_MIN : 0);
    if (nowMs - this.lastResponseAtMs > silentMsMax) this.doubtfulTo = end;
    this.hiddenRecords = Math.max(0, answer.highWatermark - answer.lastStableOffset);
    const { batches, nextOffset, leaderEpoch, hasGaps } = await this.records.take(answer, this.position);
    if (hasGaps && !this.passesGaps && this.position <= this.doubtfulTo) {
      const message = `deletions of topic ${name} may have disappeared while nothing was heard of it`;
      this.fail(new TidelineError('offset-out-of-range', message));
      return;
    }
    // Kafka does not compact the end of a log. A gap there comes from a server whose own entries take offsets.
    const wasAtEnd = !this.isBehind && nowMs - this.lastResponseAtMs < AT_END_MS;
    const isCompacted = hasGaps && external?.compacts === true && !wasAtEnd;
    this.lastResponseAtMs = nowMs;
    this.failures = 0;
    this.problem = null;
    this.isBehind = nextOffset <= end;
    this.isStarved = this.isBehind && nextOffset === this.position;
    if (nextOffset === this.position) return this.announce(end);
    this.position = nextOffset;
    this.leaderEpoch = leaderEpoch;
    this.announcedEnd = end;
    this.heldBytes += batches.length;
    let isReleased = false;
    const release = (): void => {
      if (isReleased) return;
      isReleased = true;
      this.heldBytes -= batches.length;
      this.owner.wake(this);
    };
    this.subscriber.next({ batches, nextOffset, commitOffset: end, hasGaps: isCompacted, release });
  }

  /** Tells the reader where the log ends while its records cannot be delivered, so that it knows its lag. */
  announce(end: Offset): void {
    if (end < this.position || end <= this.announcedEnd) return;
    this.announcedEnd = end;
    this.subscriber.next({ batches: NO_BYTES, nextOffset: this.position, commitOffset: end, release: () => undefined });
  }

  /** Pauses the tail after an error, longer each time, and keeps the error as its problem. */
  retryAfter({ code, message, details }: TidelineError): void {
    if (this.subscriber.closed) return;
    const { options } = this.owner;
    const nowMs = options.clock.monotonicMs();
    if (this.failures === 0) this.failingSinceMs = nowMs;
    const isPassing = PASSING_ERRORS.includes(code);
    const problem = message.includes(this.name) ? message : `${this.name} cannot be read: ${message}`;
    if (problem !== this.problem && (!isPassing || nowMs - this.failingSinceMs >= PASSING_MS)) {
      this.problem = problem;
      options.report?.(problem);
    }
    const askedMs = Math.min(RETRY_AFTER_MS_MAX, Number(details['retryAfterMs'] ?? 0));
    const delayMs = retryDelayMs(this.failures++, isPassing ? PASSING_RETRY_DELAYS : RETRY_DELAYS);
    this.cancelPause?.();
    this.cancelPause = options.scheduler.after(Math.max(askedMs, delayMs), () => {
      this.cancelPause = null;
      this.owner.wake(this);
    });
  }

  /** Ends the tail, because an unclean election has removed records that it has delivered. The logs agree up to `offset` at most. */
  diverge(offset: number): void {
    const divergedAfter = Math.max(0, Math.min(offset, kafkaOffsetOf(this.position) - 1));
    const message = `Kafka has lost the records of ${this.name} after offset ${divergedAfter}, as by an unclean election`;
    this.owner.options.report?.(message);
    this.fail(new TidelineError('offset-out-of-range', message, { details: { divergedAfter } }));
  }

  fail(error: TidelineError): void {
    this.owner.remove(this);
    this.subscriber.error(error);
  }
}
