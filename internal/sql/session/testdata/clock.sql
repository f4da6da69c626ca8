select id from t where a > now() - interval '1 day'
select id from t where a <= now()
select id from t where now() between a and b
select id from t where now() - a < interval '12 hours'
select id from t where a + interval '6 hours' >= now() and a < now() and id % 2 = 0
select id from t where d = current_date
select id from t where d > current_date - 1
select id from t where b >= date_trunc('month', now())
select id from t where localtimestamp = b
select id from t where a > now() or id = 1 or b < now() - interval '1 day' * id
select id from t where not (a > now() and b < now())
select id from t where a > now() - interval '1 month'
select id from t where b <= now() - interval '1 month 6 hours'
select id from t where d >= current_date - interval '1 month'
select id from t where a < now() + interval '1 month'
select id from t where now() - a > interval '6 hours' * id
select id from t where case when id < 9 then a else b end <= now() or a is null
select id from t where b < now() at time zone 'Europe/Berlin'
select id from t where extract(epoch from now()) * 1000 > extract(epoch from a) * 1000 + id
select id from t where extract(hour from now()) = id
select id from t where localtime between a::time and time '18:00'
select id from t where now() > current_date + id * interval '1 hour'
select id from t where tstzrange(a, a + interval '9 hours') @> now()
select id from t where (a, a + interval '3 hours') overlaps (now() - interval '1 hour', now())
select id from t where age(now(), a) > interval '1 month'
select id from t where a > now() - interval '5 hours' and 10 / (a > now() - interval '6 hours')::int > 1
select id from e where a > now() - interval '1 month' or d < current_date
select count(*) filter (where a > now() - interval '7 hours') n, count(*) from t
select id, case when a < now() - interval '30 days' then 'old' when a < now() then 'new' end from t
select id, current_date - a::date from t
select id, extract(day from now() - a), floor(extract(epoch from now() - a) / 3600) from t
select id, date_part('day', age(now(), a)), age(d) from t
select id, coalesce(a, now())::date c, least(a, now())::date l, (now() - interval '1 month')::date from t
select id, (case when a > now() then now() else a end)::date from t
select to_char(now(), 'Dy HH24'), extract(dow from now()), date_bin('90 minutes', now(), '2020-01-01')
select a < now() past, count(*), sum(current_date - d) from t group by 1
select id % 3 from t group by 1 having max(a) > now()
select id, count(*) filter (where a < now()) over (partition by id % 2), rank() over (order by a < now()) from t
select id from t order by a < now(), id limit 3
select distinct a < now() from t union all select d = current_date from t
select g::date, count(id) from generate_series(current_date - 3, current_date, interval '1 day') g left join t on d = g group by 1
select id, g from t, generate_series(a, now(), interval '1 month') g
select g from generate_series(timestamptz '2026-03-01 03:00', now(), interval '20 days') g
select n, count(*) from t, (values (1), (30)) p (n) where a > current_date - n group by 1
select n, count(id) from (values (1), (9)) p (n) left join t on a between now() - n * interval '1 hour' and now() group by 1
select x.id, y.id y from t x left join t y on x.id = y.id and x.a < now() and y.b > now()
select x.id, y.id y from t x join t y on x.d = current_date - y.id
select x.id, y.id y from t x full join t y on x.id = y.id + 1 and x.d > current_date - y.id
select id from t x where not exists (select from t y where y.id = x.id + 1 and y.a > now() - x.id * interval '1 hour')
select id, (select count(*) from t y where y.a between x.a and now()) from t x
select id from t where a > (select now() - interval '1 day')
with p as (select now() - interval '1 day' cutoff) select count(*) filter (where a > cutoff) from t, p
with s as (select id, now() - a age from t) select x.id, y.age > '1 hour' o from s x left join s y on x.id = y.id + 1 where x.age > '3 hours'
select id from (select id, now() seen from t) s
select id from t where (date_part('epoch', a) * 1000)::bigint << 22 >= (date_part('epoch', now() - interval '1 day') * 1000)::bigint << 22
select id, coalesce(a, now()) >= now() c, greatest(a, now()) = now() g, abs(extract(epoch from now() - a)) < 3600 from t
