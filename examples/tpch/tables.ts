// Printed by `tideline declare`. Edit it as you like: a node stores only the columns that have a field.
// Amounts and counters are numbers, and times are Dates. Keys and foreign keys keep their texts, so that joins find their rows.
// With onError: 'halt', a read of a view fails while a row of the topic is left out, for example because it no longer fits
// its schema. Without that option, the view would answer without the row.

import { groupKey, topic, type DecimalText } from 'tideline/views';
import { z } from 'zod';

/** The error for a value that a field cannot hold. It says which schema to write instead. */
export const pgRefusal = (holder: string, remedy: string) => ({
  error: ({ input }: { input?: unknown }) =>
    input === null
      ? 'the column has null: add .nullable() to the field'
      : input === undefined
        ? 'the row lacks this field'
        : holder + ' cannot hold ' + String(input).slice(0, 60) + ': declare the field as ' + remedy,
});

/**
 * A number. An amount that a number would change is an error. In a numeric without a scale, a fraction of more than six
 * places counts as an approximation, such as a third, and is rounded to about 15 digits.
 * NaN and the infinities arrive as texts, because JSON lacks them. For the same reason no view can store or sum them, and
 * only SQL takes NaN as the greatest number. So if your column has such values, test the field with Number.isFinite first.
 */
export const pgNumber = z.union(
  [
    z.number(),
    z
      .unknown()
      .refine((value) => value === 'NaN' || value === 'Infinity' || value === '-Infinity', { abort: true })
      .transform(Number)
      .meta({ type: 'number' }),
  ],
  pgRefusal('a number', 'pgDecimal, which is its text'),
);

/**
 * A time as a Date, which drops the microseconds. A date is its midnight in UTC, so read it with getUTCFullYear and the
 * like. A timestamp is taken as UTC, unless its topic has a timeZone. Infinity and the years outside of 1 to 9999 are
 * errors. Compare two of them with <, or by getTime(): === asks whether they are the same object.
 */
export const pgDate = z
  .unknown()
  .refine(
    (value) => value instanceof Date || (typeof value === 'string' && /^\d{4}-\d\d-\d\d(T|$)/.test(value)),
    pgRefusal('a Date', 'z.string()'),
  )
  .meta({ type: 'string' })
  .pipe(z.coerce.date());

/**
 * A bigint or a numeric as its text, which keeps every digit. Keys and foreign keys have this form.
 * The text '9' is greater than '10', and '1' + '2' is '12'. So write Number(a.id) < Number(b.id), and give min, max and
 * top { numeric: true }. The compiler refuses it in the orderBy of find, so sort a view by a field that has Number(id).
 */
export const pgDecimal: z.ZodType<PgDecimal, string> = z.string();
export type PgDecimal = DecimalText & { readonly noOrderBy?: true };

// The key is c_custkey.
export const customer = topic('customer', {
  value: z.object({
    c_custkey: z.int(),
    c_name: z.string(),
    c_address: z.string(),
    c_nationkey: z.int(),
    c_phone: z.string(),
    c_acctbal: pgNumber, // numeric(12,2)
    c_mktsegment: z.string(),
    c_comment: z.string(),
  }),
  postgres: { table: 'customer' },
  onError: 'halt',
});

// The foreign keys, as in table(customer).join(table(nation), customerTo.nation, …).
export const customerTo = {
  nation: (row: { c_nationkey: number }) => row.c_nationkey,
};

// The key is l_orderkey/l_linenumber.
export const lineitem = topic('lineitem', {
  value: z.object({
    l_orderkey: z.int(),
    l_partkey: z.int(),
    l_suppkey: z.int(),
    l_linenumber: z.int(),
    l_quantity: pgNumber, // numeric(12,2)
    l_extendedprice: pgNumber, // numeric(12,2)
    l_discount: pgNumber, // numeric(12,2)
    l_tax: pgNumber, // numeric(12,2)
    l_returnflag: z.string(),
    l_linestatus: z.string(),
    l_shipdate: pgDate, // date
    l_commitdate: pgDate, // date
    l_receiptdate: pgDate, // date
    l_shipinstruct: z.string(),
    l_shipmode: z.string(),
    l_comment: z.string(),
  }),
  postgres: { table: 'lineitem' },
  onError: 'halt',
});

