import { crc32 } from 'node:zlib';
import { TidelineError } from '#kernel';
import { isFieldName, type FieldValue } from './fields.js';

/** A checked query without its paging. It is JSON, and `queryOf` returns it unchanged. */
export interface Query {
  /** The values of each field, or of `$key`, of which a row must have one. */
  readonly where: Readonly<Record<string, readonly FieldValue[]>>;
  readonly prefix: string;
  /** A field, or `$key`. */
  readonly orderBy: string;
  readonly order: 'asc' | 'desc';
  readonly from: string | number | null;
  readonly to: string | number | null;
}

/** The checked options of `find`. */
export interface FindRequest {
  readonly query: Query;
  readonly limit: number;
  readonly offset: number;
  /** The place that the page follows; see `QueryMatcher`. */
  readonly after: Buffer | null;
  /** Whether the matches are counted. */
  readonly counts: boolean;
}

export const KEY_FIELD = '$key';
export const QUERY_LIMITS = { limit: 10_000, offset: 100_000, values: 10_000, fields: 32 } as const;
const LIMIT_DEFAULT = 100;
const CHECKSUM_BYTES = 4;
const OPTIONS = 'where prefix orderBy order from to limit offset cursor total'.split(' ');

const wrong = (parameter: string, problem: string): never => {
  throw new TidelineError('bad-request', `${parameter} ${problem}`, { details: { parameter } });
};

const isPlainObject = (given: unknown): given is Record<string, unknown> =>
  Object.prototype.toString.call(given) === '[object Object]';

const valueOf = (given: unknown, parameter: string): FieldValue => {
  // The text of any other year begins with a sign, and does not sort by time.
  if (given instanceof Date && !/^\d/.test(given.toJSON() ?? '')) wrong(parameter, 'is no date of the years 0 to 9999');
  const value = given instanceof Date ? given.toJSON() : given;
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value))
    return value as FieldValue;
  if (value === undefined) wrong(parameter, 'is undefined: leave the field out to match any value, or give null');
  return wrong(
    parameter,
    'is no text, finite number, boolean, date or null. There are no operators: a list means any of its values, and from and to bound orderBy',
  );
};

const whereOf = (given: unknown): Query['where'] => {
  if (!isPlainObject(given)) return wrong('where', "is an object of fields and values, as { author: 'ann' }");
  const conditions = Object.entries(given).map(([field, wanted]): [string, FieldValue[]] => {
    if (field !== KEY_FIELD && !isFieldName(field)) wrong('where', 'has a field with an empty or too long name');
    const values = Array.from(Array.isArray(wanted) ? wanted : [wanted], (each) => valueOf(each, `where.${field}`));
    if (field === KEY_FIELD && values.some((key) => typeof key !== 'string')) wrong('where.$key', 'has only texts');
    return [field, values];
  });
  if (conditions.length > QUERY_LIMITS.fields) wrong('where', `has at most ${QUERY_LIMITS.fields} fields`);
  if (conditions.reduce((sum, [, { length }]) => sum + length, 0) > QUERY_LIMITS.values)
    wrong('where', `has at most ${QUERY_LIMITS.values} values`);
  return Object.fromEntries(conditions);
};

/** Checks the options that select and order, and ignores others. @throws TidelineError `bad-request` */
export const queryOf = (options: unknown): Query => {
  if (!isPlainObject(options)) return wrong('query', 'is an object, as { where, orderBy, limit }');
  const { where = {}, prefix = '', orderBy = KEY_FIELD, order = 'asc' } = options;
  if (typeof prefix !== 'string') return wrong('prefix', 'is a text');
  if (orderBy !== KEY_FIELD && !isFieldName(orderBy)) return wrong('orderBy', 'is the name of one field');
  if (order !== 'asc' && order !== 'desc') return wrong('order', 'is asc or desc');
  const [from, to] = ['from', 'to'].map((name) => {
    const bound = valueOf(options[name] ?? null, name);
    if (typeof bound === 'boolean') return wrong(name, 'is a text, a number or a date');
    if (bound !== null && options['orderBy'] === undefined)
      wrong(name, 'needs orderBy, which names the field that it bounds');
    return orderBy === KEY_FIELD && typeof bound === 'number' ? wrong(name, 'bounds the key, which is a text') : bound;
  });
  if (from !== null && to !== null && typeof from !== typeof to) wrong('to', 'has another type than from');
  return { where: whereOf(where), prefix, orderBy, order, from, to };
};

/** Returns the text that continues a query after a place. Any bytes are a place, so a checksum tells a damaged cursor or one of another order. */
export const cursorAfter = (place: Buffer, { orderBy, order }: Query): string => {
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32BE(crc32(place, crc32(`${order} ${orderBy}`)));
  return Buffer.concat([checksum, place]).toString('base64url');
};

const countOf = (given: unknown, name: 'limit' | 'offset'): number =>
  Number.isInteger(given) && (given as number) >= 0 && (given as number) <= QUERY_LIMITS[name]
    ? (given as number)
    : wrong(name, `is a whole number from 0 to ${QUERY_LIMITS[name]}; a cursor leads further`);

/** Checks the options of `find`. `others` names those that the caller reads itself. @throws TidelineError `bad-request` */
export const findRequestOf = (options: unknown, others: readonly string[] = []): FindRequest => {
  const query = queryOf(options);
  const given = options as Record<string, unknown>;
  // A field that is given beside `where` would otherwise select every row.
  const unknown = Object.keys(given).find((name) => !OPTIONS.includes(name) && !others.includes(name));
  if (unknown !== undefined) wrong(unknown.slice(0, 64), `is no option of find, which takes ${OPTIONS.join(', ')}`);
  const { limit = LIMIT_DEFAULT, offset = 0, cursor, total = true } = given;
  if (typeof total !== 'boolean') return wrong('total', 'is true or false');
  const after = cursor ? Buffer.from(String(cursor as string), 'base64url').subarray(CHECKSUM_BYTES) : null;
  if (after !== null && cursorAfter(after, query) !== cursor) wrong('cursor', 'is not that of a page with this order');
  return { query, limit: countOf(limit, 'limit'), offset: countOf(offset, 'offset'), after, counts: total };
};
