-- Revenue by city over two Postgres tables, kept up to date in an Iceberg table.

SET params.lake = 'out/lakehouse/revenue'; -- the table's folder: a path, or s3://...
SET params.catalog = '';                   -- on AWS: glue
SET params.table = '';                     -- its name in the catalog

CREATE TABLE customers WITH (connector = 'postgres', url = '${PGURL}', table = 'customers', create = true);
CREATE TABLE orders    WITH (connector = 'postgres', url = '${PGURL}', table = 'orders', create = true);

CREATE TABLE revenue (city text PRIMARY KEY, orders bigint, revenue numeric(18, 2))
  WITH (connector = 'iceberg', url = '${lake}', catalog = '${catalog}', table = '${table}', create = true,
        roll_age = '1s');

INSERT INTO revenue
  SELECT city, count(*), sum(amount)
  FROM orders JOIN customers ON customers.id = orders.customer
  GROUP BY city;
