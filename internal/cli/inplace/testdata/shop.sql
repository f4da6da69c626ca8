-- The role app runs this. Its default privileges must not reach anything that up.sql creates.
create table customers (id int primary key, city text);
create table orders (id int primary key, customer int, cents int, token text);
create table unread (id int primary key);
insert into customers select i, 'city' || i % 3 from generate_series(1, 10) i;
insert into orders select i, 1 + i % 10, i * 10, 't' from generate_series(1, 60) i;

create materialized view totals with (fillfactor = 80, toast.autovacuum_enabled = false) as
  select c.id, c.city collate "C" as city, sum(o.cents) as cents from orders o join customers c on c.id = o.customer group by c.id;
create unique index totals_id on totals (id) with (fillfactor = 70);
create index totals_city on totals (lower(city)) where cents > 0;
alter materialized view totals alter city set statistics 500, alter city set storage main, alter id set (n_distinct = -1),
  cluster on totals_id;
alter index totals_city alter 1 set statistics 7;
comment on materialized view totals is 'by customer';
comment on column totals.cents is 'it''s $$ \';
comment on index totals_id is 'key';
grant all on totals to reader;
grant select (id) on totals to clerk with grant option;

-- Objects that depend on a kept view.
create view best with (security_barrier) as select id from totals where cents > 1900;
grant all on best to reader;
create materialized view cities as select city, count(*) as n from totals group by city;
grant select on cities to job;
create materialized view best_ids as table best;
create function total() returns numeric language sql begin atomic select sum(cents) from totals; end;
create table notes (id int primary key);
create policy known on notes using (id in (select id from totals)) with check (id in (select id from totals));

-- Views that stay, but must read the tables.
create materialized view dice as select id, cents, random() from totals;
create unique index on dice (id);
comment on materialized view dice is 'random';
grant select, insert on dice to reader;
create materialized view over_dice as select id, cents from dice;
create view of_dice as select cents from over_dice;

create materialized view never_refreshed as select customer, token from orders with no data;

create schema "Sales; --";
create materialized view "Sales; --"."it's $do$ ""\ :x" as select count(*) as "a'b" from orders;

-- Views that stay.
create materialized view pinned_input as select id from orders;
create materialized view pinned as table pinned_input;
create function all_pinned() returns setof pinned language sql as 'table public.pinned';
create materialized view over_pinned as select count(*) from pinned;
create table log (line text);
create materialized view lines as table log;
create function twice(int) returns int immutable language sql return 2 * $1;
create materialized view with_code as select id from orders;
create index on with_code (twice(id));
create materialized view "x
drop table orders; --" as select id from orders;

alter default privileges grant all on tables to stranger;
alter default privileges grant all on sequences to stranger;
alter default privileges grant all on schemas to stranger;
