CREATE MIRROR shop
  FROM (connector = 'postgres', url = '${PGURL}', create = true)
  TO   (connector = 'iceberg', url = '${LAKE}', catalog = '${CATALOG}')
  WITH (exclude = ARRAY['public.users.password']);

CREATE VIEW large AS SELECT orders.* FROM orders WHERE amount >= 10;

CREATE MATERIALIZED VIEW revenue AS
SELECT u.city, sum(o.amount) AS total FROM orders o JOIN public.users u ON u.id = o.buyer GROUP BY 1;

CREATE MATERIALIZED VIEW people AS SELECT id, city FROM (SELECT * FROM shop.users) u;

CREATE MATERIALIZED VIEW refunds AS SELECT count(*) FROM billing.refunds;

-- The view hides a table, which needs the mirror's name.
CREATE MATERIALIZED VIEW carts AS SELECT count(*) FROM shop.public.carts;
