create materialized view orders as
select id, city, stage::stage as stage, cents
from (values (1, 'Bonn', 'new', 100), (2, 'Bonn', 'delivered', 250), (3, 'Ulm', 'paid', 70)) o (id, city, stage, cents);

create materialized view cities as select city, count(*) as orders, sum(cents) as cents from orders group by city;

create index largest on orders (cents desc);
comment on materialized view cities is 'Sales by city';
comment on column cities.cents is 'With tax';
