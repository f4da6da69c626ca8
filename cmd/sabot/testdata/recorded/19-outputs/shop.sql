CREATE TABLE orders (id bigint PRIMARY KEY, store int, cents bigint, rate numeric, note text)
  WITH (connector = 'file', url = 'in/orders/*.jsonl', debezium = true, watch = '1s');
CREATE TABLE visits (store int, who text, at timestamptz) WITH (connector = 'file', url = 'in/visits/*.jsonl', watch = '1s');
CREATE TABLE open WITH (connector = 'file', url = 'out/open', format = 'jsonl', roll_age = '876000h');
CREATE TABLE changes WITH (connector = 'file', url = 'out/changes', format = 'csv', changes = true, roll_age = '876000h');
CREATE TABLE blocked WITH (connector = 'file', url = 'out/blocked', format = 'jsonl', roll_bytes = 1);

CREATE MATERIALIZED VIEW totals AS SELECT store, sum(cents) AS cents FROM orders GROUP BY store;
CREATE MATERIALIZED VIEW visited AS SELECT count(*) FROM visits;
INSERT INTO open SELECT * FROM visits;
INSERT INTO changes SELECT * FROM totals;
INSERT INTO blocked SELECT * FROM visits;
