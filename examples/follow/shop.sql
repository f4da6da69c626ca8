CREATE TABLE orders WITH (connector = 'postgres', url = '${PGURL}', table = 'orders', create = true);

CREATE MATERIALIZED VIEW totals AS
SELECT customer, count(*) AS orders, sum(cents) AS cents FROM orders GROUP BY customer;

-- This writes the view back into Postgres, where the application can join it with its own tables.
CREATE TABLE customer_totals (customer bigint PRIMARY KEY, orders bigint, cents bigint)
  WITH (connector = 'postgres', url = '${PGURL}', table = 'customer_totals', create = true);

INSERT INTO customer_totals SELECT * FROM totals;
