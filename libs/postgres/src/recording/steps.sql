-- inserts
INSERT INTO orders VALUES (1, 'ann', 500, 'secret'), (2, 'zoë', NULL, NULL);
INSERT INTO unfollowed VALUES (1);

-- update
UPDATE orders SET cents = 700 WHERE id = 1;

-- changed key
UPDATE orders SET id = 3 WHERE id = 1;

-- delete
DELETE FROM orders WHERE id = 2;

-- key of two columns
INSERT INTO lines VALUES ('a/b', '5%', 2);
DELETE FROM lines;

-- unchanged large value
UPDATE pages SET title = 'second';

-- unchanged large value and changed key
UPDATE pages SET id = 2;

-- unchanged large value and full identity
ALTER TABLE pages REPLICA IDENTITY FULL;
UPDATE pages SET title = 'third';

-- common types
INSERT INTO samples VALUES (
  'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', true, -7, 5000000000, 19.99, 0.10, 0.25, E'a "b"\n', '\x00ff10', '{"a": [1, null]}', '2024-02-29',
  '2024-02-29 12:00:00', '2024-02-29 12:00:00.5+02', '1 day 2 hours', 'glad', 3, ARRAY['a,b', NULL, 'NULL'], '{{1,2},{3,4}}'
);

-- extreme values
UPDATE samples SET big = 9007199254740993, price = 'NaN', ratio = '-Infinity', instant = 'infinity';

-- outbox
INSERT INTO outbox (key, type, value) VALUES ('o1', 'paid', '{"cents": 500}');
UPDATE outbox SET type = 'sent';
DELETE FROM outbox;

-- messages
SELECT pg_logical_emit_message(true, 'shop', '{"key": 7, "type": "placed", "value": {"cents": 500}}');
SELECT pg_logical_emit_message(true, 'other', '{"type": "placed"}');
SELECT pg_logical_emit_message(true, 'shop', 'no JSON');

-- message outside of a transaction
SELECT pg_logical_emit_message(false, 'shop', '{"type": "opened"}');

-- truncate
TRUNCATE orders, lines, outbox, unfollowed;

-- added column
ALTER TABLE orders ADD remark text;
INSERT INTO orders VALUES (4, 'bob', 1, NULL, 'new');

-- dropped column
ALTER TABLE orders DROP cents;
INSERT INTO orders VALUES (5, 'cy');
