// The 22 queries of queries.sql, as views over the tables that `tideline declare` has printed.
// A query with a limit is one row with the list `top`. The rows of the others have no order, until `find` gives them one.
import { asc, avg, count, countDistinct, max, min, sum, table, top, type RowOf } from 'tideline/views';
import { customer, lineitem, nation, orders, part, partsupp, region, supplier } from './tables.js';
import { customerTo, lineitemTo, nationTo, ordersTo, partsuppTo, supplierTo } from './tables.js';

const lines = table(lineitem);
type Line = RowOf<typeof lines>;

// The scale of an exact sum is the number of decimals that its inputs have. A product has those of all its factors.
const CENTS = { scale: 2 };
const PRODUCT = { scale: 4 };

const revenueOf = (line: Line) => line.l_extendedprice * (1 - line.l_discount);

// A join costs less if its rows are narrow, and if the join that drops the most rows comes first.
const saleOf = (line: Line) => {
  const { l_orderkey, l_partkey, l_suppkey, l_quantity } = line;
  return { l_orderkey, l_partkey, l_suppkey, l_quantity, revenue: revenueOf(line) };
};
const sales = lines.map(saleOf);

const isWithin = (date: Date, from: string, before: string) => date >= new Date(from) && date < new Date(before);
const isBetween = (value: number, least: number, most: number) => value >= least && value <= most;

const ordersWithin = (from: string, before: string) =>
  table(orders).filter((o) => isWithin(o.o_orderdate, from, before));
const shippedWithin = (from: string, before: string) => lines.filter((l) => isWithin(l.l_shipdate, from, before));

// A subquery with one value is an aggregate without groups, whose key is `all`.
const all = () => 'all';

const nations = table(nation);
const nationsNamed = (...names: string[]) => nations.filter((n) => names.includes(n.n_name));
const regionsNamed = (name: string) => table(region).filter((r) => r.r_name === name);
const nationsIn = (name: string) => nations.whereExists(regionsNamed(name), nationTo.region);
const suppliersOf = (places: typeof nations) =>
  table(supplier).join(places, supplierTo.nation, (s, { n_name }) => ({ ...s, n_name }));
const customersOf = (places: typeof nations) =>
  table(customer).join(places, customerTo.nation, (c, { n_name }) => ({ ...c, n_name }));

/** Pricing summary report. */
export const q1 = lines
  .filter((l) => l.l_shipdate <= new Date('1998-09-02'))
  .groupBy(({ l_returnflag, l_linestatus }) => ({ l_returnflag, l_linestatus }))
  .aggregate({
    sum_qty: sum((l) => l.l_quantity, CENTS),
    sum_base_price: sum((l) => l.l_extendedprice, CENTS),
    sum_disc_price: sum(revenueOf, PRODUCT),
    // This total has more digits than a number holds, so it is a text.
    sum_charge: sum((l) => (revenueOf(l) * (1 + l.l_tax)).toFixed(6), { scale: 6 }),
    avg_qty: avg((l) => l.l_quantity, CENTS),
    avg_price: avg((l) => l.l_extendedprice, CENTS),
    avg_disc: avg((l) => l.l_discount, CENTS),
    count_order: count(),
  })
  .view({ name: 'q1', version: 1 });

const steelParts = table(part).filter((p) => p.p_size === 42 && p.p_type.endsWith('STEEL'));
const asianOffers = table(partsupp)
  .join(steelParts, partsuppTo.part, (ps, { p_partkey, p_mfgr }) => ({ ...ps, p_partkey, p_mfgr }))
  .join(suppliersOf(nationsIn('ASIA')), partsuppTo.supplier, (ps, s) => ({ ...ps, ...s }));
const lowestCosts = asianOffers
  .groupBy(({ p_partkey }) => ({ p_partkey }))
  .aggregate({ cost: min((ps) => ps.ps_supplycost) });

/** Minimum cost supplier. A correlated subquery becomes an aggregate by the column that correlates it. */
export const q2 = asianOffers
  .whereExists(
    lowestCosts,
    (ps) => [ps.p_partkey, ps.ps_supplycost],
    (lowest) => [lowest.p_partkey, lowest.cost],
  )
  .map(({ s_acctbal, s_name, n_name, p_partkey, p_mfgr, s_address, s_phone, s_comment }) => ({
    s_acctbal,
    s_name,
    n_name,
    p_partkey,
    p_mfgr,
    s_address,
    s_phone,
    s_comment,
  }))
  .aggregate({
    top: top(100, [
      (row) => row.s_acctbal,
      asc((row) => row.n_name),
      asc((row) => row.s_name),
      asc((row) => row.p_partkey),
    ]),
  })
  .view({ name: 'q2', version: 1 });

