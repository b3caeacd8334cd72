import { crc32 } from 'node:zlib';
import { TidelineError } from '#kernel';
import { QUERY_OPTIONS, refuseIgnored, wrongKind } from './argument-checks.js';
import type { ReadOptions, ScanOptions, ScanPage, SortedBounds } from './client-requests.js';

export interface PageOptions extends ReadOptions, SortedBounds {
  /** Selects the keys that begin with this text; with `sorted`, the values of that index that do. */
  readonly prefix?: string;
  /** Selects the entries that have this value in the named index. */
  readonly index?: { readonly name: string; readonly value: string | number | boolean };
  /** The sorted index by which the entries are ordered, and to which `from`, `to` and `order` apply. Default: ascending keys. */
  readonly sorted?: string;
  /** The most entries in the page, 1 … 10,000. Default 100. A page also ends at 1 MiB. */
  readonly limit?: number;
  /** The cursor of the previous page, which had the same options. */
  readonly cursor?: string | null | undefined;
}

export interface Page<Entry> {
  readonly entries: Entry[];
  /** Text that is safe in a URL, and continues after this page; null after the last one. */
  readonly cursor: string | null;
}

/** Returns the least text that follows all texts with this prefix, in the order of UTF-8; undefined if there is none. */
const textAfter = (prefix: string): string | undefined => {
  const points = Array.from(prefix, (character) => character.codePointAt(0)!);
  while (points.at(-1) === 0x10ffff) points.pop();
  const last = points.pop();
  // Surrogates are no characters.
  return last === undefined ? undefined : String.fromCodePoint(...points, last === 0xd7ff ? 0xe000 : last + 1);
};

const wrong = (problem: string): TidelineError => new TidelineError('bad-request', problem);

/*
 * A cursor is a place in the view, behind a checksum of that place and of the selection. Any bytes are a valid place, so without the
 * checksum a damaged cursor, or that of another list, would silently give a wrong page.
 */
const CHECKSUM_BYTES = 4;

const cursorAt = (place: Buffer, { prefix, index, sorted, from, to, order }: PageOptions): string => {
  const selection = [prefix ?? '', index?.name, index?.value, sorted, from, to, order ?? 'asc'].map(String);
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32BE(crc32(place, crc32(JSON.stringify(selection))));
  return Buffer.concat([checksum, place]).toString('base64url');
};

/** @throws TidelineError `bad-request` */
export const scanOfPage = (options: PageOptions): ScanOptions => {
  refuseIgnored(
    'page',
    options,
    QUERY_OPTIONS,
    "select by prefix, index or sorted, and pass the previous page's cursor",
  );
  const { sorted, from, to, order, prefix, cursor, ...rest } = options;
  const after = cursor ? Buffer.from(String(cursor), 'base64url').subarray(CHECKSUM_BYTES) : undefined;
  if (after !== undefined && cursorAt(after, options) !== cursor)
    throw wrong('the cursor is not that of a page with these options');
  if (order !== undefined && order !== 'asc' && order !== 'desc') throw wrong('order is asc or desc');
  const scan = { ...rest, ...(after && { after }) };
  const hasBounds = from !== undefined || to !== undefined;
  if (sorted === undefined) {
    if (hasBounds || order === 'desc') throw wrong('from, to and order need sorted, the name of a sorted index');
    return { ...scan, ...(prefix !== undefined && { prefix }) };
  }
  if (prefix && typeof prefix !== 'string') throw wrongKind('the prefix', prefix, 'pass text');
  if (prefix && hasBounds) throw wrong('a page has a prefix, or from and to');
  const [least, greatest] = prefix ? [prefix, textAfter(prefix)] : [from, to];
  const bounds = { ...(least !== undefined && { from: least }), ...(greatest !== undefined && { to: greatest }) };
  return { ...scan, range: { index: sorted, ...bounds, ...(order && { order }) } };
};

export const cursorOf = ({ entries, place, more }: ScanPage, options: PageOptions): string | null => {
  const last = place ?? entries.at(-1)?.key;
  return more && last ? cursorAt(last, options) : null;
};
