import { Type } from 'typebox';
import {
  all,
  anyObject,
  array,
  boolean,
  described,
  integer,
  integers,
  object,
  orNull,
  string,
  type JsonOf,
} from './schema-parts.js';

export const OnDelete = described(
  Type.Enum(['delete', 'null', 'refuse']),
  "The deletion of a parent deletes a row that names it, sets the row's field to null, or is refused",
);
export type OnDelete = JsonOf<typeof OnDelete>;

/** A field of `topic` that holds the key of an entry in another topic, which is its parent. */
export const ChildField = object({ ...all(string, 'topic', 'field'), onDelete: OnDelete });
export type ChildField = JsonOf<typeof ChildField>;

/** The `unique` and `belongsTo` that concern a topic, as the answering node has them. */
export const TopicConstraints = described(
  object(
    {
      unique: described(
        array(object({ fields: array(string) }, { where: anyObject })),
        'No two entries share the values of `fields`. With `where`, only the entries that match it count',
      ),
      belongsTo: described(
        array(object({ field: string, topic: orNull(string), onDelete: OnDelete })),
        "The topic's own parents. `topic` is null if the user may not know the parent",
      ),
      referencedBy: described(
        array(ChildField),
        'The fields that name this topic as their parent, without those of topics that the user may not know',
      ),
    },
    {
      isFollowed: described(
        boolean,
        'Present in the view of a topic that follows PostgreSQL. The node then enforces none of these, and `onDelete` means nothing',
      ),
    },
  ),
  'Present if the topic has `unique` or `belongsTo`, or is a parent. Nodes before 0.6.0 never give it',
);
export type TopicConstraints = JsonOf<typeof TopicConstraints>;

export const DependentRows = object({
  topic: orNull(string),
  field: orNull(string),
  onDelete: OnDelete,
  rows: orNull(integer),
});
export type DependentRows = JsonOf<typeof DependentRows>;

const dependents = described(
  array(DependentRows),
  'The rows of each field that the deletion reaches. A row that is deleted counts only once, as deleted. ' +
    'The rows that the user may not read share an item that has only `onDelete`',
);

/** The deletion of an entry would reach these other rows, through all levels. */
export const DeletionPreview = object({
  dependents,
  complete: described(
    boolean,
    'False if the node has stopped counting, so that there are more rows, perhaps of further topics',
  ),
});
export type DeletionPreview = JsonOf<typeof DeletionPreview>;

export const DeletedMany = object({
  deleted: described(integer, 'The number of deleted entries that matched the query'),
  dependents,
});
export type DeletedMany = JsonOf<typeof DeletedMany>;

const retentionMs = described(
  orNull(integer),
  "The time for which the topic's log keeps records; null if that has no limit",
);

/** An erasure reports these counts for each topic with rows that belong to its key, or with their dead letters. */
export const ErasedRows = object({
  topic: string,
  rows: described(integer, 'The number of erased rows'),
  archived: described(integer, 'The number of further keys whose rows had expired, and were erased in the archive'),
  deadLetters: described(integer, 'The number of keys whose dead letters were erased'),
  nulled: described(integer, "The number of fields that became null by `onDelete: 'null'`. Their rows stay"),
  retentionMs,
});
export type ErasedRows = JsonOf<typeof ErasedRows>;

export const ErasedKey = object(
  {
    topic: string,
    ...integers('partition', 'offset'),
    retentionMs,
    dependents: described(
      array(ErasedRows),
      'The further topics that the erasure concerns, and that the user may read',
    ),
    remains: described(array(string), 'A sentence for each thing that is not erased, besides the records in the logs'),
  },
  {
    hadEntry: described(
      boolean,
      "False if the key had no entry, as after a typing error or an earlier erasure; absent if the topic's view could not tell, or if the topic follows a source and had no entry",
    ),
  },
);
export type ErasedKey = JsonOf<typeof ErasedKey>;
