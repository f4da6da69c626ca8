-- The job of main.go in SQL: flights and their delays, for each airport and hour.
SET params.input = 'testdata/flights.parquet';
SET params.output = 'out/flights';

-- The files are sorted by date, so windows can close while they are being read.
CREATE TABLE flights (WATERMARK FOR date AS date - INTERVAL '1 minute')
  WITH (connector = 'file', url = '${input}', event_time.ordered = true);
CREATE TABLE hourly WITH (connector = 'file', url = '${output}', format = 'parquet');

-- The mean of integers would be an exact numeric, which Parquet stores as text.
INSERT INTO hourly
SELECT origin, window_start, window_end, count(*) AS flights, avg(delay::float8) AS avg_delay, max(delay) AS max_delay
FROM tumble(flights, INTERVAL '1 hour')
GROUP BY origin, window_start, window_end;
