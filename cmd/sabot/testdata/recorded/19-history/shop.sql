CREATE TABLE orders (id bigint PRIMARY KEY, store int, cents bigint, rate numeric, note text)
  WITH (connector = 'file', url = 'in/orders/*.jsonl', debezium = true, watch = '1s');

CREATE MATERIALIZED VIEW totals WITH (history = '876000h') AS SELECT store, sum(cents) AS cents FROM orders GROUP BY store;
