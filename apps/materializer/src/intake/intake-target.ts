import type { BookmarkedLog, LogTopic, Target } from '#command-log';
import { KEY_BYTES_MAX, TidelineError, confidential, partitionOf, pause } from '#kernel';
import type { Clock, Scheduler } from '#kernel';
import type { FullHosts } from '#views';
import type { Bookmark, RecordInput } from '#wire';
import { BookmarkedWriter } from '../partition/bookmarked-writer.js';
import { TopicEntries, type EntriesParts } from './topic-entries.js';

/** A bound topic has no other writer with a low number, and no partition has this group. */
export const INTAKE_WRITER = 0;
/** A batch takes no further record beyond this size. */
export const BATCH_BYTES = 2 * 1024 * 1024;
const POLL_MS = 100;
const DISK_LOOKS_MAX = 20;
/** Appends wait while more changes than this wait for the host's derived views, which would otherwise hold most of a large copy. */
const WAITING_BYTES_MAX = 2 * 1024 * 1024;
const WAITING_POLL_MS = 5;
const WAITING_MS_MAX = 1_000;
const SHOWN_KEY_CHARS = 100;
const JSON_HEADERS = [{ name: 'content-type', value: Buffer.from('application/json') }];
/** Gateways read records of these types as commands, and anybody may send an event to the source. */
const RESERVED_TYPE = /^tideline\./;

export interface TargetParts extends EntriesParts {
  readonly bookmarks: BookmarkedLog;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly fullHosts: Pick<FullHosts, 'refusalOf'>;
  readonly recordBytesMax: number;
}

/** A row or an event, as text. */
export interface TextRecord {
  readonly key: string | null;
  readonly value: string | null;
  readonly type?: string | undefined;
}

/** The place of a change: its transaction, and its number among that transaction's changes of the topic, from 1. */
export interface ChangePlace {
  readonly position: number;
  readonly count: number;
}

type Place = Omit<Bookmark, 'sequence'>;

export const placeBefore = (position: number, time: number): Place => ({ rank: 2 * position, time });
export const placeWithin = ({ position, count }: ChangePlace): Place => ({ rank: 2 * position + 1, time: count });

export const recordOf = ({ key, value, type }: TextRecord, timestamp: number): RecordInput => ({
  key: key === null ? null : Buffer.from(key),
  value: value === null ? null : Buffer.from(value),
  headers: value === null ? undefined : JSON_HEADERS,
  type,
  timestamp,
});

export const bytesOf = ({ key, value, type }: RecordInput): number =>
  (key?.length ?? 0) + (value?.length ?? 0) + (type?.length ?? 0);

/**
 * The partitions of one topic, as one run of an intake appends to them. Each partition's bookmark tells which changes it has. For
 * PostgreSQL that is:
 *
 *     rank 2P       all transactions before position P       time: the timestamp of its last record
 *     rank 2P + 1   also the first part of the one at P      time: the count of the last change in that part
 */
export class IntakeTarget {
  readonly entries: TopicEntries;
  /** The number of each partition's last acknowledged batch. Appends change this list in place. */
  readonly sequences: number[];
  /** Why an append waits; null while none does. */
  holdup: string | null = null;
  private isClosed = false;
  /** True from a wait that has not helped until the derived views have caught up, so that a stuck one does not slow the intake. */
  private passesViews = false;

  private constructor(
    private readonly parts: TargetParts,
    readonly topic: LogTopic,
    private readonly writers: readonly BookmarkedWriter[],
  ) {
    this.entries = new TopicEntries(parts, topic);
    this.sequences = writers.map(({ bookmark }) => bookmark!.sequence);
  }

  static async read(parts: TargetParts, topic: LogTopic, writer = INTAKE_WRITER): Promise<IntakeTarget> {
    return (await IntakeTarget.readAll(parts, topic, [writer]))[0];
  }

  /** Returns a target for each writer. */
  static async readAll(parts: TargetParts, topic: LogTopic, numbers: readonly number[]): Promise<IntakeTarget[]> {
    const { name, id, partitions } = topic;
    const targets = Array.from({ length: partitions }, (_, partition) => ({ topic: name, id, partition, partitions }));
    const all = numbers.map((writer) =>
      targets.map((target) => new BookmarkedWriter(parts, target, { writer, hostsBefore: () => 0 })),
    );
    const read = async ({ partition }: Target): Promise<void> => {
      // A leader's bookmark is outdated while it is new or deposed, or its own disk lags. `isBehind` would take that for a loss.
      const target = { topic: name, id, partition };
      const { offset } = await parts.log.barrier(target, { isUntimed: true });
      for (let looks = 0; (await parts.log.extent(target)).lastOffset < offset; looks++) {
        if (looks === DISK_LOOKS_MAX) throw new TidelineError('timeout', `the leader of topic ${name} has a slow disk`);
        await pause(parts.scheduler, POLL_MS);
      }
      for (const writers of all) await writers[partition].read();
    };
    await Promise.all(targets.map(read));
    return all.map((writers) => new IntakeTarget(parts, topic, writers));
  }

