SET TIME ZONE 'America/New_York';
CREATE TABLE clicks (userId int, at timestamp, seen AS proctime(), WATERMARK FOR at AS at - INTERVAL '1 minute')
  WITH (connector = 'kafka', brokers = '${BROKERS}', topic = 'clicks', format = 'json');
CREATE TABLE users (id int, name text) WITH (connector = 'file', url = '${USERS}');
CREATE TABLE hourly WITH (connector = 'file', url = 's3://${BUCKET}/hourly', format = 'parquet');
CREATE TABLE named (name text) WITH (connector = 'kafka', brokers = '${BROKERS}', topic = 'named', format = 'json');
CREATE TABLE total WITH (connector = 'http', url = '${HOOK}', final = true);

INSERT INTO hourly SELECT window_start, count(*) FROM tumble(clicks, INTERVAL '1 hour') GROUP BY window_start, window_end;
INSERT INTO named SELECT name FROM clicks c JOIN users FOR SYSTEM_TIME AS OF c.seen u ON u.id = c.userId;
INSERT INTO total SELECT count(*) FROM clicks;
CREATE MATERIALIZED VIEW read_back AS SELECT name, count(*) FROM named GROUP BY name;
