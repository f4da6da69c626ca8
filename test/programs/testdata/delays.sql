-- The SQL job of the recorded buckets. Its state has views, changelogs and nested columns.
CREATE TABLE flights (WATERMARK FOR date AS date - INTERVAL '1 minute')
  WITH (connector = 'file', url = 'testdata/flights.parquet');

CREATE MATERIALIZED VIEW airports AS
SELECT origin, count(*) AS flights, sum(delay) AS minutes FROM flights GROUP BY origin;

CREATE MATERIALIZED VIEW worst AS
SELECT origin, row(destination, delay)::struct(destination text, delay bigint) AS flight,
  ARRAY[origin, destination] AS route, jsonb_build_object('delay', delay) AS details
FROM flights
QUALIFY row_number() OVER (PARTITION BY origin ORDER BY delay DESC, destination) = 1;

CREATE MATERIALIZED VIEW report AS SELECT * FROM airports JOIN worst USING (origin);

CREATE TABLE log WITH (connector = 'file', url = 'out/delays', format = 'csv', changes = true);
INSERT INTO log SELECT origin, flights FROM report;
