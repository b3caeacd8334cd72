import type { LogTopic } from '#command-log';
import { KEY_BYTES_MAX, confidential, type Needs } from '#kernel';
import {
  LACKING_RANK,
  NO_BOOKMARK,
  POSTGRES_WRITER,
  UNSEALED_RANK,
  encodeFirstCopy,
  encodeSeal,
  isLackingRank,
} from '#wire';
import type { Bookmark, RecordInput } from '#wire';
import { IntakeTarget, bytesOf, type BookmarkPosition, type TargetParts } from '../intake-target.js';

const SHOWN_KEY_CHARS = 100;
const JSON_HEADERS = [{ name: 'content-type', value: Buffer.from('application/json') }];
/** Gateways read records of these types as commands, and anybody may send an event to the source. */
const RESERVED_TYPE = /^tideline\./;

/** A row or an event, as text. */
export interface TextRecord {
  readonly key: string | null;
  readonly value: string | null;
  readonly type?: string | undefined;
}

/**
 * The place of a change: its transaction, and its number among that transaction's changes of the topic, from 1. A row's own position in
 * PostgreSQL's log would not do, since several rows can have the same one.
 */
export interface ChangePlace {
  readonly position: number;
  readonly count: number;
}

export const placeBefore = (position: number, time: number): BookmarkPosition => ({ rank: 2 * position, time });
export const placeWithin = ({ position, count }: ChangePlace): BookmarkPosition => ({
  rank: 2 * position + 1,
  time: count,
});

const unsealed = <Place extends BookmarkPosition>(place: Place): Place => ({
  ...place,
  rank: (place.rank % UNSEALED_RANK) + UNSEALED_RANK,
});

const withLack = <Place extends BookmarkPosition>(place: Place, lacksRows: boolean): Place => ({
  ...place,
  rank: (place.rank % LACKING_RANK) + (lacksRows ? LACKING_RANK : 0),
});

export const recordOf = ({ key, value, type }: TextRecord, timestamp: number): RecordInput => ({
  key: key === null ? null : Buffer.from(key),
  value: value === null ? null : Buffer.from(value),
  headers: value === null ? undefined : JSON_HEADERS,
  type,
  timestamp,
});

/**
 * The partitions of a topic that follows PostgreSQL. Each partition's bookmark tells which transactions it has:
 *
 *     rank 2P       all transactions before position P       time: the timestamp of its last record
 *     rank 2P + 1   also the first part of the one at P      time: the count of the last change in that part
 *
 * While a partition is unsealed (seals.ts), its rank has `UNSEALED_RANK` added, and while its topic lacks rows, the flag `LACKING_RANK`.
 */
export class PostgresTarget extends IntakeTarget {
  readonly partitions = this.writers.map((_, partition) => partition);
  /** Whether appends leave their partitions unsealed. A run sets it if all nodes know seals. */
  hasSeals = false;
  /** Whether bookmarks may have `LACKING_RANK`. A run sets it if all nodes know that flag. */
  hasLackFlags = false;
  /** Whether each partition has `LACKING_RANK`, or gets it with its next batch. */
  readonly isLacking = this.writers.map(({ bookmark }) => isLackingRank(bookmark!.rank));
  /** Whether each partition is unsealed, by its last acknowledged batch. */
  readonly isUnsealed = this.writers.map(({ bookmark }) => bookmark!.rank >= UNSEALED_RANK);
  /** The offset of this run's last batch in each partition that was no seal. */
  readonly ends = this.writers.map(() => 0);
  private unsealing: Promise<unknown> | null = null;

  static async read(parts: TargetParts, topic: LogTopic): Promise<PostgresTarget> {
    const [writers] = await IntakeTarget.readWriters(parts, topic, [POSTGRES_WRITER]);
    return new PostgresTarget(parts, topic, writers);
  }

  /** False while an append is under way, and for good after one has failed. */
  get isKnown(): boolean {
    return this.writers.every(({ bookmark }) => bookmark !== null);
  }

  /** A position after every transaction of which a partition has a change, and the greatest timestamp. */
  get reached(): { readonly position: number; readonly time: number } {
    const bookmarks = this.partitions.map((partition) => this.placeOf(partition));
    return {
      position: Math.max(...bookmarks.map(({ rank }) => Math.ceil(rank / 2))),
      time: Math.max(...bookmarks.map(({ rank, time }) => (rank % 2 === 0 ? time : 0))),
    };
  }

  /** Whether any partition lacks batches that it had when its `sequences` were the earlier ones. */
  isBehind(earlier: readonly number[] = []): boolean {
    return earlier.some((sequence, partition) => this.lacks(partition, sequence));
  }

