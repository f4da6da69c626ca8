CREATE TABLE orders (customer int, item text, cents int, quantity int)
  WITH (connector = 'file', url = 'orders/*.csv', watch = '100ms');
CREATE TABLE customers (id int, city text) WITH (connector = 'file', url = 'customers.csv');
CREATE VIEW paid AS SELECT * FROM orders WHERE cents > 0;

-- Revenue for the dashboard.
CREATE MATERIALIZED VIEW revenue WITH (history = '1h') AS
SELECT c.city, count(*) AS orders, (sum(o.cents) / 100.0)::numeric(12, 2) AS euros
FROM paid o JOIN customers c ON c.id = o.customer
GROUP BY c.city;

CREATE MATERIALIZED VIEW basket AS SELECT item, sum(quantity) AS pieces FROM paid GROUP BY item;
CREATE MATERIALIZED VIEW unit_prices AS SELECT item, max(cents / quantity) AS cents FROM orders GROUP BY item;
CREATE MATERIALIZED VIEW top_cities AS SELECT city, euros FROM revenue ORDER BY euros DESC LIMIT 3;

CREATE TABLE audit WITH (connector = 'file', url = 'audit', changes = true);
INSERT INTO audit SELECT * FROM revenue;
