import type { Followed } from './intakes.js';

export interface Partition {
  readonly partition: number;
  readonly leader: number;
  readonly term: number;
  readonly replicas: readonly number[];
  readonly learners: readonly number[];
  /** Both offsets are null if no node answered in time. */
  readonly commitOffset: number | null;
  readonly logStartOffset: number | null;
}

export interface ViewSettings {
  readonly archive: boolean;
  readonly defaultTtlMs: number | null;
  readonly maxIdleMs: number | null;
  readonly maxEntries: number | null;
  readonly maxBytes: number | null;
}

export interface Topic {
  readonly name: string;
  readonly copies: number;
  readonly retention: 'state' | { readonly ms: number | null; readonly bytes: number | null };
  readonly compact?: boolean;
  readonly regions: readonly string[];
  readonly spread: boolean;
  readonly reads: { readonly consistency: string; readonly maxLagMs: number | null };
  readonly expiredTo?: string | null;
  readonly view: ViewSettings & { readonly kind: 'map' | 'none' };
  readonly partitions: readonly Partition[];
  /** Present while the topic grows to this count. */
  readonly nextPartitions?: number;
  /** The kind of source that the topic is bound to, such as `postgres`. Such a topic refuses writes. */
  readonly intake?: string;
  /** Present while a node reports the state of a bound topic. */
  readonly followed?: Followed;
}

export interface TopicList {
  readonly topics: readonly Topic[];
}

export interface TopicSchema {
  /** The type of the event; null in a topic of values. */
  readonly type: string | null;
  /** Null if the validator cannot describe the schema. */
  readonly jsonSchema: object | null;
}

/** A keyword of our own in a part of a JSON Schema. */
export interface TextHint {
  /** The validator gives a text to a function first, takes any text for `true`, expects a date in it, or makes a `Date` of it. */
  readonly 'x-text'?: 'preprocessed' | 'true' | 'date' | 'instant';
}

/** The deletion of a parent deletes a row that names it, sets the row's field to null, or is refused. */
export type OnDelete = 'delete' | 'null' | 'refuse';

/** A field of `topic` that holds the key of an entry in another topic, which is its parent. */
export interface ChildField {
  readonly topic: string;
  readonly field: string;
  readonly onDelete: OnDelete;
}

/** The `unique` and `belongsTo` that concern a topic, as the answering node has them. */
export interface TopicConstraints {
  /** No two entries share the values of `fields`. With `where`, only the entries that match it count. */
  readonly unique: readonly { readonly fields: readonly string[]; readonly where?: object }[];
  /** The topic's own parents. `topic` is null if the user may not know the parent. */
  readonly belongsTo: readonly { readonly field: string; readonly topic: string | null; readonly onDelete: OnDelete }[];
  /** The fields that name this topic as their parent, without those of topics that the user may not know. */
  readonly referencedBy: readonly ChildField[];
  /** Present in the view of a topic that follows PostgreSQL. The node then enforces none of these, and `onDelete` means nothing. */
  readonly isFollowed?: true;
}

export interface TopicSchemas {
  /** The list is empty for a topic that is not declared. */
  readonly schemas: readonly TopicSchema[];
  /** Absent if the node enforces no constraint that concerns the topic. Nodes before 0.6.0 never give it. */
  readonly constraints?: TopicConstraints | undefined;
}

export interface RecordsCheck {
  /** Whether the topic is declared. */
  readonly checked: boolean;
  /** The first record that does not fit. */
  readonly misfit: {
    readonly index: number;
    readonly field: string | null;
    readonly detail: string;
    /** The validator's first complaints about the value. */
    readonly issues: readonly { readonly field: string | null; readonly problem: string }[];
  } | null;
}

/** An erasure reports these counts for each topic with rows that belong to its key, or with their dead letters. */
export interface ErasedRows {
  readonly topic: string;
  /** The number of erased rows. */
  readonly rows: number;
  /** The number of further keys whose rows had expired, and were erased in the archive. */
  readonly archived: number;
  /** The number of keys whose dead letters were erased. */
  readonly deadLetters: number;
  /** The number of fields that became null by `onDelete: 'null'`. Their rows stay. */
  readonly nulled: number;
  readonly retentionMs: number | null;
}

export interface ErasedKey {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** The time for which the topic's log keeps records; null if that has no limit. */
  readonly retentionMs: number | null;
  /** False if the key had no entry, as after a typing error or an earlier erasure. It is absent if the topic's view could not tell. */
  readonly hadEntry?: boolean;
  /** The further topics that the erasure concerns, and that the user may read. A node of 0.5.0 gives neither this nor `remains`. */
  readonly dependents?: readonly ErasedRows[];
  /** A sentence for each thing that is not erased, besides the records in the logs. */
  readonly remains?: readonly string[];
}

/** The rows of one field that a deletion reaches. The rows that the user may not read share an item that has only `onDelete`. */
export interface DependentRows {
  readonly topic: string | null;
  readonly field: string | null;
  /** The rows are deleted, get null in the field, or refuse the deletion. A row that is deleted counts only once, as deleted. */
  readonly onDelete: OnDelete;
  readonly rows: number | null;
}

/** The deletion of an entry would reach these other rows, through all levels. */
export interface DeletionPreview {
  readonly dependents: readonly DependentRows[];
  /** False if the node has stopped counting, so that there are more rows, perhaps of further topics. */
  readonly complete: boolean;
}

/** The result of `deleteMany`. */
export interface DeletedMany {
  /** The number of deleted entries that matched the query. */
  readonly deleted: number;
  readonly dependents: readonly DependentRows[];
}
