begin;
create extension postgres_fdw;
create server s foreign data wrapper postgres_fdw options (host '127.0.0.1', port '%s', dbname '%s');
create user mapping for current_user server s options (user '%s', password '%s');
create schema remote;
import foreign schema shop from server s into remote;
import foreign schema public from server s into remote options (import_default 'true');
select table_name, column_name, udt_name, is_nullable, column_default from information_schema.columns
where table_schema = 'remote' order by 1, ordinal_position;
select * from remote.samples order by id;
select * from remote.orders where cents > 70 order by id;
select city, sum(c.cents - g.cents) from remote.cities c join remote.goals g using (city) group by 1 order by 1;
alter server s options (add use_remote_estimate 'true');
select * from remote.orders where cents > 70 order by id limit 1;
select count(*) from remote.samples;
select city, sum(c.cents - g.cents) from remote.cities c join remote.goals g using (city) group by 1 order by 1;
select id, city from generate_series(1, 2) id left join remote.orders using (id) order by 1;
rollback;
