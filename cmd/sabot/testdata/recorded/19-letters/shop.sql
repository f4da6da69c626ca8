CREATE TABLE orders (id bigint PRIMARY KEY, store int, cents bigint, rate numeric, note text)
  WITH (connector = 'file', url = 'in/orders/*.jsonl', debezium = true, watch = '1s');
CREATE TABLE payments (id int, cents bigint)
  WITH (connector = 'file', url = 'in/payments/*.csv', watch = '1s', csv.null = ARRAY['NA']);

CREATE MATERIALIZED VIEW paid AS SELECT count(*), sum(cents) FROM payments;
CREATE MATERIALIZED VIEW shares AS SELECT id, 100 / (cents % 50) AS share FROM orders;
