// Printed by `tideline declare`. Edit it as you like: a node stores only the columns that have a field.
// Dates and times are ISO texts. A bigint, or a numeric of more than 15 digits, is a text, since a number could change it.

import { groupKey, topic } from 'tideline/views';
import { z } from 'zod';

/**
 * A number. NaN and the infinities arrive as texts, because JSON lacks them. For the same reason no view can store or sum
 * them, so if your column has such values, test the field with Number.isFinite first.
 */
export const pgNumber = z.union([
  z.number(),
  z.custom<number | string>((value) => /^(NaN|-?Infinity)$/.test(String(value))).transform(Number),
]);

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
    l_shipdate: z.string(), // date
    l_commitdate: z.string(), // date
    l_receiptdate: z.string(), // date
    l_shipinstruct: z.string(),
    l_shipmode: z.string(),
    l_comment: z.string(),
  }),
  postgres: { table: 'lineitem' },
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
    o_orderdate: z.string(), // date
    o_orderpriority: z.string(),
    o_clerk: z.string(),
    o_shippriority: z.int(),
    o_comment: z.string(),
  }),
  postgres: { table: 'orders' },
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
});

// The foreign keys, as in table(supplier).join(table(nation), supplierTo.nation, …).
export const supplierTo = {
  nation: (row: { s_nationkey: number }) => row.s_nationkey,
};
