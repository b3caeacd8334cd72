import type pg from 'pg';
import { assert } from '#kernel';
import { QUERIES } from './answers.js';
import { KEYS, type TableName } from './database.js';

/** Updates the first row of the table that `among` selects. `among` continues the clause `FROM table`. */
const updateOne = (table: TableName, assignment: string, among: string): string => {
  const key = KEYS[table].map((column) => `${table}.${column}`).join(', ');
  return `UPDATE ${table} SET ${assignment} WHERE (${key}) = (SELECT ${key} FROM ${table} ${among} ORDER BY ${key} LIMIT 1)`;
};

const raisePrice = (among: string): string => updateOne('lineitem', 'l_extendedprice = l_extendedprice + 1.01', among);

const toggle = (column: string, one: string, other: string): string =>
  `${column} = CASE ${column} WHEN '${one}' THEN '${other}' ELSE '${one}' END`;

const ORDER = 'JOIN orders ON o_orderkey = l_orderkey';
const CUSTOMER = 'JOIN customer ON c_custkey = o_custkey';
const PART = 'JOIN part ON p_partkey = l_partkey';
const nationOf = (supplierKey: string): string =>
  `JOIN supplier ON s_suppkey = ${supplierKey} JOIN nation ON n_nationkey = s_nationkey`;
const SELLER = nationOf('l_suppkey');
const BUYER = `${ORDER} ${CUSTOMER} JOIN nation buyer ON buyer.n_nationkey = c_nationkey`;
const ASIAN = "JOIN region ON r_regionkey = n_regionkey AND r_name = 'ASIA'";
const NATIONALS =
  "SELECT s_suppkey FROM supplier JOIN nation ON n_nationkey = s_nationkey WHERE n_name = 'UNITED STATES'";
const FROSTED = "ps_partkey IN (SELECT p_partkey FROM part WHERE p_name LIKE 'frosted%')";

