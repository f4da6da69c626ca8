-- Revenue by city over two Postgres tables, kept up to date in a view and in a third table.
--
--   sabot run shop.sql --param PGURL=postgres://localhost/shop

CREATE TABLE customers WITH (connector = 'postgres', url = '${PGURL}', table = 'customers', create = true);

CREATE TABLE orders (id int PRIMARY KEY, customer int, amount numeric(10, 2))
  WITH (connector = 'postgres', url = '${PGURL}', table = 'orders', create = true);

CREATE MATERIALIZED VIEW cities AS
  SELECT city, count(*) AS orders, sum(amount) AS revenue
  FROM orders JOIN customers ON customers.id = orders.customer
  GROUP BY city;

CREATE TABLE city_totals (city text PRIMARY KEY, orders bigint, revenue numeric(18, 2))
  WITH (connector = 'postgres', url = '${PGURL}', table = 'city_totals', create = true);

INSERT INTO city_totals SELECT * FROM cities;