const earlyOrders = table(orders).filter((o) => o.o_orderdate < new Date('1995-03-15'));
const builders = table(customer).filter((c) => c.c_mktsegment === 'BUILDING');

/** Shipping priority. */
export const q3 = lines
  .filter((l) => l.l_shipdate > new Date('1995-03-15'))
  .map(saleOf)
  .join(earlyOrders, lineitemTo.orders, (l, o) => ({ ...l, ...o }))
  .whereExists(builders, ordersTo.customer)
  .groupBy(({ l_orderkey, o_orderdate, o_shippriority }) => ({ l_orderkey, o_orderdate, o_shippriority }))
  .aggregate({ revenue: sum((l) => l.revenue, PRODUCT) })
  .aggregate({ top: top(10, [(row) => row.revenue, asc((row) => row.o_orderdate), asc((row) => row.l_orderkey)]) })
  .view({ name: 'q3', version: 1 });

const isLate = (line: Line) => line.l_receiptdate > line.l_commitdate;
const lateLines = lines.filter(isLate).map(({ l_orderkey, l_suppkey }) => ({ l_orderkey, l_suppkey }));

/** Order priority checking. */
export const q4 = ordersWithin('1993-07-01', '1993-10-01')
  .whereExists(lateLines, (o) => o.o_orderkey, lineitemTo.orders)
  .groupBy(({ o_orderpriority }) => ({ o_orderpriority }))
  .aggregate({ order_count: count() })
  .view({ name: 'q4', version: 1 });

/** Local supplier volume. */
export const q5 = sales
  .join(ordersWithin('1994-01-01', '1995-01-01'), lineitemTo.orders, (l, { o_custkey }) => ({ ...l, o_custkey }))
  .join(table(customer), ordersTo.customer, (l, { c_nationkey }) => ({ ...l, c_nationkey }))
  .join(table(supplier), lineitemTo.supplier, (l, { s_nationkey }) => ({ ...l, s_nationkey }))
  .filter((l) => l.c_nationkey === l.s_nationkey)
  .join(nationsIn('ASIA'), supplierTo.nation, (l, { n_name }) => ({ ...l, n_name }))
  .groupBy(({ n_name }) => ({ n_name }))
  .aggregate({ revenue: sum((l) => l.revenue, PRODUCT) })
  .view({ name: 'q5', version: 1 });

/** Forecasting revenue change. */
export const q6 = shippedWithin('1994-01-01', '1995-01-01')
  .filter((l) => isBetween(l.l_discount, 0.05, 0.07) && l.l_quantity < 24)
  .aggregate({ revenue: sum((l) => l.l_extendedprice * l.l_discount, PRODUCT) })
  .view({ name: 'q6', version: 1 });

const neighbors = nationsNamed('FRANCE', 'GERMANY');

/** Volume shipping. */
export const q7 = shippedWithin('1995-01-01', '1997-01-01')
  .map((l) => ({ ...saleOf(l), l_year: l.l_shipdate.getUTCFullYear() }))
  .join(suppliersOf(neighbors), lineitemTo.supplier, (l, s) => ({ ...l, supp_nation: s.n_name }))
  .join(table(orders), lineitemTo.orders, (l, { o_custkey }) => ({ ...l, o_custkey }))
  .join(customersOf(neighbors), ordersTo.customer, (l, c) => ({ ...l, cust_nation: c.n_name }))
  .filter((l) => l.supp_nation !== l.cust_nation)
  .groupBy(({ supp_nation, cust_nation, l_year }) => ({ supp_nation, cust_nation, l_year }))
  .aggregate({ revenue: sum((l) => l.revenue, PRODUCT) })
  .view({ name: 'q7', version: 1 });

const tinParts = table(part).filter((p) => p.p_type === 'LARGE BURNISHED TIN');

