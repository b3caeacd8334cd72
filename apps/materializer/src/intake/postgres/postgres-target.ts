import type { LogTopic } from '#command-log';
import { KEY_BYTES_MAX, confidential } from '#kernel';
import type { RecordInput } from '#wire';
import { IntakeTarget, bytesOf, type BookmarkPosition, type TargetParts } from '../intake-target.js';

/** A bound topic has no other writer with a low number, and no partition has this group. */
export const INTAKE_WRITER = 0;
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

/** The place of a change: its transaction, and its number among that transaction's changes of the topic, from 1. */
export interface ChangePlace {
  readonly position: number;
  readonly count: number;
}

export const placeBefore = (position: number, time: number): BookmarkPosition => ({ rank: 2 * position, time });
export const placeWithin = ({ position, count }: ChangePlace): BookmarkPosition => ({
  rank: 2 * position + 1,
  time: count,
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
 */
export class PostgresTarget extends IntakeTarget {
  readonly partitions = this.writers.map((_, partition) => partition);

  static async read(parts: TargetParts, topic: LogTopic): Promise<PostgresTarget> {
    const [writers] = await IntakeTarget.readWriters(parts, topic, [INTAKE_WRITER]);
    return new PostgresTarget(parts, topic, writers);
  }

  /** False while an append is under way, and for good after one has failed. */
  get isKnown(): boolean {
    return this.writers.every(({ bookmark }) => bookmark !== null);
  }

  /** A position after every transaction of which a partition has a change, and the greatest timestamp. */
  get reached(): { readonly position: number; readonly time: number } {
    const bookmarks = this.writers.map(({ bookmark }) => bookmark!);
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
