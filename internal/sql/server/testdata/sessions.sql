-- Each line is one simple query. Sabot and Postgres must answer it alike.
create temp table t (id int primary key, s text, f float8, n numeric, b bytea, at timestamptz, l int[], j jsonb, u uuid, i interval)
insert into t values (1, 'plain', 1.5, 1.50, '\x005c', '2024-05-17 12:00+02', '{1,null}', '{"a": "b\"c"}', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '1 mon 2 sec')
insert into t (id, s, f) values (2, '', '-0'), (3, e'a,b"c\t\\|\n\r\b''é', 'NaN'), (4, '\.', 1e100), (5, 'NULL', null), (6, null, 0.1)
-- Savepoints
savepoint a
begin; set application_name = 'one'; savepoint a; set application_name = 'two'; savepoint a; set local application_name = 'three'
select 1/0
release a
rollback to savepoint a; show application_name
release savepoint a; rollback work to a; show application_name
rollback to a; declare c cursor for select 1; savepoint b; rollback to a
rollback to b
rollback to a; fetch c
rollback to a; commit; show application_name
-- Modes
begin isolation level repeatable read, read only, deferrable; show transaction isolation level; show transaction_deferrable
reset all; select count(*) from t; set transaction isolation level repeatable read
commit and chain; show transaction_isolation; show transaction_read_only
select 1; set transaction read write
rollback and chain; select 1; set transaction_isolation = 'serializable'
abort and no chain; show transaction_isolation
commit and chain
set session characteristics as transaction isolation level serializable read only
show transaction_isolation; create temp table u (a int)
start transaction isolation level read uncommitted; show transaction_isolation; end
reset all
show transaction_isolation
begin; set transaction snapshot '1'
rollback
lock t in access share mode
begin; lock table only t, t in access share mode nowait; set constraints all deferred; lock nope in access share mode
rollback
-- Settings
set local application_name = 'implicit'; show application_name
set application_name = 'undone'; select 1/0
show application_name
select current_setting('enable_seqscan'), set_config('enable_seqscan', 'false', false) as b, pg_catalog.set_config('app.id', 7::text, true)
select current_setting('enable_seqscan'), current_setting('app.id'), current_setting('app.other', true)
select set_config(name, '2000', false) from pg_settings where name = 'lock_timeout'
select set_config(name, 'x', false) from pg_settings where name = 'nope'
show lock_timeout; select set_config('lock_timeout', null, false)
select set_config('nope', '1', false)
select set_config(null, '1', false)
show app.other
set work_mem = '64MB'; set synchronous_commit to local; show synchronous_commit; set row_security = off; show work_mem
set plan_cache_mode = nope
set block_size = 1
set names 'utf8'; set schema 'public'; show search_path; set role postgres; reset role; set role none; show role
set time zone interval '-03:30' hour to minute; select at from t where id = 1; set time zone local
set session authorization default; show session authorization; reset all; close all; listen a; unlisten a; unlisten *; discard sequences
-- Cursors
begin; declare c scroll cursor with hold for select * from t order by id; fetch 0 c; fetch prior c; fetch 2 c; fetch 0 from c; commit
fetch all c; fetch relative 0 c; fetch backward 2 c; fetch -1 in c; fetch backward all c; fetch next c; fetch last c; fetch c; fetch c; fetch prior c
fetch absolute -2 c; fetch relative -3 c; fetch absolute 9 c; fetch backward c; fetch absolute -9 c; fetch c; move 0 c; move forward all c; move backward all c; fetch first c
set local timezone = 'Asia/Tokyo'; move absolute 0 c; fetch 6 c; fetch prior c; close c
begin; declare next binary no scroll cursor for select * from t order by id; fetch next; fetch absolute 3 next; move 0 next
savepoint a; fetch prior next
rollback; begin; declare c scroll cursor for select n, md5(n::text) from generate_series(1, 9000) n order by 1
fetch 5000 c; fetch backward 3000 c; fetch absolute 8999 c; fetch all c
declare h cursor with hold for select from t; fetch 2 h; rollback
fetch h
-- Vectors of the catalog
select to_json('1 2'::int2vector), to_jsonb('1 2'::oidvector)
-- Origins of columns
select a.s, b.f as other, a.id + 1 from t a left join (select f, id from t) b using (id) where id = 1
select s, max(id) from t group by s order by 2 limit 1; select id from t where id = 1 union all select 2
-- Cursors and prepared statements in the catalog
prepare p(int, text[]) as select $1, $2; declare c binary no scroll cursor with hold for select 1
select concat(name, statement, parameter_types::text, from_sql, prepare_time <= now()) from pg_prepared_statements
select concat(name, statement, is_holdable, is_binary, is_scrollable) from pg_cursors
deallocate p; close c; select 1 from pg_cursors union all select 2 from pg_prepared_statements
-- COPY
copy t to stdout
copy t (s) to stdout csv
copy t (s, id) to stdout with (header, delimiter '|', null 'none')
copy (select * from t order by id desc limit 5) to stdout (format csv, header true, encoding 'UTF8')
copy t to stdout (format 'csv', header off, null 'NULL', quote '''', escape '\', delimiter ';', force_quote (id, f))
copy t to stdout with delimiter as '.' null as '1' csv header quote as '"' force quote *
copy t to stdout csv force quote id, s
copy t to stdout (format "binary")
copy (select * from t where false) to stdout with binary
copy (select 1 as "a,b" where false) to stdout csv header
copy (select from t) to stdout
copy t to stdout (format binary, header)
copy t to stdout (quote '"')
copy t to stdout (delimiter 'ab')
copy t to stdout (header, header)
copy t to stdout (nope)
copy t to stdout (format csv, force_quote (nope))
copy t (nope) to stdout
select a, (coalesce(a, '7 8'::int2vector::int2[]))[1] as second from (select null::int2[] as a) t
select (case when n = 1 then '7 8'::int2vector::int2[] else '{7,8}' end)[1] as first from generate_series(1, 2) n order by n
select generate_subscripts(coalesce('7 8'::int2vector::int2[], '{}'), 1)
-- Styles
create temp table spans as select n, i, array[i, null] as a from unnest('{0,1 sec,-1 sec,-0.5 sec,10 sec,0.000001 sec,14 mon -1 day 100:01:50.25,-13 mon 1 day 1 sec,-1 day -2 hour,1 min}'::interval[]) with ordinality u (i, n)
set intervalstyle = iso_8601; show intervalstyle; table spans order by n
copy (select row(i, 1, a) from spans order by n) to stdout csv
select to_char(interval '1 hour', 'HH24'), array[interval '1 day'] || interval 'P2D', 1::text
declare styled cursor with hold for table spans order by n
set intervalstyle = postgres_verbose; fetch all styled; close styled
set intervalstyle = nope
set bytea_output = escape; select b, array[b], b || b, encode(b, 'hex') from (select '\x005c27417e7fff20'::bytea) v (b)
copy (select '\x005c41'::bytea) to stdout
set datestyle = 'ISO, DMY'; set datestyle = iso; show datestyle
select date '2024-01-02', '2 Jan 2024'::date, to_date('01/02/2024', 'DD/MM/YYYY'), '1/2/3' || date '20240102'
select s::timestamptz from (values ('2024-01-02 03:04:05+01'), (null)) v (s) group by s::timestamptz order by 1
select * from json_to_record('{"d": "2024-01-02"}') r (d date)
set datestyle = dmy, mdy
set datestyle = us; show datestyle; reset intervalstyle; reset bytea_output
-- Encodings. Each byte of a character in this file is then a character of its own.
set client_encoding = 'iso-8859-1'; show client_encoding; select pg_client_encoding()
select length('é') as "é", chr(233), array[chr(233)], to_jsonb(chr(233))
select chr(8364)
copy (select chr(233) as "é") to stdout csv header
copy (select chr(233)) to stdout (encoding 'utf8')
copy (select chr(233), array[chr(233)], to_jsonb(chr(233)), '\xc3a9'::bytea, 233) to stdout binary
set names 'win1252'; select chr(8364)
select 'Á'
reset client_encoding; copy (select chr(233)) to stdout (encoding latin9)
copy t to stdout (encoding 'nope')
-- Functions with effects
select pg_sleep(0.001), 1 as one, pg_catalog.pg_sleep(null), pg_sleep(-1) as negative
select *, pg_sleep(n / 1000.0) from generate_series(1, 2) n order by n desc
set statement_timeout = 20; select pg_sleep(1000)
select pg_cancel_backend(0), pg_terminate_backend(-1), pg_cancel_backend(null)
select pg_cancel_backend(pg_backend_pid()), pg_sleep(1000)
-- Time zones
select concat(name, abbrev, utc_offset, is_dst) from pg_timezone_names where name in ('UTC', 'Asia/Kathmandu', 'America/St_Johns', 'Australia/Sydney') order by name
discard temp
table t
create temp table t (a int)
discard all
table t
