-- Each aggregate and window function in each kind of operator, and keys of each type.
CREATE TABLE orders (id bigint PRIMARY KEY, store int, cents bigint, rate numeric, note text)
  WITH (connector = 'file', url = 'in/orders/*.jsonl', debezium = true, watch = '1s');
CREATE TABLE visits (store int, who text, at timestamptz, WATERMARK FOR at AS at - INTERVAL '1 second')
  WITH (connector = 'file', url = 'in/visits/*.jsonl', watch = '1s');

CREATE VIEW changing AS SELECT store % 3 AS k, id, (cents % 40)::int AS x, id % 17 * 3 AS y, note AS t FROM orders;
CREATE VIEW appending AS
  SELECT store % 2 AS k, extract(epoch FROM at)::bigint % 10000 AS id, (extract(epoch FROM at)::bigint % 37)::int AS x,
    extract(epoch FROM at)::bigint % 10000 / 3 AS y, who AS t, at
  FROM visits;
CREATE VIEW tied AS SELECT store % 2 AS k, who AS t, window_time AS at FROM TUMBLE(visits, at, INTERVAL '20 seconds');

CREATE MATERIALIZED VIEW changing_groups AS
  SELECT k, count(*) AS c1, count(x) AS c2, sum(x) AS c3, sum(x::float8) AS c4, sum(x::numeric / 4) AS c5,
    sum(x::decimal(9, 2)) AS c6, sum(x * interval '1 hour') AS c7, min(x) AS c8, max(t) AS c9, bit_and(x | 64) AS c10,
    bit_or(x) AS c11, bit_xor(x) AS c12, bool_and(x > 1) AS c13, bool_or(x = 7) AS c14, every(x > 1) AS c15,
    regr_count(y, x) AS c16, round((avg(x))::numeric, 4) AS c17, round((stddev(x))::numeric, 4) AS c18,
    round((stddev_pop(x))::numeric, 4) AS c19, round((stddev_samp(x))::numeric, 4) AS c20, round((var_pop(x))::numeric,
    4) AS c21, round((var_samp(x))::numeric, 4) AS c22, round((variance(x))::numeric, 4) AS c23,
    round((avg(x::float8))::numeric, 4) AS c24, round((stddev(x::float8))::numeric, 4) AS c25, round((corr(y,
    x))::numeric, 4) AS c26, round((covar_pop(y, x))::numeric, 4) AS c27, round((covar_samp(y, x))::numeric, 4) AS c28,
    round((regr_avgx(y, x))::numeric, 4) AS c29, round((regr_avgy(y, x))::numeric, 4) AS c30, round((regr_intercept(y,
    x))::numeric, 4) AS c31, round((regr_r2(y, x))::numeric, 4) AS c32, round((regr_slope(y, x))::numeric, 4) AS c33,
    round((regr_sxx(y, x))::numeric, 4) AS c34, round((regr_sxy(y, x))::numeric, 4) AS c35, round((regr_syy(y,
    x))::numeric, 4) AS c36, count(DISTINCT x) AS c37, sum(DISTINCT x) AS c38, arg_min(t, id) AS c39, arg_max(t,
    id) AS c40, min_by(x, id) AS c41, max_by(x, id) AS c42, mode() WITHIN GROUP (ORDER BY x) AS c43,
    percentile_cont(0.3) WITHIN GROUP (ORDER BY x) AS c44, percentile_disc(0.7) WITHIN GROUP (ORDER BY t) AS c45,
    md5(array_agg(x ORDER BY id)::text) AS c46, md5(string_agg(t, '/' ORDER BY id)) AS c47,
    md5(json_agg(x ORDER BY id)::text) AS c48, md5(jsonb_agg(x ORDER BY id)::text) AS c49, md5(json_object_agg(id,
    x ORDER BY id)::text) AS c50, md5(jsonb_object_agg(id, x)::text) AS c51, length(collect(x)::text) AS c52
  FROM changing GROUP BY k;