/** National market share. */
export const q8 = sales
  .whereExists(tinParts, lineitemTo.part)
  .join(ordersWithin('1995-01-01', '1997-01-01'), lineitemTo.orders, (l, o) => ({ ...l, ...o }))
  .whereExists(customersOf(nationsIn('AMERICA')), ordersTo.customer)
  .join(suppliersOf(nations), lineitemTo.supplier, (l, { n_name }) => ({ ...l, n_name }))
  .groupBy((l) => ({ o_year: l.o_orderdate.getUTCFullYear() }))
  .aggregate({
    national: sum((l) => (l.n_name === 'UNITED STATES' ? l.revenue : 0), PRODUCT),
    total: sum((l) => l.revenue, PRODUCT),
  })
  .map(({ o_year, national, total }) => ({ o_year, mkt_share: national / total }))
  .view({ name: 'q8', version: 1 });

const greenParts = table(part).filter((p) => p.p_name.includes('green'));

/** Product type profit measure. */
export const q9 = sales
  .whereExists(greenParts, lineitemTo.part)
  .join(table(partsupp), lineitemTo.partsupp, (l, ps) => ({ ...l, cost: ps.ps_supplycost * l.l_quantity }))
  .join(suppliersOf(nations), lineitemTo.supplier, (l, { n_name }) => ({ ...l, n_name }))
  .join(table(orders), lineitemTo.orders, (l, o) => ({ ...l, o_year: o.o_orderdate.getUTCFullYear() }))
  .groupBy(({ n_name, o_year }) => ({ nation: n_name, o_year }))
  .aggregate({ sum_profit: sum((l) => l.revenue - l.cost, PRODUCT) })
  .view({ name: 'q9', version: 1 });

/** Returned item reporting. The customer's columns are joined after the sum, so that no line has to carry them. */
export const q10 = lines
  .filter((l) => l.l_returnflag === 'R')
  .map(saleOf)
  .join(ordersWithin('1993-10-01', '1994-01-01'), lineitemTo.orders, (l, { o_custkey }) => ({ ...l, o_custkey }))
  .groupBy(({ o_custkey }) => ({ o_custkey }))
  .aggregate({ revenue: sum((l) => l.revenue, PRODUCT) })
  .join(customersOf(nations), ordersTo.customer, ({ revenue }, { c_nationkey, c_mktsegment, ...shown }) => ({
    ...shown,
    revenue,
  }))
  .aggregate({ top: top(20, [(row) => row.revenue, asc((row) => row.c_custkey)]) })
  .view({ name: 'q10', version: 1 });

const germanStock = table(partsupp)
  .whereExists(suppliersOf(nationsNamed('GERMANY')), partsuppTo.supplier)
  .groupBy(({ ps_partkey }) => ({ ps_partkey }))
  .aggregate({ value: sum((ps) => ps.ps_supplycost * ps.ps_availqty, CENTS) });
const wholeStock = germanStock.aggregate({ total: sum((stock) => stock.value, CENTS) });

/** Important stock identification. */
export const q11 = germanStock
  .join(wholeStock, all, (stock, { total }) => ({ stock, total }))
  .filter(({ stock, total }) => 1000 * stock.value > total)
  .map(({ stock }) => stock)
  .view({ name: 'q11', version: 1 });

/** Shipping modes and order priority. */
export const q12 = lines
  .filter((l) => ['MAIL', 'SHIP'].includes(l.l_shipmode) && l.l_shipdate < l.l_commitdate && isLate(l))
  .filter((l) => isWithin(l.l_receiptdate, '1994-01-01', '1995-01-01'))
  .join(table(orders), lineitemTo.orders, ({ l_shipmode }, o) => ({
    l_shipmode,
    isHigh: ['1-URGENT', '2-HIGH'].includes(o.o_orderpriority),
  }))
  .groupBy(({ l_shipmode }) => ({ l_shipmode }))
  .aggregate({ high_line_count: sum((l) => (l.isHigh ? 1 : 0)), low_line_count: sum((l) => (l.isHigh ? 0 : 1)) })
  .view({ name: 'q12', version: 1 });

const ordinaryOrders = table(orders).filter((o) => !/special.*requests/s.test(o.o_comment));
const custkeyOf = (c: { c_custkey: number }) => c.c_custkey;

/** Customer distribution. */
export const q13 = table(customer)
  .leftJoinMany(ordinaryOrders, custkeyOf, ordersTo.customer, ({ c_custkey }, o) => ({ c_custkey, id: o?.o_orderkey }))
  .groupBy(({ c_custkey }) => ({ c_custkey }))
  .aggregate({ c_count: count((row) => row.id) })
  .groupBy(({ c_count }) => ({ c_count }))
  .aggregate({ custdist: count() })
  .view({ name: 'q13', version: 1 });

