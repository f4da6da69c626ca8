-- columns of system tables
select attrelid::regclass::text, count(*), md5(string_agg(attname, ' ' order by attnum))
from pg_attribute join pg_class c on c.oid = attrelid
where attnum > 0 and relkind in ('r', 'v') and c.oid < 16384 and relname <> 'sabot_views'
group by attrelid order by attrelid::regclass::text collate "C"

-- binary types
select oid, tableoid, typname, typtype, typinput, oid::regtype, array[oid, 4294967295::oid], array[typname], ''::"char"
from pg_type where oid in (16, '25', 'int[]'::regtype) order by 1

-- binary vectors
select indkey, indoption, indclass, indcollation from pg_index where indrelid = 'goals'::regclass

-- subscripts of vectors
select indkey, indkey[0], indkey[2], indkey[0:0], indkey[:1], (indkey::int2[])[1], indkey::text, array_lower(indkey, 1),
    array_upper(indkey, 1), array_length(indkey, 1), 2 = any (indkey), array_position(indkey, 2::int2),
    array_to_string(indkey, ','), indkey = '1 2', unnest(indkey), generate_subscripts(indkey, 1),
    (information_schema._pg_expandarray(indkey)).n
from pg_index where indrelid = 'goals'::regclass order by n

-- references
select 'GOALS'::regclass, '"shop".cities'::regclass, 1259::regclass, 7::regclass, 0::regtype, 'pg_class'::regclass::int,
    'varchar(3)'::regtype, 'char'::regtype, '"char"'::regtype, 'stage[]'::regtype, 'shop'::regnamespace,
    to_regclass('cities'), to_regclass('shop.largest'), to_regtype('absent'), 'now'::regproc, 'abs(integer)'::regprocedure,
    '{23,text}'::regtype[], null::regclass, 'table ' || 'goals'::regclass, format('%s', 'high'::regclass)

-- computed references
select r, r::oid = c.oid, relname from (select ('shop.' || n)::regclass as r from unnest('{cities,orders}'::text[]) n) x
join pg_class c on c.oid = r order by relname

-- joins of OIDs and integers
select min(t.oid), max(t.oid), count(distinct t.oid) from pg_type t join generate_series(16, 25) n on n = t.oid

-- error for an unknown relation
select 'none'::regclass where false

-- error for an unknown schema
select has_schema_privilege('none', 'usage')

-- error for an unknown setting
select current_setting('none')

-- error for an invalid identifier
select parse_ident('a.')

-- names of types
select oid, format_type(oid, null), typname[0], pg_type_is_visible(oid) from pg_type where oid < 10000 order by 1

-- modifiers
select format_type(1231, 655366), format_type(1184, 3), format_type(1042, -1), format_type(0, 0), format_type(1, 1),
    format_type(null, 1), information_schema._pg_numeric_precision(1700, 655366)::int,
    information_schema._pg_numeric_scale(1700, 655366)::int, information_schema._pg_char_max_length(1043, 9)::int

-- relations with comments and estimates
select nspname, relname, relkind, relnatts, reltuples, obj_description(c.oid), obj_description(c.oid, 'pg_class'),
    pg_table_is_visible(c.oid), pg_get_partkeydef(c.oid), pg_get_expr(relpartbound, c.oid), pg_total_relation_size(c.oid) > 0,
    exists (select from pg_stat_user_tables where relid = c.oid), pg_get_userbyid(relowner), pg_get_viewdef(c.oid) ~* 'group by'
from pg_class c join pg_namespace n on n.oid = relnamespace
where nspname in ('public', 'shop') and relkind <> 'i' order by 1, 2

-- attributes
select attname, attnum, format_type(atttypid, atttypmod), attlen, attbyval, attalign, attstorage, attnotnull, attndims,
    attcollation, attidentity, col_description(attrelid, attnum), pg_get_expr(adbin, adrelid, true),
    information_schema._pg_truetypmod(a.*, t.*)
from pg_attribute a join pg_type t on t.oid = atttypid left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
where attrelid = any (array['goals', 'samples', 'shop.cities']::regclass[]) and attnum > 0 order by 1, 2, 3, attnotnull