CREATE MATERIALIZED VIEW appending_groups AS
  SELECT k, count(*) AS c1, count(x) AS c2, sum(x) AS c3, sum(x::float8) AS c4, sum(x::numeric / 4) AS c5,
    sum(x::decimal(9, 2)) AS c6, sum(x * interval '1 hour') AS c7, min(x) AS c8, max(t) AS c9, bit_and(x | 64) AS c10,
    bit_or(x) AS c11, bit_xor(x) AS c12, bool_and(x > 1) AS c13, bool_or(x = 7) AS c14, every(x > 1) AS c15,
    regr_count(y, x) AS c16, round((avg(x))::numeric, 4) AS c17, round((stddev(x))::numeric, 4) AS c18,
    round((stddev_pop(x))::numeric, 4) AS c19, round((stddev_samp(x))::numeric, 4) AS c20, round((var_pop(x))::numeric,
    4) AS c21, round((var_samp(x))::numeric, 4) AS c22, round((variance(x))::numeric, 4) AS c23,
    round((avg(x::float8))::numeric, 4) AS c24, round((stddev(x::float8))::numeric, 4) AS c25, round((corr(y,
    x))::numeric, 4) AS c26, round((covar_pop(y, x))::numeric, 4) AS c27, round((covar_samp(y, x))::numeric, 4) AS c28,
    round((regr_avgx(y, x))::numeric, 4) AS c29, round((regr_avgy(y, x))::numeric, 4) AS c30, round((regr_intercept(y,
    x))::numeric, 4) AS c31, round((regr_r2(y, x))::numeric, 4) AS c32, round((regr_slope(y, x))::numeric, 4) AS c33,
    round((regr_sxx(y, x))::numeric, 4) AS c34, round((regr_sxy(y, x))::numeric, 4) AS c35, round((regr_syy(y,
    x))::numeric, 4) AS c36, count(DISTINCT x) AS c37, sum(DISTINCT x) AS c38, arg_min(t, id) AS c39, arg_max(t,
    id) AS c40, min_by(x, id) AS c41, max_by(x, id) AS c42, mode() WITHIN GROUP (ORDER BY x) AS c43,
    percentile_cont(0.3) WITHIN GROUP (ORDER BY x) AS c44, percentile_disc(0.7) WITHIN GROUP (ORDER BY t) AS c45,
    md5(array_agg(x ORDER BY id)::text) AS c46, md5(string_agg(t, '/' ORDER BY id)) AS c47,
    md5(json_agg(x ORDER BY id)::text) AS c48, md5(jsonb_agg(x ORDER BY id)::text) AS c49, md5(json_object_agg(id,
    x ORDER BY id)::text) AS c50, md5(jsonb_object_agg(id, x)::text) AS c51, length(collect(x)::text) AS c52,
    approx_distinct(id) AS c53, approx_count_distinct(t) AS c54, round((quantile(y, 0.8))::numeric, 4) AS c55,
    first(id) AS c56, last(t) AS c57
  FROM appending GROUP BY k;
CREATE MATERIALIZED VIEW hopping WITH (emit = 'final') AS
  SELECT k, window_start, count(*) AS c1, count(x) AS c2, sum(x) AS c3, sum(x::float8) AS c4,
    sum(x::numeric / 4) AS c5, sum(x::decimal(9, 2)) AS c6, sum(x * interval '1 hour') AS c7, min(x) AS c8,
    max(t) AS c9, bit_and(x | 64) AS c10, bit_or(x) AS c11, bit_xor(x) AS c12, bool_and(x > 1) AS c13,
    bool_or(x = 7) AS c14, every(x > 1) AS c15, regr_count(y, x) AS c16, round((avg(x))::numeric, 4) AS c17,
    round((stddev(x))::numeric, 4) AS c18, round((stddev_pop(x))::numeric, 4) AS c19, round((stddev_samp(x))::numeric,
    4) AS c20, round((var_pop(x))::numeric, 4) AS c21, round((var_samp(x))::numeric, 4) AS c22,
    round((variance(x))::numeric, 4) AS c23, round((avg(x::float8))::numeric, 4) AS c24,
    round((stddev(x::float8))::numeric, 4) AS c25, round((corr(y, x))::numeric, 4) AS c26, round((covar_pop(y,
    x))::numeric, 4) AS c27, round((covar_samp(y, x))::numeric, 4) AS c28, round((regr_avgx(y, x))::numeric, 4) AS c29,
    round((regr_avgy(y, x))::numeric, 4) AS c30, round((regr_intercept(y, x))::numeric, 4) AS c31, round((regr_r2(y,
    x))::numeric, 4) AS c32, round((regr_slope(y, x))::numeric, 4) AS c33, round((regr_sxx(y, x))::numeric, 4) AS c34,
    round((regr_sxy(y, x))::numeric, 4) AS c35, round((regr_syy(y, x))::numeric, 4) AS c36, count(DISTINCT x) AS c37,
    sum(DISTINCT x) AS c38, arg_min(t, id) AS c39, arg_max(t, id) AS c40, min_by(x, id) AS c41, max_by(x, id) AS c42,
    mode() WITHIN GROUP (ORDER BY x) AS c43, percentile_cont(0.3) WITHIN GROUP (ORDER BY x) AS c44,
    percentile_disc(0.7) WITHIN GROUP (ORDER BY t) AS c45, md5(array_agg(x ORDER BY id)::text) AS c46,
    md5(string_agg(t, '/' ORDER BY id)) AS c47, md5(json_agg(x ORDER BY id)::text) AS c48,
    md5(jsonb_agg(x ORDER BY id)::text) AS c49, md5(json_object_agg(id, x ORDER BY id)::text) AS c50,
    md5(jsonb_object_agg(id, x)::text) AS c51, length(collect(x)::text) AS c52, approx_distinct(id) AS c53,
    approx_count_distinct(t) AS c54, round((quantile(y, 0.8))::numeric, 4) AS c55, first(id) AS c56, last(t) AS c57
  FROM HOP(appending, at, INTERVAL '7 minutes', INTERVAL '21 minutes') GROUP BY k, window_start, window_end;
