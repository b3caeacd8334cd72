import { TidelineError, assert } from '#kernel';
import { elementAt, elementsFrom } from './elements.js';
import { HASH_ROW, LIST_ROW, SET_ROW, rowOf, type Row, type RowKind } from './row.js';
import { SCORE_BYTES } from './sorted-set/scored-items.js';
import { SCORED_ROW } from './sorted-set/scored-row.js';
import { decodeEntry, storedStreamOf } from './stream/stored-stream.js';
import { textOfId } from './stream/stream-id.js';

interface CollectionForm {
  row(value: Buffer): Row;
  /** Returns the elements of one encoded item. */
  elements(item: Buffer): readonly Buffer[];
}

const plainForm = (kind: RowKind): CollectionForm => ({
  row: (value) => rowOf(kind, { value }),
  elements: (item) => elementsFrom(item, 0, kind.elements),
});

const FORMS: Readonly<Record<string, CollectionForm>> = {
  hash: plainForm(HASH_ROW),
  list: plainForm(LIST_ROW),
  set: plainForm(SET_ROW),
  'sorted-set': {
    row: (value) => rowOf(SCORED_ROW, { value }),
    elements: (item) => [
      elementAt(item, SCORE_BYTES),
      Buffer.from(String(item.readDoubleLE()).replace('Infinity', 'inf')),
    ],
  },
  stream: {
    row: (value) => storedStreamOf({ value }).row,
    elements: (item) => {
      const { id, elements } = decodeEntry(item);
      return [Buffer.from(textOfId(id)), ...elements];
    },
  },
};

export interface CollectionRequest {
  /** The index of the first item to look at. */
  readonly from: number;
  readonly limit: number;
  /** A page ends with the item that passes this size. */
  readonly bytesMax: number;
  /** Selects the items with these bytes in a field, value or member. Scores and ids are not searched. Empty: all items. */
  readonly contains: Buffer;
}

export interface CollectionPage {
  readonly type: string;
  /** The number of items in the whole collection. */
  readonly length: number;
  /** An item's elements are: field and value; a member; member and score; or a stream entry's id, then its fields and values in turn. */
  readonly items: readonly { readonly index: number; readonly elements: readonly Buffer[] }[];
  /** The `from` of the next page; null after the last one. */
  readonly next: number | null;
}

/**
 * Returns items of a hash, list, set, sorted set or stream in their stored order. It needs only the entry's value, so it also serves past
 * and archived entries. @throws TidelineError `wrong-type`
 */
export const collectionPage = (
  { value, contentType }: { readonly value: Buffer; readonly contentType: string | null },
  request: CollectionRequest,
): CollectionPage => {
  const [, type = ''] = /^application\/vnd\.tideline\.(.+)$/.exec(contentType ?? '') ?? [];
  if (!Object.hasOwn(FORMS, type)) throw new TidelineError('wrong-type', 'the entry is not a collection');
  try {
    return { type, ...pageOf(FORMS[type], value, request) };
  } catch (cause) {
    // A user may store any bytes under a collection's content type.
    throw new TidelineError('wrong-type', `the entry has the content type of a ${type}, but is none`, { cause });
  }
};

const pageOf = (
  form: CollectionForm,
  value: Buffer,
  { from, limit, bytesMax, contains }: CollectionRequest,
): Omit<CollectionPage, 'type'> => {
  const { kind, blocks } = form.row(value);
  const [{ bytes, start, items: length }] = blocks;
  assert(Number.isInteger(length) && length <= bytes.length, 'a row has more items than bytes');
  const items: CollectionPage['items'][number][] = [];
  let pageBytes = 0;
  // One search of the whole row finds the next match, so that the items before it need no decoding.
  let match = -1;
  for (let index = 0, at = start, end; index < length; index++, at = end) {
    end = kind.end(bytes, at);
    assert(end > at && end <= bytes.length, 'an item ends beyond its row');
    if (index < from) continue;
    if (match < at) match = bytes.indexOf(contains, at);
    if (match < 0) break;
    if (match >= end) continue;
    const elements = form.elements(bytes.subarray(at, end));
    if (!elements.some((element) => element.includes(contains))) continue;
    if (items.length === limit || pageBytes > bytesMax) return { length, items, next: index };
    items.push({ index, elements });
    pageBytes += end - at;
  }
  return { length, items, next: null };
};
