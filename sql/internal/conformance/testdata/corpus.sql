-- types
select * from t
select * from w
select day::text, clock::text, ts::text, tz::text, v::text, j::text, l::text, m::text, y::text, r::text from w
select a::text, d::text, f::text, p::text, p::int, d::int, f::int, a::numeric / 4, f::numeric(8, 1), s::varchar(2) from t
select 1, 1.0::text, 'a', null, true, 1e3::text, 1e20::float8, 'nan'::float8, '-infinity'::real, 2.5::int, 3.5::float8::int, 7 / 2
select array[ts]::text, array[tz]::text, array[r, 1e7::real], array[v], array[y], array[day], array[j] from w
select cast(1 as bigint), int '1', date '2024-01-02', interval '1' day, timestamp '2024-01-02 3:04', time '1:02', 'a'::bytea, '1'::jsonb
select row(a, s), (a, p, d) from t
select ts::timestamp(6), tz::timestamptz(6) from w
select l, j -> 'b', count(*) from w group by 1, 2
select x.id, z.id from w x join w z on x.l = z.l and x.j = z.j
select ts::timestamp(0), tz::timestamptz(1), clock::time(0), v::interval(0), timestamp(0) '1999-12-31 23:59:59.5', time(0) without time zone '1:00:00.6' from w
select interval '1:30' hour to minute, interval '1 year 2 months' year, interval '1 day' hour, interval '2:30.55' minute to second(1), '5'::interval day, '90'::interval minutes, interval(0) '-1.5 s'
select '20240105'::date, '240105'::date, 'Jan 5 2024'::date, '05-Jan-24'::date, '2024 January 5'::date, '1/5/99'::date, '2024.01.05'::date, '10000-01-01'::date, 'Infinity'::date, '2024-01-05 24:00'::date
select 'January 5, 2024 10:00'::timestamp, 'Fri Jan 5 10:00:00 2024'::timestamp, '20240105T103000'::timestamp, '2024-01-05 23:59:60'::timestamp, 'Epoch'::timestamp, '10:00+02'::time, '103000'::time
select '2024-01-05 10:00:00.1234567'::timestamp, '2024-01-05T10:00:00.9999999Z'::timestamptz, '23:59:59.9999999'::time, '10:00:00.0000005'::time, 'Jan 5 2024 23:59:59.9999999'::date, to_timestamp(1.9999999)
select date '0001-01-01' - 1, '0044-03-15 12:00 BC'::timestamp::text, to_jsonb(make_date(-1, 1, 1)), array[make_date(-1, 1, 1)], to_timestamp('1:05 pm', 'HH:MI am')
select text(a), int4(d), float8(a), bool(a), array[d]::numeric(5, 1)[], array[s]::varchar(1)[], array[1.5]::numeric[], '{1.50,2.25,null}'::numeric[] from t
-- queries
with x as (select a, count(*) n from t group by a), y (k) as (select max(n) from x) select * from x, y where n = k
with x as materialized (select * from t) select x.id, z.id from x join x z on x.a < z.a
values (1, 'a'), (2.5, null)
select * from (values (1, 'a'), (2, 'b')) v (k, n) left join t on a = k
table u
select distinct on (a) a, id from t order by a, id desc
select distinct a, p from t order by a desc nulls last, p
select id from t order by d desc, id limit 3 offset 1
select id from t order by id offset 2 rows fetch first 2 rows only
select a from t order by a fetch first 2 rows with ties
select id from t order by id limit all
select a in (select a from u), (select max(c) from u where u.a = t.a), count(*) from t group by a in (select a from u), (select max(c) from u where u.a = t.a)
select id from w where tz > now() - interval '100 years' and (ts < now() + interval '1 day' * 365 or id = 3) and tz::date <> current_date
select * from t natural join u
select t.id, u.id from t full join u on t.a = u.a and exists (select from w where w.id = t.id + u.id)
select * from t full join u using (a)
select * from t right join u using (id, a)
select t.id, u.id from t full join u on t.a = u.a and t.id < u.c
select t.id, u.id from t left join u on t.a > u.a or u.s = t.s
select t.id, u.id from t cross join u where t.a is not distinct from u.a
select t.id, x.* from t, lateral (select c from u where u.a = t.a order by c, id limit 1) x
select t.id, x.* from t left join lateral (select count(*), sum(c) from u where u.a < t.a having count(*) > 1) x on true
select id, (select max(c) from u where u.a = t.a and exists (select from w where w.id = u.id and w.id <> t.id)) from t
select id, a in (select a from u), a not in (select a from u where a > 1), a > all (select c from u), a = any (select c from u where u.id = t.id) from t
select id from t where (a, s) not in (select a, s from u where a is not null)
select id from t where (a, s) = (select a, s from u where id = 1)
select id from t where a in ((select a from u) union (select 3))
select a, (select count(*) from u where u.c > sum(t.id)) from t group by a
select a from t group by a having count(*) > (select count(*) from u where u.a = t.a)
select id from t order by (select count(*) from u where u.a = t.a), id
select (select sum(t.id)) from t
select (select max((select min(c) from u where u.a = t.a))) from t
select distinct 0, a from t order by 1, 2 limit 3
select id, case when a <> 0 then (select max(10 / t.a + c) from u) end from t
select id, case when a = 3 then (select c from u where u.a = t.a) else 0 end from t
select id, a = 0 or (select 10 / a) > 4, coalesce(nullif(a, 1), (select 1 / a)) from t
select id, (select sum(10 / c) from u where u.a = t.a) from t
select id from t where (select max(id) from u where u.a = t.a and 10 / c > 1) > 0
select a from t union select c from u order by 1
select a from t intersect all select a from u
select a from t except all select a from u
(select s from t except select s from u) union all (select 'q' order by 1 limit 1)
select null union all select d from t union all select '1.5'
select a, p, count(*), grouping(a, p) from t group by cube (a, p)
select a, s, sum(b) from t group by rollup (a, s) having grouping(a) = 0 or sum(b) > 0
select a + 1, p, max(s) from t group by grouping sets ((a + 1), (p), ())
select a, count(all - b) from t group by rollup (a), rollup (a)
select id, s, count(*) from t group by id
select a % 2 as k, count(*) from t group by k order by count(*), k
select 1 from t having count(*) > 100
select exists (select 1 from u), count(*) from t where false
select x.* from (t join u using (id, a, s)) x
select t.*, a from t order by a + id, id limit 2
select id, array(select x + 1 from unnest(l) x), (select array_agg(x) from unnest(l) x), (select x from unnest(m) x limit 1), array(select unnest(m)) from w
select string_agg(x::text, ','), (select jsonb_agg(y) from generate_series(12, 1, -5) y) from generate_series(1, 12) x
select array_agg(id), string_agg(s, ','), string_agg(s, id::text), sum(id) from (select id, s from t order by id desc) y
select id, row_number() over (), lag(s) over (), last_value(id) over (), sum(id) over (rows 1 preceding) from (select * from t order by id desc) y
select id, array_agg(x) from w, unnest(m) x group by id
select id, jsonb_agg(e) from w left join lateral jsonb_array_elements(j -> 'b') e on true group by id
select string_agg(x, ',') from (values ('b'), ('c'), ('a')) v (x)
with x as (select * from (values (3), (1), (2)) v (n) limit 2) select x.n, array_agg(y.n) from x, x y group by 1
select count(t.*), count(u.*), count(u) from t left join u on t.id = u.id
select t.id, u is null, u is not null, t is not null, to_jsonb(u), row(t.*, 1) is not null from t full join u on t.id = u.id
select u.id, to_jsonb(t) from u left join t on t.id = u.a group by u.id, t.id
select a from t group by a having count(*) >= (select count(*) / count(distinct a) from u)
select id, (select 10 / count(*) from u), (select 10 / c from u order by id desc, c limit 1 offset 1) from t
select avg(d) * avg(d) * avg(d) * avg(d), -avg(id) * avg(id) * avg(b) * avg(d) / 1000 from t
select id, regexp_matches(s, '(l)(l)'), regexp_matches(s, '\w', 'g') from t
select id, m[1] from t, regexp_matches(s, '([a-z])(,)?', 'gi') m
select jsonb_object_agg(id, s), jsonb_object_agg(p::text, d order by id) filter (where p is not null) from t
select id from t order by id limit (select count(*) from u where a = 1) offset (select min(a) from u)
select t.id, x.id from t, lateral (select id from u order by id limit t.a) x
select t.id, x.id from t, lateral (select id from u order by id offset t.a fetch first 2 rows with ties) x
select id, array(select t.b from u where u.a = t.b / 10 union all select t.b from u where u.c * 2 = t.b union all select t.b from u where u.id = t.b order by 1), (select count(*) from t x where x.b = t.a or x.b = t.b), (select min(t.a + x.id) from t x where x.b = t.a) from t
select id from t where b in (select 1 except all select t.b from u where u.a = t.b)
select id, array(select t.a from u full join unnest(array[t.a]) x on x = u.a union all select t.a from u order by 1) from t
select count(*), min(g), max(g), max(n) from generate_series(timestamp '2024-01-01', '2024-02-01 00:00:30', interval '1 minute') with ordinality x (g, n)
select id, g from w, generate_series(ts, day + 1, interval '1000 hours') g
-- expressions
select a + b, a - d, a * f, b / 3, b % 3, -d, d * d, d / 3, d % 1, a ^ 2, +a from t
select a between 1 and 2, a not between symmetric 2 and 1, a in (1, null), s like '_', s ilike 'h%', s ~ '^[ab]', s similar to '(a|b)%' from t
select p and a > 1, p or null, not p, p is true, p is not false, p is unknown, a is distinct from 1, a isnull from t
select coalesce(a, d, 0), nullif(a, 1), greatest(a, b, 2), least(s, 'b'), case a when 1 then 'x' when 2 then s end from t
select (a, b) < (1, 20), (a, s) = (1, 'a'), (a, b) in ((1, 10), (2, null)), (a, b) is null, (a, b) is not null from t
select a & 1, a | 4, a # 3, a << 2, ~a, s || a, d || s, p || s, f || '' from t
select E'a\nb', $$it's$$, 'it''s', .5::text, 5.::text, "id", id as "A b", id value from t
select s collate "C" < 'b', a = '1', d > '1.2', p = 't' from t
select @ d, |/ id, ||/ 8, 0.1::real in (0.1, 0.2), num_nulls(a, s, null), num_nonnulls(a, d, f, p) from t
select day = '2024-03-10 10:00', day < '2024-03-10 10:00', day in ('2024-02-29 1:00'), nullif('2024-03-10', day), v * '1.5', make_date('2024', '1', id) from w
-- aggregates
select var_samp(1700000000000000000 + id * id), stddev(1700000000000000000 + id), var_pop(d + 1e17), stddev_pop(distinct b + 1700000000000000) from t where id <> 4
select id, variance(1700000000000000000 + id * id) over (order by id rows 2 preceding) from t
select jsonb_object_agg(ts, id), jsonb_object_agg(day, id), jsonb_object_agg(tz, id) from w where ts is not null
select count(*), count(a), sum(a), sum(b), sum(d), sum(f), avg(a), avg(b), avg(d), avg(f), min(s), max(d), sum(a) / 2, sum(b) / 7 from t
select stddev_samp(a), stddev_pop(d), var_samp(a), var_pop(a), var_pop(d), variance(f), stddev(id) from t
select var_pop(a + 1000000000), var_samp(a * 100000)::numeric(20, 2)::text from t
select p, bool_and(a > 0), bool_or(a > 2), every(p), stddev(a) from t group by p
select string_agg(s, ';' order by id desc), string_agg(distinct s, '' order by s), string_agg(s, id::text order by id) from t
select array_agg(a order by a desc), array_agg(distinct a order by a), array_agg(s order by id) filter (where p), jsonb_agg(d order by id) from t
select array_agg(distinct a), string_agg(distinct s, ',') from t
select count(distinct a), sum(distinct b), avg(distinct d), count(*) filter (where a > 1), count(distinct (a, p)) from t
select percentile_cont(0.3) within group (order by d), percentile_disc(0.5) within group (order by s desc), percentile_cont(0.25) within group (order by a desc) from t
select percentile_cont(array[0.25, 0.5]) within group (order by a) from t
select sum(r), avg(r), sum(v), avg(v), min(day), max(ts), min(tz), max(clock), min(l), jsonb_agg(j order by id) from w
select sum((select max(b) from t where t.a = u.a)) / 7, sum(c), avg(c), max('a'), count(null) from u
select min(1), max(2), array_agg(1), 1 from t
-- over
select g, count(*) over (order by g range between unbounded preceding and '1 day' preceding), count(*) over (order by g::timestamp desc range between '1 day' following and unbounded following) from (values (date 'infinity'), ('2024-01-01'), ('-infinity')) v (g)
select id, row_number() over (order by a, id), rank() over x, dense_rank() over x, percent_rank() over x, cume_dist() over x from t window x as (order by a)
select id, ntile(4) over (order by id), lag(s) over x, lead(a, 2, -1) over x, lag(d, -1) over x from t window x as (partition by p order by id)
select id, lag(id, a) over x, lead(s, a, 'none') over x, nth_value(id, a + 1) over x, ntile(a + 2) over x from t window x as (order by id)
select id, first_value(s) over x, last_value(s) over x, nth_value(s, 2) over x from t window x as (order by id rows between 1 preceding and 1 following)
select id, sum(b) over (order by a), avg(a) over (), count(*) over (partition by p), min(s) over (order by id desc) from t
select id, sum(id) over (order by a range between 1 preceding and 1 following), max(id) over (order by d desc range 1.5 preceding) from t
select id, sum(id) over (order by a groups between 1 preceding and current row), count(*) over (order by s desc groups between 1 following and 2 following) from t
select id, count(*) over (order by tz range between interval '40 days' preceding and current row), count(*) over (order by day range '10 days' preceding) from w
select id, array_agg(a) over x, string_agg(s, '-') over x, bool_or(p) over x, stddev(a) over x, sum(a) filter (where p) over x from t window x as (order by id rows 2 preceding)
select a, sum(count(*)) over (order by a), rank() over (order by sum(id) desc) from t group by a
select * from (select id, row_number() over (partition by a order by id desc) n from t) x where n = 1
-- functions
select round(200 * power(1.05, id / id * 2)), ceil(100 * 1.1 ^ (id / id * 2)), round(sqrt(6.25 * id / id)), sqrt(6.25 * id / id)::int from t
select "left"(s, 1), pg_catalog."substring"(s, 2), "count"(*) over () from t
select lower(s), upper(s), initcap(s), length(s), octet_length(s), trim(s), substring(s from 2 for 2), left(s, -1), position('c' in s), strpos(s, 'l') from t
select concat(s, a, p), concat_ws('-', s, d, f), lpad(s, 3, '*'), rpad(s, 2), repeat(s, 2), translate(s, 'ab', 'X'), md5(s), replace(s, 'a', 'b'), split_part(s, ',', 2) from t
select regexp_match(s, '(\w)(,)?'), regexp_replace(s, 'l+', 'L'), regexp_split_to_array(s, ','), reverse(s), starts_with(s, 'a') from t
select abs(a), sign(d), sign(f), mod(b, 3), round(d, 1), round(f), floor(d), ceil(f), trunc(d), sqrt(id), power(a, 2), log(id), ln(id), exp(a), round(a), round(a, 1), floor(a), sign(a) from t
select round(avg(a), 2)::text, round(sum(d) / 3, 1)::text, round(sqrt(sum(id)::numeric), 3)::text from t
select encode(y, 'hex'), length(y), md5(y), y || 'a' from w
select format('%s %I %L %%', a, 'A b', s), format('%2$s %s %1$5s|%-5s|', s, p, d), quote_ident(s), quote_ident('user'), quote_literal('a\b'), quote_literal(p), quote_nullable(s) from t
select width_bucket(d, 0, 10, 4), width_bucket(f, 0, 10, 4), width_bucket(a, 3, 0, id), width_bucket(0.7, 0.1, 1.1, 10), div(d, 0.7), div(b, 3), gcd(b, -18), lcm(a, 6), to_hex(b), to_hex(a - 2), sinh(a), cosh(a), tanh(f), cot(id) from t
select to_char(d, '999.9'), to_char(d, 'FM990.99'), to_char(d, 'S00.00'), to_char(d, '9.99MI'), to_char(d, '.99S'), to_char(b, 'FM$9,999,999,999'), to_char(b, '9G999'), to_char(f, '9990D0%'), to_char(-0.004, '9.9') from t
select to_number('$1,234.56', '$9,999.99'), to_number('12,454.8-', '99G999D9S'), to_number('-12', '999'), to_number('12-', '99MI'), to_number('1.239', '9.99')
select round(sqrt(abs(d)) * 2, 2)::text, round(power(1.05, a) * d, 2)::text, round(power(1.005, 1), 2)::text from t
select substring(s similar '%#",_#"' escape '#'), substring('aaab' from 'a*#"a*#"b' for '#'), substring('abc' similar '(a)%' escape '#'), bit_length(s) from t
select position('\xff' in y), position('\x02'::bytea in '\xc3a902'::bytea), btrim(y, '\x00'), overlay(y placing 'x' from 2), substring(y, '2'), get_byte(y || 'a', 0) from w
-- time
select day in (tz + interval '9 days', '2024-03-10 02:30'), day between '2024-03-10 02:30' and tz + interval '9 days' from w
select x, x::date from (select day x from w) a join (select day::timestamptz x from w) b using (x)
select x from (select ts x from w) a full join (select tz x from w) b using (x)
select lag(tz, 1, '2024-01-01') over o, lead(tz, 1, ts) over o, lag(day, 1, tz) over o, lag(tz, id, day) over o from w window o as (order by id)
select nullif(ts, tz), nullif(ts, ts::timestamptz), nullif(tz, ts) from w
select ts, tz, ts::timestamptz, tz::timestamp, tz::date, tz::time, day::timestamptz, tz::text, tz || '', array[tz], to_jsonb(tz), jsonb_build_object('t', tz) from w
select tz + v, tz - interval '1 day', interval '1 mon' + tz, ts + v, day + 1, day + v, day + clock, day - date '2024-01-01', tz - ts, age(tz, ts), v * 2, clock + v from w
select tz at time zone 'Asia/Tokyo', ts at time zone 'Europe/Paris', (day + v) at time zone 'UTC', day at time zone 'UTC' from w
select date_trunc('day', tz), date_trunc('month', ts), date_trunc('week', day), date_trunc('day', tz, 'Asia/Tokyo'), date_bin('15 min', tz, '2001-01-01') from w
select extract(hour from tz), extract(epoch from tz), extract(dow from day), date_part('day', tz), extract(timezone_hour from tz), extract(second from ts), extract(epoch from v) from w
select to_char(tz, 'YYYY-MM-DD HH24:MI TZ OF'), to_char(ts, 'Dy Mon DD'), to_char(day, 'IYYY-IW'), to_date('05 Dec 2000', 'DD Mon YYYY'), to_timestamp('2024-07-01 12', 'YYYY-MM-DD HH24'), to_timestamp(id) from w
select make_date(2024, id, 1), make_timestamptz(2024, 7, 1, 0, 0, 0), timestamptz '2024-07-01 12:00', '2024-07-01 12:00+02'::timestamptz, tz > '2024-03-09 15:00', tz < ts, tz between day and ts, coalesce(tz, ts), greatest(day, tz) from w
select * from generate_series(timestamptz '2024-03-09', '2024-03-12', '1 day')
select g, g::date from generate_series(date '2024-01-31', date '2024-04-01', interval '1 month') g
select tz from w union select ts from w union select day from w
select m::text, n::text, m at time zone 'UTC', n at time zone 'UTC', o::text from (select max(tz) m, min(ts) n, max(day + v) o from w group by id) x
select k::text, k at time zone 'UTC', l::text from (select tz k, lag(tz) over (order by id) l from w) x join w on tz = k
select x.id, z.id from w x join w z on x.day = z.tz::date
select date(tz), text(tz), timestamptz(ts), tz::varchar(30), tz::timestamp(0), format('%s', tz), quote_literal(tz), 'Jan 5 2024'::timestamptz, '1/5/2024 3:04 PM -05:30'::timestamptz, tz > '1/31/2024 11pm' from w
select (ts, v) overlaps (day, tz), (day, day + 1) overlaps ('2024-01-01', '2024-03-01'), (clock, interval '1 h') overlaps (time '2:00', time '12:00'), (day, null) overlaps (date '2024-01-01', date '2024-03-01'), (tz, interval '1 day') overlaps (timestamp '2024-03-10 12:30', interval '1 h') from w
select ts - '2024-01-01 00:00+02', date_bin('1 h', ts, '2001-01-01 00:00+05:30'), date_bin('1 day', day, date '2024-01-01'), date_bin('1 day', day, ts), date_bin('1 day', ts, tz), case when id = 1 then tz when id = 2 then '2024-01-01' else '2024-01-02' end from w
select * from generate_series(timestamp '2024-01-01', timestamptz '2024-01-02', '1 day')
-- arrays
select id, unnest(l), unnest(m) from w
select id, e, n from w, unnest(l) with ordinality x (e, n)
select id, e from w left join unnest(m) e on true
select * from unnest(array[1, 2], array['a']) x (a, b)
select l[1], l[2:], l[:1], m[2], 2 = any (l), 0 < all (l), cardinality(l), array_length(l, 1), array_position(m, 'x'), l || id, l @> '{2}', l && array[1] from w
select array_to_string(m, ',', '*'), string_to_array('a,b,', ','), array[id, null], array(select a from t where t.id <= w.id order by id), array[]::int[] from w
select id, generate_series(1, a), sum(a) over () from t
select count(*), sum(g) from generate_series(1, 25000) g
select unnest(l) e, count(*) from w group by 1
select e, count(*) from w, unnest(l) e where e in (select a from t) group by e
select d = any ('{1.504, 10.05}'), array[d] = '{1.504}', array_position('{1.504, 1.5}', d), array[d] && '{1.499}' from t
select array_lower(l, 1), array_upper(l, 1), array_replace(l, 2, null), array_replace(m, null, 'x'), array_positions(l, 2), array_positions(m, null), l[ceil(id / 2.0)], l['1':1.5], array_append('{a}', null) from w
-- json
select id, case when jsonb_typeof(j) = 'array' then (select count(*) from jsonb_array_elements(j)) end, jsonb_typeof(j) <> 'object' or exists (select from jsonb_each(j) where key = 'p') from e
select id, case when a <> 0 then (select sum(g) from generate_series(1, 5, a) g) end, case when a > 1 then (select max(substr(u.s, 1, t.a - 2)) from u) end from t
select j -> 'a', j ->> 'a', j -> 'b' -> 0, j #> '{b,2}', j #>> '{b,0}', j ? 's', j @> '{"a": 1}', (j ->> 'a')::int + 1, j['a'], j -> 'n' from w
select to_jsonb(l), to_jsonb(m), to_jsonb(day), to_jsonb(r), to_jsonb(v), jsonb_typeof(j -> 'a'), jsonb_array_length(j -> 'b'), jsonb_build_object('k', id, 'j', j) from w
select id, e, value from w, jsonb_array_elements(j -> 'b') e
select id, key, value from w, jsonb_each_text(j)
select id, jsonb_array_elements_text(j -> 'b') from w
select to_jsonb(u), jsonb_agg(u.a) over (partition by id) from u
select id from w order by j ->> 'a', id
select jsonb_pretty(j), jsonb_pretty('{"a": {}, "b": [[]]}'), jsonb_insert(j, '{b,0}', '9'), jsonb_insert(j, '{b,-1}', '9', true), jsonb_insert(j, '{z}', '9'), array_to_json(l)::jsonb from w
select row_to_json(u)::jsonb from u
-- equal values
select v, j, l, date '2024-02-01' + v, count(*) from e where id not in (2, 4) group by v, j, l
select v, j, count(*) from e group by v, j having count(*) = 1
select distinct v, j ->> 'p', j from e where id not in (2, 4)
select v, j, count(*) from e where id not in (2, 4) group by cube (v, j)
select v, j from e where id not in (2, 4) union select interval '2 mon', '3.0'
select v, j from e where id not in (2, 4) except all select interval '360 days', '[1]'
select count(*) from (select distinct v, j, l from e) x
select id, (select max(date '2024-02-01' + e.v) from e x where x.id <= e.id) from e
select id, (select e.j::text || e.l::text from e x where x.id = 3) from e
select id, (select string_agg(e.v::text || e.j::text, ',') from e x where x.v = e.v and x.j = e.j) from e
select e.id, x.* from e, lateral (select e.v, id from e y where y.v = e.v union select e.v * 2, 0) x
select e.id, x.* from e, lateral (select e.v, y.id, z.id from e y full join (select * from e z where z.j = e.j) z on y.id = z.id + 1) x
select e.id, x.* from e left join lateral (select e.l, (select e.j || y.j from t limit 1) from e y order by e.v + y.v, id limit 2) x on true
select id from e where exists (select from e x where x.j = e.j group by x.j having max(extract(month from e.v)) = 1)
select id, rank() over (order by v), dense_rank() over (order by l desc), lag(id) over (order by v, id), sum(id) over (order by v) from e
select id, row_number() over (order by l, id desc), count(*) over (order by v groups 1 preceding) from e
select id from e order by v, id limit 2
select id from (select id from e order by v fetch first 2 rows with ties) x
select id from (select id, rank() over (order by l) r from e) x where r <= 2
select sum(distinct v), avg(distinct v), array_agg(distinct v) from e where id not in (2, 4)
select sum(distinct v)::text, count(distinct v) from e having count(*) <= 4
select sum(distinct v) = interval '391 days 12:00', count(distinct j) from e
select v from (select interval '720 hours' v from e) x except all select interval '1 mon'
select 1.5 union all select '2.25' union all select null
select x::text from (select * from (values (1.5), ('1.239')) v (x) where x < 1.3) y
select d from t intersect select '1.501'
select id, n from (values (real '0.1'), (16777216)) x (id) left join (values (0.1), (16777217)) y (n) on id = n
select id from t where (id / 10.0)::real not in (select a / 10.0 from u where a > 0)
select x[1] from (select array[1.5] x union all select '{2.25,null}') y
select id, count(*) over (order by d range '1.499' preceding) from t
select 16777216::real in (16777217, 5), r in (0.1, r + 1), r in (0.1, 0.2, r + 1) from (values (real '0.1')) v (r)
-- errors
select 1 / 0
select 1 / 0 from t where false
select 'x'::int
select 'x'::int from t where false
select a from t where a = 'x'
select interval 'x'
select date '2024-02-30'
select day from w where day > 'x'
select '{'::jsonb
select 10 / a from t
select s::int from t
select b::int from t
select b * b * b from t
select (select a from u) from t
select sqrt(f) from t
select id from t limit -1
select nope from t
select nope(a) from t
select a from nope
select a from t, u
select a, count(*) from t
select sum(sum(a)) from t
select a from t where count(*) > 1
select a from t where rank() over () > 1
select a + s from t
select a from t where a
select sum(s) from t
select a from t union select s from t
select a::nope from t
select a from t order by 2
select a from t where s = 1
select jsonb_object_agg(s, id) from t
select id from t order by id limit (select -1)
select 1_000
select ts + 1 from w
select j = 'a' from w
select '13/5/2024'::date
select ''::time
select format('%s')
select to_number('1234.5', '999.99')
select jsonb_insert('{"a": 1}', '{a}', '2')
-- writes
create table later (a int not null default 3, b text default 'x', primary key (a))
with x (a) as (select 20), y as (select 5 a) insert into later (a) select a from x union all table y
update later set (a, b) = (a + 10, 'q') where a = 5
with x as (select 20 a) update later set a = a + 100 where a not in (select a from x)
with x as (select 20 a) delete from later using x where x.a = later.a
select a, b from later
create materialized view later_view as select * from later with data
create table n (id int primary key, s varchar(3) default 'x', k int not null default 7, d numeric(4, 1), tz timestamptz)
insert into n values (1, default, default, 1.25, '2024-01-01'), (2, 'abc   ', 2.5, '3', date '2024-06-01')
insert into n (id, s) values (3, 'abcd')
insert into n (id, s) select 3, repeat('a', 4)
insert into n (id) values (1)
insert into n (id, k) values (4, null)
insert into n (id, d) values (4, 1000)
insert into n (id) values ('x')
insert into n (id) values (true)
insert into n (id) values (3000000000)
insert into n (id, nope) values (4, 1)
insert into n (id) values (4, 1)
insert into n default values
insert into n (k, id) select g, g from generate_series(5, 7) g
update n set k = default, s = default where id = 2
update n set s = 'long'
update n set id = 1
update n set k = 1 / (id - 5)
update n set nope = 1
update n set k = s
update n set k = count(*)
update n x set k = z.id from n z where z.id = x.id + 1
delete from n where id in (select max(id) from n)
select * from n
create table rounded (a timestamp(0), b time(1), c interval(0), d timestamptz(3))
insert into rounded values ('2024-01-01 0:00:00.5', '1:00:00.55', '1.5 s', '2024-01-01 0:00:00.12345')
select * from rounded
select 'today'::date = current_date, 'now'::timestamptz = now(), 'tomorrow'::date - 'yesterday'::date, current_date > 'yesterday'
select age(date '2020-01-01') = age(current_date, date '2020-01-01'), extract(microseconds from current_timestamp(0)) % 1000000
