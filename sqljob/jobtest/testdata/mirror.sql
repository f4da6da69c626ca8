CREATE MIRROR shop
  FROM (connector = 'postgres', url = '${PGURL}', create = true)
  TO   (connector = 'iceberg', url = '${LAKE}', catalog = '${CATALOG}')
  WITH (exclude = ARRAY['public.users.password']);

CREATE VIEW large AS SELECT orders.* FROM shop.orders WHERE amount >= 10;

CREATE MATERIALIZED VIEW revenue AS
SELECT u.city, sum(o.amount) AS total FROM shop.orders o JOIN shop.public.users u ON u.id = o.buyer GROUP BY 1;

CREATE MATERIALIZED VIEW people AS SELECT id, city FROM (SELECT * FROM shop.users) u;

CREATE MATERIALIZED VIEW refunds AS SELECT count(*) FROM shop.billing.refunds;
