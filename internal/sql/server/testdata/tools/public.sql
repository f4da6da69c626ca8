create table goals (city text, year int default 2024, cents int not null, note varchar(20) default 'none', primary key (city, year));
insert into goals (city, cents) values ('Bonn', 300), ('Ulm', 50);
comment on table goals is 'What each city should sell';
comment on column goals.cents is 'Without tax';

create table samples (
    id bigint primary key, small smallint, ok boolean, ratio real, weight double precision, price numeric(10, 2),
    code char(3), "Label" text, raw bytea, day date, at_time time, local timestamp, instant timestamptz, token uuid,
    doc jsonb, numbers int[], tags text[], stage stage);
insert into samples values (1, -2, true, 0.5, 1.25, 12.30, 'ab', 'żółw', '\x00ff', '2024-02-29', '12:34:56',
    '2024-02-29 12:00:00.5', '2024-02-29 12:00:00+02', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{"a": [1, null]}',
    '{1,2}', '{a,"b c"}', 'paid');
insert into samples (id) values (2);

create view high as select city, cents from goals where cents > 100;
