-- Appends the orders in a folder to a table of ClickHouse, exactly once. Create the table there:
--
--   CREATE TABLE orders (id Int64, shop String, cents Int64) ENGINE = MergeTree ORDER BY id
--     SETTINGS non_replicated_deduplication_window = 1000
--
--   INPUT=in CLICKHOUSE_URL=http://default@localhost:8123 sabot run clickhouse.sql

CREATE TABLE orders (id bigint, shop text, cents bigint)
  WITH (connector = 'file', url = '${INPUT}/*.jsonl', watch = '200ms');

CREATE TABLE warehouse
  WITH (connector = 'python', handler = 'clickhouse:Table', args.url = '${CLICKHOUSE_URL}', args.table = 'orders');

INSERT INTO warehouse SELECT * FROM orders;