  has(partition: number, { position, count }: ChangePlace): boolean {
    const { rank, time } = this.placeOf(partition);
    return rank > 2 * position + 1 || (rank === 2 * position + 1 && count <= time);
  }

  private placeOf(partition: number): BookmarkPosition {
    const { rank, time } = this.writers[partition].bookmark!;
    return { rank: rank % LACKING_RANK, time };
  }

  /** A batch with records or with a new position leaves the partition unsealed, unless it `needsNoSeal`. */
  override async append(
    partition: number,
    records: readonly RecordInput[],
    to?: BookmarkPosition,
    { needsNoSeal = false } = {},
  ): Promise<void> {
    const unseals = this.hasSeals && !needsNoSeal && (records.length > 0 || to !== undefined);
    const moved = unseals ? (to ?? this.placeOf(partition)) : to;
    const place = moved && withLack(moved, this.isLacking[partition]);
    await super.append(partition, records, unseals ? unsealed(place!) : place);
    this.noteEnd(partition);
  }

  /** Moves the bookmarks that are before this position to it. */
  async pass(position: number, timestamp: number): Promise<void> {
    const place = placeBefore(position, timestamp);
    const behind = this.partitions.filter((partition) => this.placeOf(partition).rank < place.rank);
    await Promise.all(behind.map((partition) => this.append(partition, [], place)));
  }

  /** Moves each bookmark's sequence, so that no earlier run can append. A table's first batch says that its first copy is to come. */
  async fence({ isTable }: { readonly isTable: boolean }): Promise<void> {
    const fence = async (partition: number): Promise<void> => {
      const isFirst = this.sequences[partition] === NO_BOOKMARK.sequence;
      if (!(this.hasSeals && isTable && isFirst)) return this.append(partition, []);
      this.noteMove(partition, await this.writers[partition].appendBatch((next) => encodeFirstCopy(unsealed(next))));
      this.noteEnd(partition);
    };
    await Promise.all(this.partitions.map(fence));
  }

  /** Unseals the partitions that are sealed. Callers share one attempt, and no append to such a partition may be under way. */
  unseal(): Promise<unknown> {
    const sealed = this.partitions.filter((partition) => this.hasSeals && !this.isUnsealed[partition]);
    const unseal = (partition: number): Promise<void> => this.append(partition, [], this.placeOf(partition));
    return (this.unsealing ??= Promise.all(sealed.map(unseal)).then(() => (this.unsealing = null)));
  }

  /**
   * Unseals the partitions whose flags are wrong, so that no view shows a later state before their next seals. A flag is set at once, and
   * taken away only by a seal: the next run must know of it if the row's mending is not appended. No append may be under way.
   */
  async correctLackFlags(lacksRows: boolean): Promise<void> {
    if (!this.hasLackFlags || !this.isLacking.includes(!lacksRows)) return;
    if (!lacksRows) return void (await this.unseal());
    this.isLacking.fill(true);
    await Promise.all(this.partitions.map((partition) => this.append(partition, [], this.placeOf(partition))));
  }

  async seal(partition: number, needs: Needs, { lacksRows }: { readonly lacksRows: boolean }): Promise<void> {
    this.isLacking[partition] = this.hasLackFlags && lacksRows;
    const encode = (next: Bookmark): Buffer => encodeSeal(needs, withLack(next, this.isLacking[partition]));
    this.noteMove(partition, await this.writers[partition].appendBatch(encode));
    this.isUnsealed[partition] = false;
  }

  private noteEnd(partition: number): void {
    const { lastOffset, bookmark } = this.writers[partition];
    this.ends[partition] = lastOffset;
    this.isUnsealed[partition] = bookmark!.rank >= UNSEALED_RANK;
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
    return problem && `${this.nameOf(key)} ${problem}`;
  }

  /** Names a key in a message. */
  nameOf(key: RecordInput['key']): string {
    const shown = JSON.stringify(key && Buffer.from(key).toString().replaceAll('\0', '').slice(0, SHOWN_KEY_CHARS));
    return `the key ${confidential([this.topic.name], shown)}`;
  }

  /** Like `entries.some`, but it also takes keys that no entry can have. */
  async someEntries(keys: ReadonlySet<string>): Promise<Map<string, string | null>> {
    const impossible = new Set(
      [...keys].filter((key) => this.problemOf({ key: Buffer.from(key), value: null }) !== null),
    );
    const texts = await this.entries.some([...keys].filter((key) => !impossible.has(key)));
    for (const key of impossible) texts.set(key, null);
    return texts;
  }
}