-- standard columns
select table_catalog, table_schema, table_name, column_name, ordinal_position, column_default, is_nullable, data_type,
    character_maximum_length, character_octet_length, numeric_precision, numeric_precision_radix, numeric_scale,
    datetime_precision, interval_type, interval_precision, character_set_catalog, character_set_schema,
    character_set_name, collation_catalog, collation_schema, collation_name, domain_catalog, domain_schema, domain_name,
    udt_catalog, udt_schema, udt_name, scope_catalog, scope_schema, scope_name, maximum_cardinality, dtd_identifier,
    is_self_referencing, is_identity, identity_generation, identity_start, identity_increment, identity_maximum,
    identity_minimum, identity_cycle, is_generated, generation_expression
from information_schema.columns where table_name in ('goals', 'samples') order by table_name, ordinal_position

-- standard keys
select * from information_schema.table_constraints natural join information_schema.key_column_usage
where table_schema = 'public' order by table_name, ordinal_position

-- columns from both catalogs, as Metabase lists them
select table_name, column_name, col_description(format('%I.%I', table_schema, table_name)::regclass::oid, ordinal_position)
from information_schema.columns where table_schema !~ '^(pg_|information)'
union all
select relname, attname, col_description(c.oid, attnum) from pg_class c, pg_attribute
where attrelid = c.oid and relkind = 'm' and attnum >= 1
order by 1, 2

-- privileges, as Metabase checks them
select t, has_table_privilege(current_user, t, 'select'), has_any_column_privilege(t, 'UPDATE, SELECT'),
    has_schema_privilege(current_user, 'shop', 'usage'), has_table_privilege('goals', 'select'),
    has_column_privilege('goals', 'city', 'select'), has_database_privilege(current_database(), 'connect'),
    pg_has_role(current_user, 'member'), has_table_privilege(7, 'select')
from (select '"' || schemaname || '"."' || matviewname || '"' as t from pg_matviews) m order by 1

-- columns along the search path, as Grafana lists them
select quote_ident(column_name), data_type from information_schema.columns
where table_name = (parse_ident('Public."samples"'))[2] and quote_ident(table_schema) in (
    select case trim(path[n]) when '"$user"' then user else trim(path[n]) end
    from string_to_array(current_setting('search_path'), ',') path, generate_series(1, array_upper(path, 1)) n)
order by ordinal_position

-- types with their classes, as DBeaver lists them
select t.typname, t.typcategory, t.typinput, e.typname, c.relkind, format_type(nullif(t.typbasetype, 0), t.typtypmod)
from pg_type t left join pg_type e on e.oid = t.typelem left join pg_class c on c.oid = t.typrelid
where t.typname like '%stage' order by 1

-- constraints and indexes, as DBeaver lists them
select conname, contype, conkey, pg_get_constraintdef(k.oid, true), pg_get_indexdef(conindid), pg_get_indexdef(conindid, 2, true),
    case when contype = 'c' then "substring"(pg_get_constraintdef(k.oid), 7) end, pg_get_expr(indpred, indrelid)
from pg_constraint k join pg_index on indexrelid = conindid where connamespace = 'public'::regnamespace order by 1

-- dependencies
select distinct pg_describe_object(classid, objid, 0), pg_describe_object(refclassid, refobjid, 0), deptype
from pg_depend where classid = 'pg_rewrite'::regclass and refobjid = 'goals'::regclass

-- the session
select current_user, session_user, user, current_role, current_catalog, current_schema, current_schemas(true),
    pg_backend_pid() in (select pid from pg_stat_activity), pg_postmaster_start_time() <= now(),
    current_setting('none', true), pg_size_pretty(-123456789::bigint), pg_encoding_to_char(6), parse_ident('a.b()', false)

-- keywords
select catcode, count(*), min(word) from pg_get_keywords() group by 1 order by 1

-- options
select * from pg_options_to_table('{a=1,b=x=y}') order by 1

-- access control lists
select (aclexplode(coalesce(relacl, acldefault('r', relowner)))).* from pg_class where relname = 'goals' order by 3

-- literals next to references
select pg_typeof(relname), pg_typeof(1) = 'integer'::regtype, coalesce(to_regclass('absent'), 'goals'), relkind::int
from pg_class where oid::regclass in ('goals', 'high') order by relname

-- settings
select name, setting, unit, vartype, pg_size_bytes('1.5 MB'), pg_size_bytes('7') from pg_settings
where name in ('work_mem', 'statement_timeout', 'max_index_keys') order by 1

-- error for another database
select * from elsewhere.shop.cities

-- a vector as an array in a subquery
with k as (select indkey::int2[] as a from pg_index where indrelid = 'goals'::regclass) select a[0], array_upper(a, 1) from k

-- error for an invalid OID
select relname::text::oid::int, relname::text::oid::regclass from pg_class