CREATE MATERIALIZED VIEW sessions WITH (emit = 'final') AS
  SELECT k, window_start, count(*) AS c1, count(x) AS c2, sum(x) AS c3, sum(x::float8) AS c4,
    sum(x::numeric / 4) AS c5, sum(x::decimal(9, 2)) AS c6, sum(x * interval '1 hour') AS c7, min(x) AS c8,
    max(t) AS c9, bit_and(x | 64) AS c10, bit_or(x) AS c11, bit_xor(x) AS c12, bool_and(x > 1) AS c13,
    bool_or(x = 7) AS c14, every(x > 1) AS c15, regr_count(y, x) AS c16, round((avg(x))::numeric, 4) AS c17,
    round((stddev(x))::numeric, 4) AS c18, round((stddev_pop(x))::numeric, 4) AS c19, round((stddev_samp(x))::numeric,
    4) AS c20, round((var_pop(x))::numeric, 4) AS c21, round((var_samp(x))::numeric, 4) AS c22,
    round((variance(x))::numeric, 4) AS c23, round((avg(x::float8))::numeric, 4) AS c24,
    round((stddev(x::float8))::numeric, 4) AS c25, round((corr(y, x))::numeric, 4) AS c26, round((covar_pop(y,
    x))::numeric, 4) AS c27, round((covar_samp(y, x))::numeric, 4) AS c28, round((regr_avgx(y, x))::numeric, 4) AS c29,
    round((regr_avgy(y, x))::numeric, 4) AS c30, round((regr_intercept(y, x))::numeric, 4) AS c31, round((regr_r2(y,
    x))::numeric, 4) AS c32, round((regr_slope(y, x))::numeric, 4) AS c33, round((regr_sxx(y, x))::numeric, 4) AS c34,
    round((regr_sxy(y, x))::numeric, 4) AS c35, round((regr_syy(y, x))::numeric, 4) AS c36, count(DISTINCT x) AS c37,
    sum(DISTINCT x) AS c38, arg_min(t, id) AS c39, arg_max(t, id) AS c40, min_by(x, id) AS c41, max_by(x, id) AS c42,
    mode() WITHIN GROUP (ORDER BY x) AS c43, percentile_cont(0.3) WITHIN GROUP (ORDER BY x) AS c44,
    percentile_disc(0.7) WITHIN GROUP (ORDER BY t) AS c45, md5(array_agg(x ORDER BY id)::text) AS c46,
    md5(string_agg(t, '/' ORDER BY id)) AS c47, md5(json_agg(x ORDER BY id)::text) AS c48,
    md5(jsonb_agg(x ORDER BY id)::text) AS c49, md5(json_object_agg(id, x ORDER BY id)::text) AS c50,
    md5(jsonb_object_agg(id, x)::text) AS c51, length(collect(x)::text) AS c52, approx_distinct(id) AS c53,
    approx_count_distinct(t) AS c54, round((quantile(y, 0.8))::numeric, 4) AS c55, first(id) AS c56, last(t) AS c57
  FROM SESSION((SELECT * FROM appending WHERE id % 1200 > 100), at, INTERVAL '1 minute', partition => k)
  GROUP BY k, window_start, window_end;
CREATE MATERIALIZED VIEW cumulating WITH (emit = 'final') AS
  SELECT k, window_end, sum(x) AS c1, count(DISTINCT t) AS c2
  FROM CUMULATE(appending, at, INTERVAL '5 minutes', INTERVAL '1 hour') GROUP BY k, window_start, window_end;
