-- The hash gives the workers something to do. The parameter repeats sets how much.
SET params.input = 'input/*.parquet';
SET params.repeats = '1';

CREATE TABLE flights WITH (connector = 'file', url = '${input}', watch = '2s');

CREATE MATERIALIZED VIEW totals AS
SELECT origin, count(*) AS flights, sum(delay) AS delay, max(md5(repeat(origin || date::text, '${repeats}'::int))) AS hash
FROM flights
GROUP BY origin;
