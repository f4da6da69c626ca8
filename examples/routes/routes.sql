-- The job of main.go, with its process function in Python.
--
--   sabot run examples/routes/routes.sql --param input=testdata/flights.parquet --param output=out/routes

CREATE TABLE flights (origin text, destination text, date timestamptz, WATERMARK FOR date AS date - INTERVAL '1 minute')
  WITH (connector = 'file', url = '${input}');

CREATE FUNCTION spells(TABLE) RETURNS TABLE (quiet_from timestamptz, resumed_at timestamptz, gap_minutes bigint)
  LANGUAGE python WITH (handler = 'routes:spells');

CREATE TABLE spells WITH (connector = 'file', url = '${output}', format = 'parquet');

INSERT INTO spells SELECT * FROM spells(TABLE flights PARTITION BY (origin, destination) ORDER BY date);