CREATE MATERIALIZED VIEW running WITH (emit = 'final') AS
  SELECT id, row_number() OVER w AS c1, lag(t, 2) OVER w AS c2, lead(x) OVER w AS c3, first_value(id) OVER w AS c4,
    last_value(t) OVER w AS c5, nth_value(id, 3) OVER w AS c6, count(*) OVER w AS c7, count(x) OVER w AS c8,
    sum(x) OVER w AS c9, sum(x::float8) OVER w AS c10, sum(x::numeric / 4) OVER w AS c11, sum(x::decimal(9,
    2)) OVER w AS c12, sum(x * interval '1 hour') OVER w AS c13, min(x) OVER w AS c14, max(t) OVER w AS c15,
    bit_and(x | 64) OVER w AS c16, bit_or(x) OVER w AS c17, bit_xor(x) OVER w AS c18, bool_and(x > 1) OVER w AS c19,
    bool_or(x = 7) OVER w AS c20, every(x > 1) OVER w AS c21, regr_count(y, x) OVER w AS c22,
    round((avg(x) OVER w)::numeric, 4) AS c23, round((stddev(x) OVER w)::numeric, 4) AS c24,
    round((stddev_pop(x) OVER w)::numeric, 4) AS c25, round((stddev_samp(x) OVER w)::numeric, 4) AS c26,
    round((var_pop(x) OVER w)::numeric, 4) AS c27, round((var_samp(x) OVER w)::numeric, 4) AS c28,
    round((variance(x) OVER w)::numeric, 4) AS c29, round((avg(x::float8) OVER w)::numeric, 4) AS c30,
    round((stddev(x::float8) OVER w)::numeric, 4) AS c31, round((corr(y, x) OVER w)::numeric, 4) AS c32,
    round((covar_pop(y, x) OVER w)::numeric, 4) AS c33, round((covar_samp(y, x) OVER w)::numeric, 4) AS c34,
    round((regr_avgx(y, x) OVER w)::numeric, 4) AS c35, round((regr_avgy(y, x) OVER w)::numeric, 4) AS c36,
    round((regr_intercept(y, x) OVER w)::numeric, 4) AS c37, round((regr_r2(y, x) OVER w)::numeric, 4) AS c38,
    round((regr_slope(y, x) OVER w)::numeric, 4) AS c39, round((regr_sxx(y, x) OVER w)::numeric, 4) AS c40,
    round((regr_sxy(y, x) OVER w)::numeric, 4) AS c41, round((regr_syy(y, x) OVER w)::numeric, 4) AS c42
  FROM appending WINDOW w AS (PARTITION BY k ORDER BY at);
CREATE MATERIALIZED VIEW sliding WITH (emit = 'final') AS
  SELECT id, sum(x) OVER w AS c1, max(t) OVER w AS c2, round((corr(y, x) OVER w)::numeric, 4) AS c3
  FROM appending WINDOW w AS (PARTITION BY k ORDER BY at RANGE INTERVAL '2 minutes' PRECEDING);
CREATE MATERIALIZED VIEW places WITH (emit = 'final') AS
  SELECT t, at, rank() OVER w AS c1, dense_rank() OVER w AS c2
  FROM tied WINDOW w AS (PARTITION BY k ORDER BY at);
CREATE MATERIALIZED VIEW ranked AS
  SELECT id, rank() OVER v AS c1, dense_rank() OVER v AS c2, round((percent_rank() OVER v)::numeric, 4) AS c3,
    round((cume_dist() OVER v)::numeric, 4) AS c4, ntile(5) OVER w AS c5, row_number() OVER w AS c6, lag(t,
    2) OVER w AS c7, lead(x) OVER w AS c8, first_value(id) OVER w AS c9, last_value(t) OVER w AS c10, nth_value(id,
    3) OVER w AS c11
  FROM changing WINDOW v AS (PARTITION BY k ORDER BY x), w AS (PARTITION BY k ORDER BY id);
CREATE MATERIALIZED VIEW keys AS
  SELECT count(*) AS n, x % 2 = 0 AS c1, (x - 2)::smallint AS c2, (x - 2)::int AS c3, (x - 2)::bigint AS c4,
    (x - 2.5)::float4 AS c5, (x - 2.5)::float8 AS c6, (x - 2.5)::decimal(9, 2) AS c7, (x - 2)::numeric / 8 AS c8,
    'é' || x AS c9, ('a' || x)::bytea AS c10, md5(x::text)::uuid AS c11, date '1969-12-30' + x AS c12,
    time '10:00' + x * interval '1 minute' AS c13, timestamp '1969-12-31' + x * interval '9 hours' AS c14,
    to_timestamp(x - 2) AS c15, (x - 2) * interval '1 month 1 second' AS c16, ('10.0.0.' || x)::inet AS c17,
    int4range(0, x) AS c18, ARRAY[x, NULL] AS c19, jsonb_build_object('a', x) AS c20, nullif(x, 1) AS c21
  FROM (SELECT x % 5 AS x FROM changing) small GROUP BY 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22;
