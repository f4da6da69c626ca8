-- A view for each kind of state. This script belongs to its bucket, so do not edit it.
CREATE TABLE orders (id bigint PRIMARY KEY, store int, cents bigint, rate numeric, note text)
  WITH (connector = 'file', url = 'in/orders/*.jsonl', debezium = true, watch = '1s');
CREATE TABLE stores (id int PRIMARY KEY, region text, size int)
  WITH (connector = 'file', url = 'in/stores/*.jsonl', debezium = true, watch = '1s');
CREATE TABLE visits (store int, who text, at timestamptz, WATERMARK FOR at AS at - INTERVAL '1 second')
  WITH (connector = 'file', url = 'in/visits/*.jsonl', watch = '1s');

CREATE MATERIALIZED VIEW totals AS
  SELECT store, count(*) AS n, sum(cents) AS cents, avg(rate) AS rate, count(DISTINCT note) AS notes, min(cents) AS low,
    max(note) AS note, percentile_disc(0.5) WITHIN GROUP (ORDER BY cents) AS median
  FROM orders GROUP BY store;
CREATE MATERIALIZED VIEW revenue AS
  SELECT region, sum(cents) AS cents FROM orders JOIN stores ON stores.id = store GROUP BY region;
CREATE MATERIALIZED VIEW listing AS
  SELECT orders.id, cents, note, region FROM orders JOIN stores ON stores.id = store;
CREATE MATERIALIZED VIEW padded AS
  SELECT orders.id, region FROM orders LEFT JOIN stores ON stores.id = store AND size * 100 < cents;
CREATE MATERIALIZED VIEW chains AS
  SELECT o.id, a.region, b.region AS other FROM orders o JOIN stores a ON a.id = o.store JOIN stores b ON b.id = o.cents % 9;
CREATE MATERIALIZED VIEW orphans AS
  SELECT id FROM orders WHERE NOT EXISTS (SELECT FROM stores WHERE stores.id = store);
CREATE MATERIALIZED VIEW large AS
  SELECT store, count(*) AS n FROM orders WHERE cents > (SELECT avg(cents) FROM orders) GROUP BY store;
CREATE MATERIALIZED VIEW best AS
  SELECT store, id, cents FROM (SELECT *, row_number() OVER (PARTITION BY store ORDER BY cents DESC, id) AS place FROM orders) ranked
  WHERE place <= 3;
CREATE MATERIALIZED VIEW balances AS
  SELECT id, sum(cents) OVER (PARTITION BY store ORDER BY id) AS balance, lag(note) OVER (PARTITION BY store ORDER BY id) AS previous
  FROM orders;
CREATE MATERIALIZED VIEW guests AS
  SELECT region, who, count(*) AS n FROM visits JOIN stores ON stores.id = store GROUP BY region, who;
CREATE MATERIALIZED VIEW minutes AS
  SELECT store, window_start, count(DISTINCT who) AS visitors FROM TUMBLE(visits, at, INTERVAL '7 minutes')
  GROUP BY store, window_start, window_end;
CREATE MATERIALIZED VIEW encounters AS
  SELECT a.store, count(*) AS n FROM visits a JOIN visits b
    ON a.store = b.store AND b.at BETWEEN a.at AND a.at + INTERVAL '30 seconds' GROUP BY a.store;
CREATE MATERIALIZED VIEW star AS
  SELECT o.id, a.region AS a, b.region AS b, c.region AS c
  FROM (SELECT id, store, (id % 7)::int AS second, (id % 5)::int AS third FROM orders) o
  JOIN stores a ON a.id = store JOIN stores b ON b.id = second JOIN stores c ON c.id = third;
CREATE MATERIALIZED VIEW everything AS
  SELECT orders.id, stores.id AS store, cents * 0::float8 * (size - 4) AS zero FROM orders FULL JOIN stores ON stores.id = store;
