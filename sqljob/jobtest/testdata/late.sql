CREATE TABLE events (id int, at timestamptz, WATERMARK FOR at AS at) WITH (connector = 'file', url = 'events/', watch = '1s');
CREATE TABLE users (id int PRIMARY KEY, plan text) WITH (connector = 'postgres', url = '${URL}', table = 'users');

CREATE MATERIALIZED VIEW distinct_rows AS
SELECT hour(window_start) AS h, count(DISTINCT at) AS n
FROM tumble(events, '1 hour', lateness => '5 hours') GROUP BY window_start;

CREATE MATERIALIZED VIEW first_rows AS
SELECT hour(window_start) AS h, count(*) AS n
FROM tumble((SELECT * FROM events QUALIFY row_number() OVER (PARTITION BY id, at ORDER BY at) = 1),
  '1 hour', lateness => '5 hours')
GROUP BY window_start;

CREATE MATERIALIZED VIEW recent AS
SELECT hour(at) AS h, plan FROM events JOIN users FOR SYSTEM_TIME AS OF proctime() USING (id)
WHERE at > now() - INTERVAL '6 hours';

CREATE MATERIALIZED VIEW preceding_rows AS
SELECT at::time, (SELECT count(*) FROM events x WHERE x.at <= e.at) AS n, (SELECT count(*) FROM events x WHERE x.at = e.at) AS ties
FROM events e;
