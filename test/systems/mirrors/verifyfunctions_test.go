package mirrors

import "testing"

func TestVerifyKeepsTheMeaningOfFunctions(t *testing.T) {
	r := newViewRig(t, `create domain tenths as numeric(9, 1);
		create function rounded(n tenths) returns numeric language sql return n;`)
	// In this collation, but not in the default one, 'a' precedes 'B'.
	r.exec(`create table words (id int primary key, word text collate "en-US-x-icu");
		insert into words values (1, 'a'), (2, 'b');
		create function early(k text, l text) returns bool language sql as $$ select l < 'B' $$;
		create function letter(k text) returns text language sql as $$ select 'a' $$;
		create function letters(k text) returns setof text language sql as 'select k';
		create function local(k text) returns bool language plpgsql
			as $$ declare l text := 'a'; begin return l < 'B'; end $$;
		create function place(n int) returns bigint language sql as 'select row_number() over ()';
		create function head(a int[]) returns int language sql as 'select unnest(a)';
		create function counted(n int) returns bigint language sql as 'select count(n)';
		create function summed(n int) returns bigint language sql as 'select sum(n) from orders';
		create function pair(n int, out a int, out b int) language sql as 'select n, n where n > 1';
		create domain price as numeric(9, 2) check (value > 0);
		create function shouted(s varchar) returns text language sql as 'select upper(s)';
		create function upper(varchar) returns text language sql return 'overloaded'`)
	defer r.start().Kill()
	r.send(`create materialized view meters.collations as
			select id, early(word, 'a'), letter(word) < 'B' as b, local(word), l < 'B' as c from words, letters(word) l;
		create materialized view meters.rows as
			select id, place(id), head(array[id, 0]), counted(id), a from words, pair(id);
		create materialized view meters.domains as select (id / 3.0)::price, rounded(id / 3.0) from words;
		create materialized view meters.sums as select summed(id) from words;
		create materialized view meters.overloads as select shouted(id::text) from words`)
	r.verifies("collations rows domains", 0, "3 equal")
	r.verifies("sums overloads", 2, "summed, which aggregates only its parameters",
		"shouted calls upper, which may be the built-in function or your own")
	r.exec("create or replace function shouted(s varchar) returns text language sql as 'select public.upper(s)'")
	r.expect("set max_staleness = 0; select count(*) from meters.overloads", "2")
	r.verifies("overloads", 0, "equal")
}

func TestVerifyRunsOnlyTrustedFunctions(t *testing.T) {
	r := newViewRig(t, "")
	const body = " returns int language plpgsql as 'begin return s::int; exception when others then return 0; end';"
	r.exec(`create function number(s text)` + body + `
		create function capturable(s text)` + body + `
		alter function capturable set search_path = public;
		create function timed(s text) returns int language plpgsql
			as 'begin return s::int; exception when others then return extract(year from now())::int; end';
		create function plus(a int, b int) returns int strict return a + b;
		create aggregate total(int) (sfunc = plus, stype = int)`)
	defer r.start().Kill()
	r.send(`create materialized view meters.caught as select id, number(cents::text), number('x') as zero from orders;
		create materialized view meters.summed as select total(cents) filter (where id > 1) from orders;
		create materialized view meters.captured as select capturable(cents::text) from orders;
		create materialized view meters.late with (clock = '400001h') as select timed(cents::text) from orders`)
	r.verifies("caught summed", 0, "2 equal")
	r.verifies("captured late", 2, "capturable, which catches errors", "timed, which catches errors")

	// The job uses the functions of a role that owns one of its tables.
	r.exec(`create role eve; grant select on all tables in schema public to eve;
		alter function number owner to eve; alter function plus owner to eve; alter table people owner to eve`)
	r.verifies("caught summed", 2, "function public.number(text) would run code of role eve",
		"function public.plus(integer,integer) would run code of role eve", "trust = 'eve'")
	r.options = ", trust = 'eve'"
	r.hide("orders", "update orders set cents = 100 where id = 2")
	r.verifies("caught summed", 1, `number is "100" at the source`, "total may depend on the order of its rows")
}
