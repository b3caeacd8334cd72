import { Type } from 'typebox';
import type { LogRecord } from './records.js';
import {
  all,
  array,
  boolean,
  described,
  integer,
  integers,
  object,
  orNull,
  pageOf,
  ref,
  string,
  time,
  type JsonOf,
} from './schema-parts.js';

export const HandlerFailure = described(
  object(
    {
      ...integers('offset', 'attempts'),
      stopped: described(boolean, 'Whether the last attempt has ended the consumer'),
      lastAttemptAt: time,
    },
    {
      ...all(string, 'error', 'stack'),
      record: described(
        ref<LogRecord>('Record'),
        'Absent in a list of groups, if the record is too large, and if the topic no longer has it',
      ),
    },
  ),
  'The record at which a handler has thrown, until the group is past it. The error, its stack and the record need the right to read the topic',
);
export type HandlerFailure = JsonOf<typeof HandlerFailure>;

export const PartitionProgress = object(
  {
    topic: string,
    partition: integer,
    committedOffset: described(orNull(integer), 'Next offset that the group reads; null if it has committed none'),
    endOffset: described(orNull(integer), 'Offset after the last record; null if currently unavailable'),
    lag: described(
      orNull(integer),
      'The offsets from committedOffset to endOffset, without those of deleted records; null if nothing was committed',
    ),
    member: orNull(string),
  },
  { stuckSince: described(time, 'Present while the group is stuck in this partition'), failure: HandlerFailure },
);
export type PartitionProgress = JsonOf<typeof PartitionProgress>;

const group = {
  group: string,
  state: Type.Enum(['empty', 'rebalancing', 'stable']),
  protocol: described(orNull(string), "The group's partition assignment strategy; null if the group is empty"),
};

export const GroupSummary = object(
  { ...group, members: integer },
  { partitions: described(array(PartitionProgress), 'Present if asked for, and if the user may use the group') },
);
export type GroupSummary = JsonOf<typeof GroupSummary>;

export const GroupList = object({ groups: array(ref<GroupSummary>('Group')) });
export type GroupList = JsonOf<typeof GroupList>;

export const GroupProgress = object(
  {
    ...group,
    ...integers('generation', 'lag'),
    members: array(
      object({
        ...all(string, 'id', 'clientId', 'clientHost'),
        instanceId: orNull(string),
        partitions: array(object({ topic: string, partition: integer })),
      }),
    ),
    partitions: array(PartitionProgress),
  },
  {
    deadLetters: described(
      array(object({ ...all(string, 'topic', 'deadLetterTopic'), waiting: integer })),
      "The dead-letter topic of each of the group's topics, and the replayed letters that it has not handled yet. Absent if no consumer has such a topic",
    ),
  },
);
export type GroupProgress = JsonOf<typeof GroupProgress>;

/** The answer to a replay of a group's dead letters. */
export const Replayed = pageOf({ replayed: integer });
export type Replayed = JsonOf<typeof Replayed>;
