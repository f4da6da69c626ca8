-- The record of a view names its indexes. This script belongs to its bucket, so do not edit it.
CREATE TABLE orders (id bigint PRIMARY KEY, store int, cents bigint, rate numeric, note text)
  WITH (connector = 'file', url = 'in/orders/*.jsonl', debezium = true, watch = '1s');

CREATE MATERIALIZED VIEW totals AS SELECT store, sum(cents) AS cents FROM orders GROUP BY store;
CREATE INDEX by_cents ON totals (cents);
-- check: select cents from shop.totals order by cents limit 3
