-- Keeps totals of the orders in an SQS queue, and counts each message once:
--
--   QUEUE_URL=https://sqs.eu-west-1.amazonaws.com/123456789012/orders sabot run sqs.sql

-- A message may return for as long as the queue retains it, which is four days by default.
CREATE TABLE orders (id text, sent timestamptz, body jsonb)
  WITH (connector = 'python', handler = 'sqs:Queue', args.url = '${QUEUE_URL}',
        id_column = 'id', id_retention = '4 days');

CREATE MATERIALIZED VIEW totals AS
SELECT body ->> 'shop' AS shop, count(*) AS orders, sum((body ->> 'cents')::bigint) AS cents
FROM orders
GROUP BY 1;