/** Promotion effect. */
export const q14 = shippedWithin('1995-09-01', '1995-10-01')
  .join(table(part), lineitemTo.part, (l, p) => ({ ...l, isPromoted: p.p_type.startsWith('PROMO') }))
  .aggregate({ promoted: sum((l) => (l.isPromoted ? revenueOf(l) : 0), PRODUCT), total: sum(revenueOf, PRODUCT) })
  .map(({ promoted, total }) => ({ promo_revenue: (100 * promoted) / total }))
  .view({ name: 'q14', version: 1 });

const supplierRevenues = shippedWithin('1996-01-01', '1996-04-01')
  .groupBy(({ l_suppkey }) => ({ l_suppkey }))
  .aggregate({ total_revenue: sum(revenueOf, PRODUCT) });
const bestRevenue = supplierRevenues.aggregate({ highest: max((row) => row.total_revenue) });

/** Top supplier. Unlike `top(1, …)`, this has all suppliers that share the first place. */
export const q15 = supplierRevenues
  .whereExists(
    bestRevenue,
    (row) => row.total_revenue,
    (best) => best.highest,
  )
  .join(table(supplier), lineitemTo.supplier, ({ total_revenue }, { s_suppkey, s_name, s_address, s_phone }) => ({
    s_suppkey,
    s_name,
    s_address,
    s_phone,
    total_revenue,
  }))
  .view({ name: 'q15', version: 1 });

const wantedParts = table(part)
  .filter((p) => p.p_brand !== 'Brand#45' && !p.p_type.startsWith('MEDIUM POLISHED'))
  .filter((p) => [49, 14, 23, 45, 19, 3, 36, 9].includes(p.p_size));
const blamedSuppliers = table(supplier).filter((s) => /Customer.*Complaints/s.test(s.s_comment));

/** Parts/supplier relationship. */
export const q16 = table(partsupp)
  .join(wantedParts, partsuppTo.part, ({ ps_suppkey }, p) => ({ ...p, ps_suppkey }))
  .whereNotExists(blamedSuppliers, partsuppTo.supplier)
  .groupBy(({ p_brand, p_type, p_size }) => ({ p_brand, p_type, p_size }))
  .aggregate({ supplier_cnt: countDistinct((ps) => ps.ps_suppkey) })
  .view({ name: 'q16', version: 1 });

const largePackages = table(part).filter((p) => p.p_brand === 'Brand#32' && p.p_container === 'LG PKG');
const packageLines = lines
  .map(({ l_partkey, l_quantity, l_extendedprice }) => ({ l_partkey, l_quantity, l_extendedprice }))
  .whereExists(largePackages, lineitemTo.part);
const usualQuantities = packageLines
  .groupBy(({ l_partkey }) => ({ l_partkey }))
  .aggregate({ usual: avg((l) => l.l_quantity, CENTS) });

/** Small-quantity-order revenue. It multiplies by 5, since 0.2 is inexact as a number and a quantity can equal the bound. */
export const q17 = packageLines
  .join(usualQuantities, lineitemTo.part, (l, { usual }) => ({ ...l, usual }))
  .filter((l) => 5 * l.l_quantity < l.usual)
  .aggregate({ total: sum((l) => l.l_extendedprice, CENTS) })
  .map(({ total }) => ({ avg_yearly: total / 7 }))
  .view({ name: 'q17', version: 1 });

/** Large volume customer. */
export const q18 = lines
  .groupBy(({ l_orderkey }) => ({ l_orderkey }))
  .aggregate({ sum_qty: sum((l) => l.l_quantity, CENTS) })
  .filter(({ sum_qty }) => sum_qty > 300)
  .join(table(orders), lineitemTo.orders, ({ sum_qty }, o) => ({ ...o, sum_qty }))
  .join(
    table(customer),
    ordersTo.customer,
    ({ o_orderkey, o_orderdate, o_totalprice, sum_qty }, { c_name, c_custkey }) => ({
      c_name,
      c_custkey,
      o_orderkey,
      o_orderdate,
      o_totalprice,
      sum_qty,
    }),
  )
  .aggregate({
    top: top(100, [(row) => row.o_totalprice, asc((row) => row.o_orderdate), asc((row) => row.o_orderkey)]),
  })
  .view({ name: 'q18', version: 1 });