CREATE MATERIALIZED VIEW parents AS
  SELECT a.id, b.cents FROM orders a JOIN orders b ON b.id = a.cents;
CREATE MATERIALIZED VIEW tiers AS
  SELECT id, dense_rank() OVER (PARTITION BY store ORDER BY cents / 100) AS tier FROM orders QUALIFY tier <= 2;
CREATE MATERIALIZED VIEW quartiles AS
  SELECT id, ntile(4) OVER (PARTITION BY store ORDER BY cents, id) AS quartile FROM orders;
CREATE MATERIALIZED VIEW returning_guests AS
  SELECT a.at, b.at AS earlier FROM (SELECT * FROM visits WHERE store = 0) a
    ASOF LEFT JOIN (SELECT * FROM visits WHERE store = 1) b ON a.who = b.who AND a.at >= b.at;
CREATE MATERIALIZED VIEW alone AS
  SELECT at FROM visits a WHERE NOT EXISTS (SELECT FROM visits b
    WHERE b.who = a.who AND b.store = 0 AND b.at BETWEEN a.at AND a.at + INTERVAL '2 minutes');
CREATE MATERIALIZED VIEW companions AS
  SELECT a.at, b.at AS other FROM TUMBLE(visits, at, INTERVAL '3 minutes') a
    JOIN TUMBLE(visits, at, INTERVAL '3 minutes') b USING (who, window_start);
CREATE MATERIALIZED VIEW crowds AS
  SELECT at, count(*) OVER (PARTITION BY store ORDER BY at RANGE INTERVAL '2 minutes' PRECEDING) AS n FROM visits;
CREATE MATERIALIZED VIEW rates AS
  SELECT store, sum(DISTINCT rate) AS rates FROM orders GROUP BY store;
CREATE MATERIALIZED VIEW numbers AS
  SELECT store = 0 AS first, count(DISTINCT n) AS few,
    count(DISTINCT extract(epoch FROM at)::bigint % 2300 * 16 + n) AS many
  FROM visits, generate_series(1, 80) n GROUP BY 1;
CREATE MATERIALIZED VIEW stays AS
  SELECT store, window_start, count(DISTINCT who) AS guests, percentile_disc(0.5) WITHIN GROUP (ORDER BY who) AS median
  FROM SESSION((SELECT * FROM visits WHERE extract(minute FROM at)::int % 5 > 0), at, INTERVAL '50 seconds', partition => store)
  GROUP BY store, window_start, window_end;
CREATE MATERIALIZED VIEW leaders AS
  SELECT at, rank() OVER (PARTITION BY window_start, window_end ORDER BY store) AS place
  FROM TUMBLE(visits, at, INTERVAL '7 minutes') QUALIFY place <= 2;

CREATE MATERIALIZED VIEW due AS
  SELECT id, ARRAY[cents * -0::float8] AS zero, now() > timestamptz '2000-01-01' + cents % 2 * INTERVAL '200 years' AS due FROM orders;
CREATE MATERIALIZED VIEW ancestors WITH (max_depth = 4) AS
  WITH RECURSIVE r AS (SELECT id, size FROM stores UNION SELECT s.id, r.size FROM r JOIN stores s ON s.id = r.id / 4) TABLE r;
CREATE MATERIALIZED VIEW rises AS
  SELECT * FROM orders MATCH_RECOGNIZE (PARTITION BY store ORDER BY id MEASURES a.id AS id, count(*) AS n
    PATTERN (a b+) DEFINE b AS cents > prev(cents));
CREATE MATERIALIZED VIEW tours AS
  SELECT * FROM visits MATCH_RECOGNIZE (PARTITION BY who ORDER BY at MEASURES a.at AS at, count(*) AS n
    PATTERN (a b+) WITHIN INTERVAL '1 hour' DEFINE a AS store = 0, b AS store > 0);

CREATE INDEX ON listing (region, cents DESC);
-- check: select id from shop.listing where region = 'region 1' and cents < 500 order by 1
