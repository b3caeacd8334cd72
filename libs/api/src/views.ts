import type { KeyAndValue } from './records.js';
import type { TopicConstraints, ViewSettings } from './topics.js';

/** A partition whose view is being built, or cannot be built. */
export interface Restoring {
  readonly partition: number;
  readonly phase?: string;
  readonly percent?: number;
  readonly etaSeconds?: number | null;
  readonly problem: string | null;
}

/** The streams that follow a view's changes at the answering gateway. */
export interface Followers {
  /** A client has one stream for all its live queries that read the view. */
  readonly live: number;
  readonly watches: number;
}

export interface View {
  readonly view: string;
  readonly topic: string;
  readonly kind: 'map' | 'projection';
  /** Present in place of the counts and sizes if the user has rights to only some keys. */
  readonly isWithheld?: boolean;
  readonly entries?: number;
  readonly bytes?: number;
  /** The parts of `bytes`. They are absent while a host of the view runs a release before 0.5.0. */
  readonly memory?: { readonly entries: number; readonly indexes: number; readonly workingState: number };
  readonly lag?: number;
  /** The partitions that a host serves, each with the last offset that it has applied. */
  readonly partitions?: readonly {
    readonly partition: number;
    readonly offset: number;
    readonly commitOffset: number;
  }[];
  readonly settings?: ViewSettings | null;
  readonly restoring?: readonly Restoring[];
  readonly version?: number;
  readonly state?: 'live' | 'building' | 'halted' | 'rejected';
  readonly building?: { readonly version: number; readonly percent: number; readonly etaSeconds: number | null } | null;
  readonly halted?: readonly { readonly partition: number; readonly offset: number; readonly reason: string }[];
  readonly deadLetters?: number;
  /** Whether a projection archives its expired states. */
  readonly archive?: boolean;
  /** The fields of each index that serves `find`. */
  readonly by?: readonly (readonly string[])[];
  /** Says that the indexes were resumed from a node's cache at its start, or why they were built. */
  readonly indexesStart?: string;
  /** Present for a topic's own view, if constraints concern the topic. */
  readonly constraints?: TopicConstraints | undefined;
  /** Present for a user who may read all keys of the view. */
  readonly followers?: Followers | undefined;
  readonly indexes?: readonly string[];
  readonly sorted?: readonly string[];
  readonly derived?: {
    readonly sources: readonly {
      readonly kind: 'table' | 'events';
      readonly view: string;
      readonly topic: string;
      readonly lag: number;
      readonly problem: string;
    }[];
    /** `lag` counts the keys whose changes have not reached the topic. */
    readonly publishTo?: { readonly topic: string; readonly lag: number; readonly problem: string } | null;
    /** False if the rows may show a part of a transaction. */
    readonly isWhole?: boolean;
    /** The partition that keeps the view from its next whole state, or empty. */
    readonly waitsFor?: string;
    /** Says that the view was resumed from a node's cache, or why it was built. */
    readonly start?: string;
  };
  /** Present for a stream. `lag` counts the records of its source whose results have not reached the topic `to`. */
  readonly stream?: {
    readonly to: string;
    /** The views whose rows it looks up. */
    readonly lookups: readonly string[];
    /** Null while a version is rejected or hands over. */
    readonly lag: number | null;
    readonly lateEvents: number;
    readonly problem: string;
    /** Present while the answering node's version has given way to a later one. */
    readonly handover?: { readonly from: number; readonly to: number };
    /** The last late event. `isRecent` says that it was counted within the last hour. */
    readonly lastLate?: {
      readonly partition: number;
      readonly offset: number;
      readonly key: string | null;
      readonly countedAt: number;
      readonly isRecent: boolean;
    };
    /** The topic that takes the late events. */
    readonly lateTo?: string;
    /** The greatest `delayMs` of the topics before the stream, which is that far behind the clock. */
    readonly delayMs?: number;
    /** The greatest delay of a recent late event, the `delayMs` that would have covered it if any can, and the topics that need it. */
    readonly lateDelay?: {
      readonly measuredMs: number;
      readonly coveringMs: number | null;
      readonly topics: readonly string[];
    };
    /** Present once events were skipped because their key was at a limit. `keys` have one of them in the list of skipped events. */
    readonly fullKeys?: { readonly keys: number; readonly events: number };
    /** Present if the stream keeps its own time. `time` is the least of its partitions, and null before the first event. */
    readonly clock?: { readonly time: number | null; readonly isHistory: boolean; readonly waitingEvents: number };
    /** The input that has held the time back for seconds. Its name is null for a user who may not know it. */
    readonly waitsFor?: {
      readonly stream: string | null;
      readonly partition: number;
      readonly reason: string;
      readonly seconds: number;
    };
  };
  readonly rejection?: string;
  /** The log time from which the view has every event; absent if it has the whole history. */
  readonly eventsSince?: number;
}

export interface ViewList {
  readonly views: readonly View[];
}

export interface ListedEntry extends KeyAndValue {
  readonly offset: number;
  readonly expiresAt?: string;
  /** The reason why the log does not tell the value of a past time. */
  readonly problem?: string;
}

export interface EntryPage {
  readonly entries: readonly ListedEntry[];
  readonly cursor: string | null;
  /** The number of entries that a filter has examined for this page. */
  readonly searched?: number;
  /** The number of all matches of a query. */
  readonly total?: number;
}

export interface Snapshot {
  readonly host: string;
  readonly partition: number;
  readonly offset: number;
  readonly entries: number;
  readonly slots: number;
  readonly bytes: number;
  readonly createdAt: string;
  readonly verified: boolean;
  readonly digest: string;
}

export interface SnapshotList {
  readonly snapshots: readonly Snapshot[];
}

export interface LateEvent extends KeyAndValue {
  readonly position: string;
  readonly offset: number;
  readonly type: string | null;
  readonly timestamp: number;
  /** How far the stream's time had passed the event. It is 0 if the event came in time by its timestamp. */
  readonly lateMs: number;
  /** Present if the caller may not read the source, and so gets no key or value. */
  readonly isWithheld?: true;
}

export interface DeadLetter extends KeyAndValue {
  readonly position: string;
  readonly offset: number;
  /** An event's topic, and its partition there. A derived view's `position` numbers the partitions of all its topics through. */
  readonly topic?: string;
  readonly topicPartition?: number;
  readonly type: string | null;
  readonly error: string;
  /** The file and line of the code that has failed, or else of its declaration. */
  readonly place?: string;
  readonly attempts: number;
  /** Present for a row of a table, which is neither replayed nor discarded. */
  readonly isRow?: true;
  /** Present if the caller may not read the source, and so gets no key, value or error. */
  readonly isWithheld?: true;
}

export interface DeadLetterPage {
  readonly events: readonly DeadLetter[];
  readonly cursor: string | null;
}

export interface ArchivedEntry extends KeyAndValue {
  readonly partition: number;
  readonly offset: number;
  readonly expiresAt: string;
  readonly cause: string;
}

export interface ArchivePage {
  readonly entries: readonly ArchivedEntry[];
  readonly cursor: string | null;
}

/** An element of a collection is text if it is UTF-8. */
export type ItemElement = string | { readonly base64: string };

export interface Item {
  readonly index: number;
  readonly elements: readonly ItemElement[];
}

/** A page of a hash, list, set, sorted set or stream. */
export interface ItemPage {
  readonly type: string;
  /** The offset of the entry's last write. */
  readonly offset: number;
  readonly length: number;
  readonly items: readonly Item[];
  readonly next: number | null;
}
