-- The kinds of state that the script of 17 lacks. This script belongs to its bucket, so do not edit it.
CREATE TABLE orders (id bigint PRIMARY KEY, store int, cents bigint, rate numeric, note text)
  WITH (connector = 'file', url = 'in/orders/*.jsonl', debezium = true, watch = '1s');
CREATE TABLE visits (store int, who text, at timestamptz, WATERMARK FOR at AS at - INTERVAL '1 second')
  WITH (connector = 'file', url = 'in/visits/*.jsonl', watch = '1s');
CREATE TABLE names (store int, name text) WITH (connector = 'file', url = 'names.csv');

CREATE MATERIALIZED VIEW transitions AS
  SELECT id, _change, cents, _old_cents FROM changes(orders);
CREATE MATERIALIZED VIEW named AS
  SELECT id, cents, name FROM orders JOIN names FOR SYSTEM_TIME AS OF proctime() n USING (store);
CREATE MATERIALIZED VIEW firsts WITH (emit = 'final') AS
  SELECT DISTINCT ON (who, store) who, store, at FROM visits ORDER BY who, store, at;
CREATE MATERIALIZED VIEW earliest AS
  SELECT DISTINCT ON (who) who, at FROM visits WHERE extract(second FROM at) = 5 ORDER BY who, at;
CREATE MATERIALIZED VIEW landings AS
  SELECT DISTINCT ON (who) who, store FROM visits ORDER BY who, proctime();
CREATE MATERIALIZED VIEW latest AS
  SELECT DISTINCT ON (minute) date_part('minute', at)::int % 25 AS minute, who FROM visits ORDER BY minute, proctime() DESC;
CREATE MATERIALIZED VIEW lowest AS
  SELECT DISTINCT ON (who) who, store, at FROM visits ORDER BY who, store DESC, at;
CREATE MATERIALIZED VIEW regulars WITH (state_ttl = '1 day') AS
  SELECT who, count(*) AS n FROM visits GROUP BY who;
CREATE MATERIALIZED VIEW pairs WITH (state_ttl = '1 day') AS
  SELECT a.at, b.at AS other FROM visits a JOIN visits b USING (who)
  WHERE a.store = 0 AND b.store = 1 AND extract(second FROM a.at) = 0 AND extract(second FROM b.at) = 5;
CREATE MATERIALIZED VIEW running WITH (emit = 'final') AS
  SELECT at, count(*) OVER (PARTITION BY store ORDER BY at) AS n, lag(who) OVER (PARTITION BY store ORDER BY at) AS previous
  FROM visits;
CREATE MATERIALIZED VIEW slides WITH (history = '876000h') AS
  SELECT store, window_start, count(*) AS n FROM HOP(visits, at, INTERVAL '2 minutes', INTERVAL '6 minutes', lateness => '1 minute')
  GROUP BY store, window_start, window_end;
CREATE MATERIALIZED VIEW leaders WITH (emit = 'final') AS
  SELECT at, rank() OVER (PARTITION BY window_start, window_end ORDER BY store) AS place
  FROM TUMBLE(visits, at, INTERVAL '7 minutes') QUALIFY place <= 2;

-- Only long partitions have marks, and only large windows move their values to a table.
CREATE MATERIALIZED VIEW balances AS
  SELECT id, sum(cents) OVER (ORDER BY id) AS balance FROM orders;
CREATE MATERIALIZED VIEW rises AS
  SELECT * FROM orders MATCH_RECOGNIZE (ORDER BY id MEASURES a.id AS id, count(*) AS n
    PATTERN (a b+) DEFINE b AS cents > prev(cents));
CREATE MATERIALIZED VIEW medians WITH (emit = 'final') AS
  SELECT window_start, count(DISTINCT label) AS labels, percentile_disc(0.5) WITHIN GROUP (ORDER BY label) AS median
  FROM TUMBLE((SELECT at, extract(epoch FROM at)::bigint % 2300 * 100 + n AS label FROM visits, generate_series(1, 100) n),
    at, INTERVAL '24 minutes')
  GROUP BY window_start, window_end;
