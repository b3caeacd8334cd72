/** A database with the types, names and keys that a generator of declarations is likely to get wrong. */

/** It would end a text or a comment of TypeScript in every way, and then stop the program. */
export const HOSTILE = '\'"`${process.exit(9)}*/\\\n\u2028 require("x");';
const [NAME, TEXT] = [`"${HOSTILE.replaceAll('"', '""')}"`, `'${HOSTILE.replaceAll("'", "''")}'`];

/** Each has the name of a table, the type of its key, that key's values, and the types of the columns that refer to it. */
export const PARENTS: readonly (readonly [
  table: string,
  type: string,
  values: string,
  referring: readonly string[],
])[] = [
  ['bigs', 'int8', '7, -2147483648', ['int4', 'int8']],
  ['ints', 'int4', '7', ['int8', 'positive']],
  ['flags', 'bool', 'true, false', ['bool']],
  ['blobs', 'bytea', String.raw`'\x00ff2f'`, ['bytea']],
  ['codes', 'char(4)', "'a', '😀/'", ['char(4)', 'char(2)', 'char(9)', 'text']],
  ['words', 'text', "'a', '%/'", ['varchar(9)', 'char(5)', 'citext']],
  ['mails', 'citext', "'Ann@É.org'", ['citext']],
  ['prices', 'numeric(12,8)', "7.5, 100, 0.0000001, 'NaN'", ['numeric(12,8)', 'numeric(30,10)', 'numeric']],
  ['totals', 'numeric(30,8)', "7.5, -100, 0.0000001, 'NaN'", ['numeric(30,8)', 'numeric(14,7)', 'numeric']],
  ['amounts', 'numeric', '7.50, 100, 10.0, 0.00000010', ['numeric(14,7)', 'numeric(30,10)']],
  ['doubles', 'float8', "0.1::float4, 7, 'NaN', '-Infinity'", ['float8', 'float4']],
  ['reals', 'float4', "0.1, 1e30, 'NaN'", ['float4', 'float8']],
  ['days', 'date', "'2026-03-01', 'infinity', '0044-03-15 BC'", ['date', 'timestamp']],
  ['times', 'timestamp', "'2026-03-01', '-infinity', '12026-03-01', '0044-03-15 BC'", ['timestamp(3)', 'date']],
  ['moods', 'mood', `'ok', ${TEXT}`, ['mood']],
];

/** The table `links` has a column for each referring type, and a row for each such column and each value. */
const LINKS = PARENTS.map(
  ([table, type, values, referring]) => `
    CREATE TABLE ${table} (k ${type} PRIMARY KEY);
    INSERT INTO ${table} SELECT unnest(ARRAY[${values}]::${type}[]);
    ${referring
      .map(
        (own, i) => `
          ALTER TABLE links ADD c_${table}${i} ${own} REFERENCES ${table};
          INSERT INTO links (c_${table}${i}) SELECT ${type === 'citext' ? "replace(k::text, 'nn', 'NN')" : 'k'}::${own} FROM ${table};`,
      )
      .join('')}`,
).join('');

export const AWKWARD_SQL = String.raw`
  CREATE EXTENSION citext;
  CREATE TYPE mood AS ENUM ('ok', '__proto__', '1', '', ${TEXT});
  ALTER TYPE mood ADD VALUE 'first' BEFORE 'ok';
  CREATE DOMAIN positive AS int CHECK (VALUE > 0);
  CREATE DOMAIN price AS numeric(15,2) NOT NULL;
  CREATE DOMAIN pair AS int[];
  CREATE TYPE ${NAME.replace('"', '"t')} AS (a int, b text);
  CREATE TABLE links (id serial PRIMARY KEY);
  ${LINKS}

  CREATE TABLE kinds (
    id int PRIMARY KEY, price price, big int8, wide numeric(20,2), free numeric, round numeric(15,-5), tiny numeric(15,15), f4 float4, f8 float8,
    day date, at timestamptz, clock timetz, span interval, doc jsonb, raw json, bytes bytea, uid uuid, code char(3), cash money,
    mood mood, moods mood[], grid int[], pairs pair[], prices numeric(6,2)[], bigs int8[], docs jsonb[], boxes box[], stamps timestamp[],
    during tstzrange, net inet, nested ${NAME.replace('"', '"t')}, twice int GENERATED ALWAYS AS (2 * id) STORED);
  INSERT INTO kinds (id, price) VALUES (1, 9999999999999.99);
  INSERT INTO kinds VALUES (2, 'NaN', 9007199254740991, 1234567890123.91, 'Infinity', 900000, 0.000001, 'NaN', '-Infinity',
    '9999-12-31', '0001-01-01Z', '24:00+02', '1 year -2 s', 'null', '{"a": [1e3]}', '\x00ff', '00000000-0000-0000-0000-000000000001', 'a', 12.5,
    ${TEXT}, '{{ok,NULL},{__proto__,""}}', '[0:0][1:1][1:2]={{{1,NULL}}}', '{"{1,2}",NULL}', '{1.5,NaN,NULL}', '{{-9007199254740991}}',
    ARRAY['{"a": 1}'::jsonb, NULL], '{(1,1),(0,0);(2,2),(0,0)}', '{{2026-03-01},{NULL}}', 'empty', '::1', (1, 'x'));

  CREATE SCHEMA sales;
  CREATE TABLE orders (id int PRIMARY KEY);
  CREATE TABLE sales.orders (id int, at timestamptz, shop text, PRIMARY KEY (shop, at, id)) PARTITION BY RANGE (at);
  CREATE TABLE sales.orders_all PARTITION OF sales.orders DEFAULT;
  CREATE TABLE sales."Order Items" (id int PRIMARY KEY, "2" int8, "1" timestamptz, shop text, FOREIGN KEY ("2", "1", shop) REFERENCES sales.orders (id, at, shop));
  INSERT INTO sales.orders VALUES (1, '2026-03-01 07:10:11.5Z', 'a/%'), (1, 'infinity', 'null');
  INSERT INTO sales."Order Items" VALUES (1, 1, '2026-03-01 07:10:11.5Z', 'a/%'), (2, 1, 'infinity', 'null'), (3, 1, 'infinity', NULL);

  CREATE TABLE "default" (id int PRIMARY KEY);
  CREATE TABLE "Orders" (id int PRIMARY KEY);
  CREATE TABLE z (id int NOT NULL UNIQUE, "__proto__" int REFERENCES z (id), "constructor" text, "toString" text, ${NAME} text);
  ALTER TABLE z REPLICA IDENTITY FULL;
  CREATE TABLE ${NAME} (${NAME} int PRIMARY KEY REFERENCES z (id));
  COMMENT ON TABLE z IS ${TEXT};
  COMMENT ON COLUMN z.id IS '@ts-expect-error';
  INSERT INTO z VALUES (1, 1, 'a', 'b', 'c');
  INSERT INTO ${NAME} VALUES (1);

  CREATE TABLE sessions (token text PRIMARY KEY);
  CREATE TABLE users (id int PRIMARY KEY, password_hash text, password_changed_at date, token_count int, session text REFERENCES sessions);
  INSERT INTO sessions VALUES ('hush');
  INSERT INTO users VALUES (1, 'hush', '2026-03-01', 3, 'hush');

  CREATE TABLE keyless (a int);
  CREATE VIEW recent AS SELECT 1 AS one;`;
