import { Type } from 'typebox';
import { keyAndValue, logPosition } from './records.js';
import {
  array,
  described,
  integer,
  integers,
  object,
  optional,
  orNull,
  pageOf,
  ref,
  string,
  time,
  type JsonOf,
} from './schema-parts.js';

export const ListedEntry = object(integers('offset', 'logTime'), {
  ...keyAndValue,
  contentType: string,
  expiresAt: time,
  problem: described(string, 'With valuesAt, in place of the value: why the log does not tell it'),
});
export type ListedEntry = JsonOf<typeof ListedEntry>;

/** The members that records, entries and listed events share. Only an entry has a `contentType`. */
export type KeyAndValue = Pick<ListedEntry, keyof typeof keyAndValue | 'contentType'>;

const entries = array(ref<ListedEntry>('Entry'));

export const FoundPage = pageOf({ entries, total: optional(integer, 'The number of all matches of the query') });

export const ScannedPage = pageOf({
  entries,
  searched: optional(integer, 'The number of entries that a filter has examined for this page'),
});

/** A page of a query or of a scan. */
export type EntryPage = JsonOf<typeof FoundPage> & JsonOf<typeof ScannedPage>;

export const ArchivedEntry = object(
  { ...logPosition, expiresAt: time, archivedAt: time, cause: Type.Enum(['expired', 'evicted']) },
  { ...keyAndValue, contentType: string },
);
export type ArchivedEntry = JsonOf<typeof ArchivedEntry>;

export const ArchivePage = pageOf({ entries: array(ref<ArchivedEntry>('ArchivedEntry')) });
export type ArchivePage = JsonOf<typeof ArchivePage>;

/** A page of a hash, list, set, sorted set or stream. */
export const ItemPage = object({
  type: string,
  offset: described(integer, "The offset of the entry's last write"),
  length: integer,
  items: array(
    object({
      index: integer,
      elements: described(array(Type.Union([string, object({ base64: string })])), 'An element is text if it is UTF-8'),
    }),
  ),
  next: orNull(integer),
});
export type ItemPage = JsonOf<typeof ItemPage>;

export type Item = ItemPage['items'][number];
export type ItemElement = Item['elements'][number];
