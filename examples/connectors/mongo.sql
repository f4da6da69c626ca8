-- Keeps totals of a collection of MongoDB up to date:
--
--   MONGO_URL=mongodb://localhost sabot run mongo.sql

CREATE TABLE orders (id text PRIMARY KEY, doc jsonb)
  WITH (connector = 'python', handler = 'mongo:Collection',
        args.url = '${MONGO_URL}', args.database = 'shop', args.collection = 'orders');

CREATE MATERIALIZED VIEW totals AS
SELECT doc ->> 'shop' AS shop, count(*) AS orders, sum((doc ->> 'cents')::bigint) AS cents
FROM orders
GROUP BY 1;
