import { keyAndValue, logPosition } from './records.js';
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
  type JsonOf,
} from './schema-parts.js';

export const LateEvent = object(
  {
    ...logPosition,
    ...all(string, 'position', 'topic'),
    ...integers('topicPartition', 'timestamp'),
    lateMs: described(
      integer,
      "How far the stream's time had passed the event; 0 if the event came in time by its timestamp",
    ),
    type: orNull(string),
  },
  {
    ...keyAndValue,
    aheadMs: described(integer, 'Present if the timestamp was more than five minutes ahead of the append: by how much'),
    isWithheld: described(boolean, 'Present if the caller may not read the source, and so gets no key or value'),
  },
);
export type LateEvent = JsonOf<typeof LateEvent>;

export const DeadLetter = object(
  { ...logPosition, ...all(string, 'position', 'error'), type: orNull(string), attempts: integer },
  {
    ...keyAndValue,
    place: described(string, 'The file and line of the code that has failed, or else of its declaration'),
    topic: described(string, "An event's topic"),
    topicPartition: described(
      integer,
      "An event's partition in that topic. A derived view's `position` numbers the partitions of all its topics through",
    ),
    isRow: described(boolean, 'True for a row of a table, which is neither replayed nor discarded'),
    isWithheld: described(boolean, 'True if the caller may not read the source, and so gets no key, value or error'),
  },
);
export type DeadLetter = JsonOf<typeof DeadLetter>;

export const DeadLetterPage = pageOf({ events: array(ref<DeadLetter>('DeadLetter')) });
export type DeadLetterPage = JsonOf<typeof DeadLetterPage>;