  /** False while an append is under way, and for good after one has failed. */
  get isKnown(): boolean {
    return this.writers.every(({ bookmark }) => bookmark !== null);
  }

  /** The greatest position and timestamp that a partition has reached. */
  get reached(): { readonly position: number; readonly time: number } {
    const bookmarks = this.writers.map(({ bookmark }) => bookmark!);
    return {
      position: Math.max(...bookmarks.map(({ rank }) => Math.floor(rank / 2))),
      time: Math.max(...bookmarks.map(({ rank, time }) => (rank % 2 === 0 ? time : 0))),
    };
  }

  /** Whether a partition lacks batches that it once had, as after the loss of a region. The numbers have 32 bits, and wrap. */
  isBehind(earlier: readonly number[] = []): boolean {
    return earlier.some((sequence, partition) => this.lacks(partition, sequence));
  }

  lacks(partition: number, sequence: number | undefined): boolean {
    return sequence !== undefined && ((this.sequences[partition] - sequence) | 0) < 0;
  }

  rankOf(partition: number): number {
    return this.writers[partition].bookmark!.rank;
  }

  /** Events without a key keep their order in the first partition. */
  partitionOf(key: Uint8Array | null | undefined): number {
    return key && this.writers.length > 1 ? partitionOf(key, this.writers.length) : 0;
  }

  has(partition: number, { position, count }: ChangePlace): boolean {
    const { rank, time } = this.writers[partition].bookmark!;
    return rank > 2 * position + 1 || (rank === 2 * position + 1 && count <= time);
  }

  /** Returns why no client could have written this record, or null. */
  problemOf(record: RecordInput): string | null {
    const { key, type } = record;
    const { recordBytesMax } = this.parts;
    const problem =
      key?.length === 0
        ? 'is empty'
        : key && key[0] === 0
          ? 'begins with a zero byte'
          : key && key.length > KEY_BYTES_MAX
            ? `has more than ${KEY_BYTES_MAX} bytes`
            : bytesOf(record) > recordBytesMax
              ? `has a record of ${bytesOf(record)} bytes, and the limit is ${recordBytesMax} (--record-bytes-max)`
              : type !== undefined && RESERVED_TYPE.test(type)
                ? 'has an event whose type begins with "tideline."'
                : null;
    if (problem === null) return null;
    const shown = JSON.stringify(key && Buffer.from(key).toString().slice(0, SHOWN_KEY_CHARS));
    return `the key ${confidential([this.topic.name], shown)} ${problem}`;
  }

  /** Moves the bookmark to `to`, or keeps its place. @throws (rejects) TidelineError `condition-failed` if a later run has moved it */
  async append(partition: number, records: readonly RecordInput[], to?: Place): Promise<void> {
    const writer = this.writers[partition];
    if (this.topic.intake !== undefined && records.some(({ value }) => value)) await this.untilRoom(partition);
    if (!(await writer.append(records, to ?? writer.bookmark!)))
      throw new TidelineError('condition-failed', 'another run of the intake has begun');
    this.sequences[partition] = writer.bookmark!.sequence;
  }

  /** Appends a skip to each partition. */
  async skip(to?: Place): Promise<void> {
    await Promise.all(this.writers.map((_, partition) => this.append(partition, [], to)));
  }

  close(): void {
    this.isClosed = true;
  }

  private async untilRoom(partition: number): Promise<void> {
    const { fullHosts, scheduler, hosts } = this.parts;
    const place = { topic: this.topic.name, partition };
    const waiting = hosts.local.derived.feedMemory;
    for (let waitedMs = 0; waiting.bytes > WAITING_BYTES_MAX && !this.passesViews; waitedMs += WAITING_POLL_MS) {
      this.passesViews ||= waitedMs >= WAITING_MS_MAX;
      await pause(scheduler, WAITING_POLL_MS);
    }
    this.passesViews &&= waiting.bytes > WAITING_BYTES_MAX;
    for (let full = fullHosts.refusalOf(place); full !== null; full = fullHosts.refusalOf(place)) {
      if (this.isClosed) throw full;
      this.holdup = `topic ${place.topic} is full: ${full.message}`;
      await pause(scheduler, POLL_MS);
      this.holdup = null;
    }
  }
}
