CREATE TABLE visits (store int, who text, at timestamptz) WITH (connector = 'file', url = 'in/visits/*.jsonl', watch = '1s');

-- The keys are long, because a small shuffle travels through the coordinator instead of the bucket.
CREATE MATERIALIZED VIEW tallies AS
  SELECT count(*) AS n FROM visits, generate_series(1, 10) slot
  GROUP BY md5(at::text || slot) || repeat('.', 100);
