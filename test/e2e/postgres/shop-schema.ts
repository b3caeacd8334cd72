/** A table with a column of each type whose text misleads JavaScript. `test/releases/0.6.0/declared-tables.txt` was printed of it. */
export const SHOP_SQL = `
  CREATE TYPE urgency AS ENUM ('low', 'medium', 'high');
  CREATE DOMAIN culture AS char(6);
  CREATE TABLE days (day date PRIMARY KEY);
  CREATE TABLE shifts (at timestamptz, team char(4), PRIMARY KEY (at, team));
  CREATE TABLE items (
    id int8 PRIMARY KEY, likes int8 NOT NULL, price numeric(19, 4) NOT NULL, rate numeric NOT NULL, coins numeric(38, 18) NOT NULL,
    cash money NOT NULL, at timestamptz NOT NULL, due date, stamps timestamp[], culture culture NOT NULL, urgency urgency NOT NULL,
    parent int8 REFERENCES items);
  INSERT INTO days VALUES ('2026-03-01');
  INSERT INTO shifts VALUES ('2026-03-01Z', 'a'), ('2026-03-02Z', 'a');
  INSERT INTO items VALUES
    (1, 9, 9.5, 7.5, 0.000000012, -1234.5, '2026-03-01Z', '2026-03-01', '{2026-03-01,NULL}', 'en', 'high', NULL),
    (2, 10, 120, 7.50, 1200, 0.07, '2026-03-01 12:00:00.999999Z', NULL, NULL, E'en\\t', 'medium', 1),
    (9007199254740993, 3, 30, 19, 0, 0, '2026-03-02Z', '0044-03-15', '{}', 'en', 'low', 2)`;