const OFFERS = [
  { brand: 'Brand#24', containers: ['SM CASE', 'SM BOX', 'SM PACK', 'SM PKG'], sizeMax: 5, quantityMin: 3 },
  { brand: 'Brand#41', containers: ['MED BAG', 'MED BOX', 'MED PKG', 'MED PACK'], sizeMax: 10, quantityMin: 11 },
  { brand: 'Brand#32', containers: ['LG CASE', 'LG BOX', 'LG PACK', 'LG PKG'], sizeMax: 15, quantityMin: 21 },
];

/** Discounted revenue. */
export const q19 = lines
  .filter((l) => ['AIR', 'AIR REG'].includes(l.l_shipmode) && l.l_shipinstruct === 'DELIVER IN PERSON')
  .join(table(part), lineitemTo.part, (l, p) => ({ ...l, ...p }))
  .filter((l) =>
    OFFERS.some(
      ({ brand, containers, sizeMax, quantityMin }) =>
        l.p_brand === brand &&
        containers.includes(l.p_container) &&
        isBetween(l.p_size, 1, sizeMax) &&
        isBetween(l.l_quantity, quantityMin, quantityMin + 10),
    ),
  )
  .aggregate({ revenue: sum(revenueOf, PRODUCT) })
  .view({ name: 'q19', version: 1 });

const frostedParts = table(part).filter((p) => p.p_name.startsWith('frosted'));
const excessStock = shippedWithin('1994-01-01', '1995-01-01')
  .map(saleOf)
  .whereExists(frostedParts, lineitemTo.part)
  .groupBy(({ l_partkey, l_suppkey }) => ({ l_partkey, l_suppkey }))
  .aggregate({ shipped: sum((l) => l.l_quantity, CENTS) })
  .join(table(partsupp), lineitemTo.partsupp, ({ shipped }, ps) => ({ ...ps, shipped }))
  .filter((ps) => ps.ps_availqty > ps.shipped / 2);

/** Potential part promotion. */
export const q20 = suppliersOf(nationsNamed('UNITED STATES'))
  .whereExists(excessStock, (s) => s.s_suppkey, partsuppTo.supplier)
  .map(({ s_name, s_address }) => ({ s_name, s_address }))
  .view({ name: 'q20', version: 1 });

const finishedOrders = table(orders).filter((o) => o.o_orderstatus === 'F');
const ordersDelayedByOne = lines
  .groupBy(({ l_orderkey }) => ({ l_orderkey }))
  .aggregate({ all: countDistinct((l) => l.l_suppkey), late: countDistinct((l) => (isLate(l) ? l.l_suppkey : null)) })
  .filter((suppliers) => suppliers.all > 1 && suppliers.late === 1);

/** Suppliers who kept orders waiting. "Another supplier, but no other late one" is a matter of counting each order's suppliers. */
export const q21 = lateLines
  .whereExists(ordersDelayedByOne, lineitemTo.orders)
  .join(suppliersOf(nationsNamed('CHINA')), lineitemTo.supplier, (l, { s_name }) => ({ ...l, s_name }))
  .whereExists(finishedOrders, lineitemTo.orders)
  .groupBy(({ s_name }) => ({ s_name }))
  .aggregate({ numwait: count() })
  .aggregate({ top: top(100, [(row) => row.numwait, asc((row) => row.s_name)]) })
  .view({ name: 'q21', version: 1 });

const prospects = table(customer)
  .map(({ c_custkey, c_acctbal, c_phone }) => ({ c_custkey, c_acctbal, cntrycode: c_phone.slice(0, 2) }))
  .filter((c) => ['13', '31', '23', '29', '30', '18', '17'].includes(c.cntrycode));
const usualBalance = prospects.filter((c) => c.c_acctbal > 0).aggregate({ usual: avg((c) => c.c_acctbal, CENTS) });

/** Global sales opportunity. */
export const q22 = prospects
  .whereNotExists(table(orders), custkeyOf, ordersTo.customer)
  .join(usualBalance, all, (c, { usual }) => ({ ...c, usual }))
  .filter((c) => c.c_acctbal > c.usual)
  .groupBy(({ cntrycode }) => ({ cntrycode }))
  .aggregate({ numcust: count(), totacctbal: sum((c) => c.c_acctbal, CENTS) })
  .view({ name: 'q22', version: 1 });