/** Each statement changes its query's result, however often it runs. It can read that result as the table `result`. */
const CHANGES: Readonly<Record<string, string>> = {
  q1: raisePrice("WHERE l_shipdate < '1998-01-01'"),
  // A dearer supplier undercuts the cheapest.
  q2: updateOne(
    'partsupp',
    'ps_supplycost = (SELECT min(ps_supplycost) - 0.01 FROM partsupp other WHERE other.ps_partkey = partsupp.ps_partkey)',
    `${nationOf('ps_suppkey')} ${ASIAN} JOIN result ON p_partkey = ps_partkey AND result.s_phone <> supplier.s_phone`,
  ),
  q3: raisePrice("JOIN result USING (l_orderkey) WHERE l_shipdate > '1995-03-15'"),
  q4: updateOne(
    'orders',
    toggle('o_orderpriority', '1-URGENT', '5-LOW'),
    `JOIN lineitem ON l_orderkey = o_orderkey
      WHERE o_orderdate BETWEEN '1993-07-01' AND '1993-09-30' AND l_commitdate < l_receiptdate`,
  ),
  q5: raisePrice(
    `${ORDER} ${CUSTOMER} ${SELLER} ${ASIAN} WHERE c_nationkey = s_nationkey AND o_orderdate BETWEEN '1994-01-01' AND '1994-12-31'`,
  ),
  q6: raisePrice("WHERE l_shipdate BETWEEN '1994-01-01' AND '1994-12-31' AND l_discount = 0.06 AND l_quantity < 24"),
  q7: raisePrice(
    `${SELLER} ${BUYER} WHERE nation.n_name = 'GERMANY' AND buyer.n_name = 'FRANCE' AND l_shipdate BETWEEN '1995-01-01' AND '1996-12-31'`,
  ),
  // A line moves from a national supplier to a foreign one, or back.
  q8: updateOne(
    'lineitem',
    `l_suppkey = (SELECT min(s_suppkey) FROM supplier WHERE (s_suppkey IN (${NATIONALS})) <> (l_suppkey IN (${NATIONALS}))
      AND s_nationkey IN (SELECT n_nationkey FROM nation))`,
    `${PART} ${SELLER} ${BUYER} JOIN region ON r_regionkey = buyer.n_regionkey
      WHERE r_name = 'AMERICA' AND p_type = 'LARGE BURNISHED TIN' AND o_orderdate BETWEEN '1995-01-01' AND '1996-12-31'`,
  ),
  q9: raisePrice(
    `${PART} ${ORDER} ${SELLER} JOIN partsupp ON ps_partkey = l_partkey AND ps_suppkey = l_suppkey WHERE p_name LIKE '%green%'`,
  ),
  q10: raisePrice(
    `${ORDER} JOIN result ON c_custkey = o_custkey WHERE o_orderdate BETWEEN '1993-10-01' AND '1993-12-31' AND l_returnflag = 'R'`,
  ),
  // This also moves the threshold, against which every part is compared.
  q11: updateOne(
    'partsupp',
    'ps_availqty = ps_availqty + 1',
    `JOIN result USING (ps_partkey) ${nationOf('ps_suppkey')} WHERE n_name = 'GERMANY'`,
  ),
  q12: updateOne(
    'lineitem',
    toggle('l_shipmode', 'MAIL', 'SHIP'),
    `${ORDER} WHERE l_shipmode IN ('MAIL', 'SHIP') AND l_shipdate < l_commitdate AND l_commitdate < l_receiptdate
      AND l_receiptdate BETWEEN '1994-01-01' AND '1994-12-31'`,
  ),
  q13: updateOne(
    'orders',
    "o_comment = CASE WHEN o_comment LIKE '%special%requests%' THEN 'none' ELSE 'special requests' END",
    CUSTOMER,
  ),
  q14: raisePrice(`${PART} WHERE l_shipdate BETWEEN '1995-09-01' AND '1995-09-30'`),
  q15: raisePrice("JOIN result ON s_suppkey = l_suppkey WHERE l_shipdate BETWEEN '1996-01-01' AND '1996-03-31'"),
  q16: updateOne(
    'supplier',
    "s_comment = CASE WHEN s_comment LIKE '%Customer%Complaints%' THEN 'none' ELSE 'Customer Complaints' END",
    `JOIN partsupp ON ps_suppkey = s_suppkey JOIN part ON p_partkey = ps_partkey
      WHERE p_brand <> 'Brand#45' AND p_type NOT LIKE 'MEDIUM%' AND p_size IN (49, 14, 23)`,
  ),
  q17: raisePrice(
    `${PART} WHERE p_brand = 'Brand#32' AND p_container = 'LG PKG'
      AND 5 * l_quantity < (SELECT avg(l_quantity) FROM lineitem WHERE l_partkey = p_partkey)`,
  ),
  q18: updateOne(
    'lineitem',
    'l_quantity = l_quantity + 50',
    `${ORDER} ${CUSTOMER} WHERE l_orderkey IN (SELECT l_orderkey FROM lineitem GROUP BY l_orderkey HAVING sum(l_quantity) > 250)`,
  ),
  q19: raisePrice(
    `${PART} WHERE l_shipmode = 'AIR' AND l_shipinstruct = 'DELIVER IN PERSON'
      AND p_container ~ '^(SM|LG) (CASE|BOX|PACK|PKG)$'
      AND (p_brand = 'Brand#24' AND p_container LIKE 'SM%' AND p_size <= 5 AND l_quantity BETWEEN 3 AND 13
        OR p_brand = 'Brand#32' AND p_container LIKE 'LG%' AND p_size <= 15 AND l_quantity BETWEEN 21 AND 31)`,
  ),
  // A supplier runs out of all parts of the color, or stocks them again.
  q20: `WITH chosen AS (
      SELECT s_suppkey, (s_name, s_address) IN (TABLE result) AS is_listed
      FROM partsupp JOIN lineitem ON l_partkey = ps_partkey AND l_suppkey = ps_suppkey ${nationOf('ps_suppkey')}
      WHERE ${FROSTED} AND n_name = 'UNITED STATES' AND l_shipdate BETWEEN '1994-01-01' AND '1994-12-31'
      ORDER BY s_suppkey LIMIT 1)
    UPDATE partsupp SET ps_availqty = CASE WHEN is_listed THEN 0 ELSE 9999 END
    FROM chosen WHERE ps_suppkey = s_suppkey AND ${FROSTED}`,
  q21: updateOne(
    'orders',
    toggle('o_orderstatus', 'F', 'O'),
    `JOIN lineitem late ON l_orderkey = o_orderkey ${SELLER}
      WHERE n_name = 'CHINA' AND l_receiptdate > l_commitdate
        AND (SELECT bool_and(l_receiptdate <= l_commitdate) FROM lineitem WHERE l_orderkey = o_orderkey AND l_suppkey <> s_suppkey)`,
  ),
  // This also moves the average, against which every customer is compared.
  q22: updateOne(
    'customer',
    'c_acctbal = c_acctbal + 1.01',
    `JOIN result ON cntrycode = left(c_phone, 2)
      WHERE c_acctbal > 7000 AND NOT EXISTS (SELECT FROM orders WHERE o_custkey = c_custkey)`,
  ),
};

/** Commits a small change that changes the result of a query. The session must skip the checks of foreign keys. */
export const changeResultOf = async (sql: pg.Client, name: string): Promise<void> => {
  const result = `WITH result AS MATERIALIZED (${QUERIES[name]})`;
  const { rowCount } = await sql.query(
    CHANGES[name].startsWith('WITH') ? CHANGES[name].replace('WITH', `${result},`) : `${result} ${CHANGES[name]}`,
  );
  assert(rowCount !== 0, `no row is left that changes ${name}`);
};
