-- create
create table t (id int primary key, a int, b bigint, d numeric(10, 2), f float8, s text, p boolean)
create table u (id int, a int, c smallint, s varchar(8))
create table w (id int, day date, clock time, ts timestamp, tz timestamptz, v interval, j jsonb, l int[], m text[], y bytea, r real)
create table e (id int, v interval, j jsonb, l interval[])
-- fill
insert into e values (1, '1 mon', '1.50', '{1 mon,2 days}'), (2, '30 days', '1.5', '{30 days,1 day}'), (3, '1 year', '[1.0]', '{1 year}'), (4, '720 hours', '1.500', '{720 hours,48 hours}'), (5, null, null, null), (6, '36 hours', '{"p": 2.50}', '{NULL}')
insert into t values (1, 1, 10, 1.50, 0.5, 'a', true), (2, 1, 20, -2.25, 1.5, 'b,c', false), (3, 2, null, 0, -4, '', null), (4, null, 3000000000, null, null, null, true), (5, 3, 20, 10.05, 1000, 'Hello "w"', false), (6, 0, -7, 1.50, 0.25, 'a', true)
insert into u values (1, 1, 5, 'a'), (2, 1, 5, 'x'), (3, 2, null, null), (4, null, 2, 'a'), (4, null, 2, 'a'), (7, 9, 0, 'zz')
insert into w values (1, '2024-03-10', '01:30', '2024-03-10 01:30:00', '2024-03-09 17:00:00+00', '1 day 2 hours', '{"a": 1, "b": [1, 2, {"c": null}], "s": "x y"}', '{1,2,3}', '{a,"b c",NULL}', '\x00ff', 1.5), (2, '2023-12-31', '23:59:59.5', '2024-11-03 01:30:00.25', '2024-11-03 02:30:00', '-1 mon', '{"a": "2", "b": []}', '{}', '{""}', 'abc', 0.25), (3, null, null, null, null, null, null, null, null, null, null), (4, '2024-02-29', '12:00', '2024-01-31 00:00', '2024-01-31 23:45:00-08', '90 minutes', '{"b": [true], "n": 1.50}', '{2,NULL}', '{x}', '', -3)
-- change
update t set a = a + 1, s = s || 'x' where id % 2 = 0
delete from u where id = 1 or a is null
insert into u values (5, 3, 1, 'b,c')
update w set l = l || 7, tz = tz + interval '1 day' where id < 3
delete from t where id = 1
delete from e where id in (1, 4)
-- empty
delete from e
delete from t
delete from u
delete from w
