-- These statements run before the slot is created, so the stream has none of their rows.
CREATE TABLE orders (id int PRIMARY KEY, customer_name text, cents int, undeclared text);
CREATE TABLE lines (shop text, item text, quantity int, PRIMARY KEY (shop, item));
CREATE TABLE outbox (id serial PRIMARY KEY, key text, type text, value jsonb);
CREATE TABLE unfollowed (id int PRIMARY KEY);

-- A value of this size that may not be compressed is stored out of line (TOAST).
CREATE TABLE pages (id int PRIMARY KEY, title text, body text);
ALTER TABLE pages ALTER body SET STORAGE EXTERNAL;
INSERT INTO pages VALUES (1, 'first', repeat('x', 2100));

CREATE TYPE mood AS ENUM ('calm', 'glad');
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TABLE samples (
  id uuid PRIMARY KEY, flag bool, small int2, big int8, price numeric, exact numeric, ratio float8, note varchar(20), bytes bytea,
  document jsonb, day date, local timestamp, instant timestamptz, span interval, mood mood, amount positive, tags text[], grid int[]
);

CREATE PUBLICATION recorded FOR TABLE orders, lines, outbox, unfollowed, pages, samples WITH (publish_via_partition_root = true);
