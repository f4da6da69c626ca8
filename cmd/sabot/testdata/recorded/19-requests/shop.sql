SET client_views = true;
CREATE TABLE orders (id bigint PRIMARY KEY, store int, cents bigint, rate numeric, note text)
  WITH (connector = 'file', url = 'in/orders/*.jsonl', debezium = true, watch = '1s');
CREATE TABLE visits (store int, who text, at timestamptz) WITH (connector = 'file', url = 'in/visits/*.jsonl', watch = '1s');

CREATE MATERIALIZED VIEW totals AS SELECT store, sum(cents) AS cents FROM orders GROUP BY store;
CREATE MATERIALIZED VIEW visited AS SELECT count(*) FROM visits;
