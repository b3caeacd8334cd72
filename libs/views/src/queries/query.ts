import { crc32 } from 'node:zlib';
import { INDEX_FIELDS_MAX, isFieldName } from './fields.js';
import {
  KEY_FIELD,
  checkedWhereOf,
  fieldValueOf,
  hasOperator,
  isPlainObject,
  isValueList,
  partsOfWhere,
  wrong,
} from './where.js';
import type { CheckedCondition, CheckedWhere } from './where.js';

type OrderDirection = 'asc' | 'desc';

/** A checked query without its paging. It is JSON, and `queryOf` returns it unchanged. */
export interface Query {
  readonly where: CheckedWhere;
  readonly prefix: string;
  /**
   * A field, or `$key`. It is a list if there are several sort keys, and beside `nulls`. A node of 0.5.0 refuses the list, whereas it would
   * overlook `nulls`.
   */
  readonly orderBy: string | readonly (readonly [field: string, direction: OrderDirection])[];
  /** The direction of the first sort key. */
  readonly order: OrderDirection;
  /** Absent if null sorts below all values. */
  readonly nulls?: 'first' | 'last';
  /** The bounds of the first sort key. */
  readonly from: string | number | null;
  readonly to: string | number | null;
}

/** The checked options of `find`. */
export interface FindRequest {
  readonly query: Query;
  readonly limit: number;
  readonly offset: number;
  /** The place that the page follows; see sort-order.ts. */
  readonly after: Buffer | null;
  /** Whether the matches are counted. */
  readonly counts: boolean;
}

export const QUERY_LIMITS = { limit: 10_000, offset: 100_000, sortKeys: INDEX_FIELDS_MAX } as const;
const LIMIT_DEFAULT = 100;
const CHECKSUM_BYTES = 4;
const OPTIONS = 'where prefix orderBy order nulls from to limit offset cursor total'.split(' ');

const isDirection = (given: unknown): given is OrderDirection => given === 'asc' || given === 'desc';

const sortKeysOf = (orderBy: unknown, order: OrderDirection): [field: string, direction: OrderDirection][] => {
  const form = "is a field, or a list of fields with their directions, as [['priority', 'desc'], 'due']";
  const given: unknown[] = Array.isArray(orderBy) ? orderBy : [[orderBy, order]];
  if (given.length > QUERY_LIMITS.sortKeys) wrong('orderBy', `has at most ${QUERY_LIMITS.sortKeys} fields`);
  const keys = Array.from(given, (each): [string, OrderDirection] => {
    // ['priority', 'desc'] would otherwise sort upwards by priority, and then by a field named desc.
    if (isDirection(each)) wrong('orderBy', form);
    const [field, direction, ...rest] = (Array.isArray(each) ? each : [each, order]) as unknown[];
    if (field !== KEY_FIELD && !isFieldName(field)) return wrong('orderBy', form);
    return isDirection(direction) && rest.length === 0 ? [field, direction] : wrong('orderBy', form);
  });
  if (new Set(keys.map(([field]) => field)).size < keys.length) wrong('orderBy', 'names a field twice');
  // No two rows have the same key, so later fields decide nothing. Ties follow the first direction anyway.
  const last = keys.findIndex(([field]) => field === KEY_FIELD);
  if (last >= 0) keys.length = last > 0 && keys[last][1] === keys[0][1] ? last : last + 1;
  return keys.length === 0 ? [[KEY_FIELD, order]] : keys;
};

const orderOf = (options: Record<string, unknown>): Pick<Query, 'orderBy' | 'order' | 'nulls'> => {
  const { orderBy = KEY_FIELD, order = 'asc', nulls } = options;
  if (!isDirection(order)) return wrong('order', 'is asc or desc');
  if (nulls !== undefined && nulls !== 'first' && nulls !== 'last') return wrong('nulls', 'is first or last');
  const keys = sortKeysOf(orderBy, order);
  const [[first, firstDirection]] = keys;
  const moves = ([field, direction]: (typeof keys)[number]): boolean =>
    field !== KEY_FIELD && nulls === (direction === 'asc' ? 'last' : 'first');
  if (nulls !== undefined && keys.some(moves)) return { orderBy: keys, order: firstDirection, nulls };
  return { orderBy: keys.length > 1 ? keys : first, order: firstDirection };
};

/** `$key: { startsWith }` also becomes the query's prefix, by which rights are checked and keys are sought. */
const selectionOf = (where: CheckedWhere, prefix: string): Pick<Query, 'where' | 'prefix'> => {
  const { [KEY_FIELD]: ofKeys = [], ...others } = where as Record<string, CheckedCondition>;
  if (isValueList(ofKeys) || ofKeys.mode !== undefined || ofKeys.startsWith?.startsWith(prefix) !== true)
    return { where, prefix };
  return { where: Object.keys(ofKeys).length === 1 ? others : where, prefix: ofKeys.startsWith };
};

/** Checks the options that select and order, and ignores others. @throws TidelineError `bad-request` */
export const queryOf = (options: unknown): Query => {
  if (!isPlainObject(options)) return wrong('query', 'is an object, as { where, orderBy, limit }');
  const { where = {}, prefix = '' } = options;
  if (typeof prefix !== 'string') return wrong('prefix', 'is a text');
  const order = orderOf(options);
  const [from, to] = ['from', 'to'].map((name) => {
    const bound = fieldValueOf(options[name] ?? null, name);
    if (typeof bound === 'boolean') return wrong(name, 'is a text, a number or a date');
    if (bound !== null && options['orderBy'] === undefined)
      wrong(name, 'needs orderBy, which names the field that it bounds');
    const isOfKeys = order.orderBy === KEY_FIELD;
    return isOfKeys && typeof bound === 'number' ? wrong(name, 'bounds the key, which is a text') : bound;
  });
  if (from !== null && to !== null && typeof from !== typeof to) wrong('to', 'has another type than from');
  return { ...selectionOf(checkedWhereOf(where), prefix), ...order, from, to };
};

/** The name of these features in the refusal of a cluster that is not upgraded yet. */
export const OPERATORS_FEATURE = 'queries with operators, or, several sort keys or nulls';

/** Whether a query has operators, `or`, several sort keys or `nulls`. The nodes of 0.5.0 know none of these. */
export const usesOperators = ({ where, orderBy }: Query): boolean => {
  const { conditions, alternatives } = partsOfWhere(where);
  return typeof orderBy !== 'string' || alternatives !== null || conditions.some(([, each]) => !isValueList(each));
};

/** Whether a `where` has `isEmpty` or `endsWith`, which the nodes of 0.6.0 do not know. */
export const usesIsEmptyOrEndsWith = (where: CheckedWhere): boolean => {
  const { conditions, alternatives } = partsOfWhere(where);
  return (
    conditions.some(([, each]) => hasOperator(each, 'isEmpty') || hasOperator(each, 'endsWith')) ||
    (alternatives ?? []).some(usesIsEmptyOrEndsWith)
  );
};

/** Returns the text that continues a query after a place. Any bytes are a place, so a checksum tells a damaged cursor or one of another order. */
export const cursorAfter = (place: Buffer, { orderBy, order, nulls }: Query): string => {
  const sortKeys = typeof orderBy === 'string' ? orderBy : JSON.stringify([orderBy, nulls]);
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32BE(crc32(place, crc32(`${order} ${sortKeys}`)));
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
