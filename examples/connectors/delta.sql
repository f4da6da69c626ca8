-- Appends the orders in a folder to a table of Delta Lake, exactly once:
--
--   INPUT=in DELTA_URL=lake/orders sabot run delta.sql --checkpoint 1m

CREATE TABLE orders (id bigint, shop text, cents bigint)
  WITH (connector = 'file', url = '${INPUT}/*.jsonl', watch = '200ms');

CREATE TABLE lake
  WITH (connector = 'python', handler = 'delta:Table', args.url = '${DELTA_URL}', rows = 'arrow');

INSERT INTO lake SELECT * FROM orders;
