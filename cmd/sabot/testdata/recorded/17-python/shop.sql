-- The state of Python code. This script and its module belong to their bucket, so do not edit them.
CREATE TABLE orders (id bigint PRIMARY KEY, store int, cents bigint, rate numeric, note text)
  WITH (connector = 'file', url = 'in/orders/*.jsonl', debezium = true, watch = '1s');
CREATE TABLE visits (store int, who text, at timestamptz, WATERMARK FOR at AS at - INTERVAL '1 minute')
  WITH (connector = 'file', url = 'in/visits/*.jsonl', watch = '1s');

CREATE FUNCTION label(cents bigint) RETURNS text LANGUAGE python WITH (handler = 'shop:label');
CREATE FUNCTION route(TABLE) RETURNS TABLE (says text) LANGUAGE python WITH (handler = 'shop:route');
CREATE FUNCTION tally(TABLE) RETURNS TABLE (n bigint) LANGUAGE python WITH (handler = 'shop:tally');

CREATE MATERIALIZED VIEW labeled AS SELECT id, label(id * 1000 + cents) FROM orders;
CREATE MATERIALIZED VIEW stamped AS SELECT at, label(store) FROM visits;
CREATE MATERIALIZED VIEW routes AS SELECT * FROM route(TABLE visits PARTITION BY who ORDER BY at);
CREATE MATERIALIZED VIEW tallies AS SELECT * FROM tally(TABLE visits PARTITION BY store);

CREATE TABLE messages (id bigint, step int)
  WITH (connector = 'python', handler = 'shop:Messages', id_column = 'id', id_retention = '36500 days');
CREATE MATERIALIZED VIEW delivered AS SELECT id, step FROM messages;
