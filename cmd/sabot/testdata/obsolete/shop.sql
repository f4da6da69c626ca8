CREATE TABLE orders (country text, cents bigint) WITH (connector = 'file', url = 'in/', format = 'csv', watch = '1s');
CREATE TABLE copies WITH (connector = 'file', url = 'out/', format = 'csv');
INSERT INTO copies SELECT country, cents FROM orders;
CREATE MATERIALIZED VIEW totals AS SELECT country, sum(cents) AS cents FROM orders GROUP BY country;