// The foreign keys, as in table(lineitem).join(table(orders), lineitemTo.orders, …).
export const lineitemTo = {
  orders: (row: { l_orderkey: number }) => row.l_orderkey,
  part: (row: { l_partkey: number }) => row.l_partkey,
  partsupp: (row: { l_partkey: number; l_suppkey: number }) =>
    groupKey({ l_partkey: row.l_partkey, l_suppkey: row.l_suppkey }),
  supplier: (row: { l_suppkey: number }) => row.l_suppkey,
};

// The key is n_nationkey.
export const nation = topic('nation', {
  value: z.object({
    n_nationkey: z.int(),
    n_name: z.string(),
    n_regionkey: z.int(),
    n_comment: z.string(),
  }),
  postgres: { table: 'nation' },
  onError: 'halt',
});

// The foreign keys, as in table(nation).join(table(region), nationTo.region, …).
export const nationTo = {
  region: (row: { n_regionkey: number }) => row.n_regionkey,
};

// The key is o_orderkey.
export const orders = topic('orders', {
  value: z.object({
    o_orderkey: z.int(),
    o_custkey: z.int(),
    o_orderstatus: z.string(),
    o_totalprice: pgNumber, // numeric(12,2)
    o_orderdate: pgDate, // date
    o_orderpriority: z.string(),
    o_clerk: z.string(),
    o_shippriority: z.int(),
    o_comment: z.string(),
  }),
  postgres: { table: 'orders' },
  onError: 'halt',
});

// The foreign keys, as in table(orders).join(table(customer), ordersTo.customer, …).
export const ordersTo = {
  customer: (row: { o_custkey: number }) => row.o_custkey,
};

// The key is p_partkey.
export const part = topic('part', {
  value: z.object({
    p_partkey: z.int(),
    p_name: z.string(),
    p_mfgr: z.string(),
    p_brand: z.string(),
    p_type: z.string(),
    p_size: z.int(),
    p_container: z.string(),
    p_retailprice: pgNumber, // numeric(12,2)
    p_comment: z.string(),
  }),
  postgres: { table: 'part' },
  onError: 'halt',
});

// The key is ps_partkey/ps_suppkey.
export const partsupp = topic('partsupp', {
  value: z.object({
    ps_partkey: z.int(),
    ps_suppkey: z.int(),
    ps_availqty: z.int(),
    ps_supplycost: pgNumber, // numeric(12,2)
    ps_comment: z.string(),
  }),
  postgres: { table: 'partsupp' },
  onError: 'halt',
});

// The foreign keys, as in table(partsupp).join(table(part), partsuppTo.part, …).
export const partsuppTo = {
  part: (row: { ps_partkey: number }) => row.ps_partkey,
  supplier: (row: { ps_suppkey: number }) => row.ps_suppkey,
};

// The key is r_regionkey.
export const region = topic('region', {
  value: z.object({
    r_regionkey: z.int(),
    r_name: z.string(),
    r_comment: z.string(),
  }),
  postgres: { table: 'region' },
  onError: 'halt',
});

// The key is s_suppkey.
export const supplier = topic('supplier', {
  value: z.object({
    s_suppkey: z.int(),
    s_name: z.string(),
    s_address: z.string(),
    s_nationkey: z.int(),
    s_phone: z.string(),
    s_acctbal: pgNumber, // numeric(12,2)
    s_comment: z.string(),
  }),
  postgres: { table: 'supplier' },
  onError: 'halt',
});

// The foreign keys, as in table(supplier).join(table(nation), supplierTo.nation, …).
export const supplierTo = {
  nation: (row: { s_nationkey: number }) => row.s_nationkey,
};
