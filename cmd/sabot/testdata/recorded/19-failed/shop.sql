CREATE TABLE orders (id bigint PRIMARY KEY, store int, cents bigint, rate numeric, note text)
  WITH (connector = 'file', url = 'in/orders/*.jsonl', debezium = true, watch = '1s');
CREATE TABLE readings (n int) WITH (connector = 'file', url = 'in/readings/*.csv', watch = '1s');

CREATE MATERIALIZED VIEW totals AS SELECT store, sum(cents) AS cents FROM orders GROUP BY store;
CREATE MATERIALIZED VIEW ratios AS SELECT sum(100 / n) FROM readings;
