import type { FollowedTopic } from '#kernel';
import { POSTGRES_WRITER } from '#wire';
import { FencedRecord } from '../fenced-record.js';
import type { TargetParts } from '../intake-target.js';
import type { LeftOut } from './left-out-rows.js';

/**
 * The state of an intake, as two JSON entries of INTAKE_TOPIC. One batch changes both, and its bookmark fences earlier runs.
 *
 *     KIND/progress   Progress, written once a second while it moves
 *     KIND/topics     TopicState[], written when it changes
 */

/** A transaction of the source. */
export interface Commit {
  readonly position: number;
  readonly time: number;
}

export interface Progress {
  /** The cluster that has written it. A restored cluster has another id. */
  readonly clusterId: string;
  /** The source that keeps changes for this intake, or is about to; null if none does. */
  readonly identity: string | null;
  /** All transactions before it are appended. It is 0 until the source keeps them. */
  readonly position: number;
  /** Where the intake has gone on after a failover with losses. No stream may begin earlier, even if a crash sets the slot back. */
  readonly skippedTo?: number | undefined;
  /** The last transaction before `position`. */
  readonly last: Commit | null;
  /** Streams have been told that no further record has an earlier timestamp. A source whose clock is behind would break that after a takeover. */
  readonly timeMin?: number | undefined;
  /** The `sequences` of each topic's target, by the topic's `group`. */
  readonly sequences: Readonly<Record<number, readonly number[]>>;
}

export interface TopicState {
  /** The group of the topic's first partition. It outlasts a restore, and no later topic of the name has it. */
  readonly group: number;
  follows: FollowedTopic;
  /** The origin that the topic agrees with. Null for a table that needs a copy, and for events that do not arrive. */
  fingerprint: string | null;
  /** The source's notes on that origin. They outlast a miss. */
  baseline?: unknown;
  /** The id of the filter by which the topic has its rows. */
  filterId?: string | undefined;
  leftOut?: LeftOut | undefined;
  /** Whether a row has been read from the table since the last copy, for an update that lacked large values (row-admission.ts). */
  hasLookedUp?: true | undefined;
  /** The position of the last copy, which has all earlier transactions. */
  from: number;
  /** Why events may be missing, until an operator accepts that. */
  gap: string | null;
}

export const NO_PROGRESS: Progress = { clusterId: '', identity: null, position: 0, last: null, sequences: {} };

/** A node of 0.5.0 would not report left-out rows. So the stored fingerprint of their topic begins with this, which makes that node copy it. */
const INCOMPLETE = '!';

const textOf = (topics: readonly TopicState[]): string =>
  JSON.stringify(
    topics.map((each) =>
      each.leftOut && each.fingerprint ? { ...each, fingerprint: INCOMPLETE + each.fingerprint } : each,
    ),
  );

const topicOf = (stored: TopicState): TopicState =>
  stored.fingerprint?.startsWith(INCOMPLETE)
    ? { ...stored, fingerprint: stored.fingerprint.slice(1) }
    : { ...stored, leftOut: undefined };

export class IntakeState {
  /** The position in the last record that was appended. Only this one may be confirmed to the source. */
  storedPosition: number;
  private storedTopics: string;
  private lastPromise: Promise<void> = Promise.resolve();

  private constructor(
    private readonly record: FencedRecord,
    private readonly kind: string,
    public progress: Progress,
    public topics: TopicState[],
  ) {
    this.storedPosition = progress.position;
    this.storedTopics = textOf(topics);
  }

  static async read(parts: TargetParts, kind: string): Promise<IntakeState> {
    const record = await FencedRecord.read(parts, POSTGRES_WRITER, [`${kind}/progress`, `${kind}/topics`]);
    const [progress, topics] = record.values;
    return new IntakeState(
      record,
      kind,
      (progress ?? NO_PROGRESS) as Progress,
      ((topics ?? []) as TopicState[]).map(topicOf),
    );
  }

  /** Notes that a topic has missed changes: a table is then copied, and events have a gap. */
  miss(topic: TopicState, reason: string): void {
    if (topic.follows.kind === 'table') topic.fingerprint = null;
    else if (topic.fingerprint !== null) topic.gap ??= reason;
  }

  /** Resolves when later runs, too, will give no record a timestamp below this time. */
  promiseTime(time: number): Promise<void> {
    if (time <= (this.progress.timeMin ?? 0)) return this.lastPromise;
    this.progress = { ...this.progress, timeMin: time };
    return (this.lastPromise = this.save());
  }

  /** Notes that the source cannot go on from the position. */
  startOver(reason: string): void {
    for (const topic of this.topics) {
      this.miss(topic, reason);
      Object.assign(topic, { fingerprint: null, from: 0 });
    }
    this.progress = { ...this.progress, position: 0, last: null, timeMin: undefined };
  }

  /** Appends the state as it is when the earlier saves have ended. After a failure, every later save fails. */
  async save(): Promise<void> {
    let position = 0;
    await this.record.save(() => {
      const { progress, kind, storedTopics: before } = this;
      const topics = (this.storedTopics = textOf(this.topics));
      position = progress.position;
      return {
        [`${kind}/progress`]: JSON.stringify(progress),
        ...(topics !== before && { [`${kind}/topics`]: topics }),
      };
    });
    this.storedPosition = position;
  }
}
