package mirrors

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// A cause of a refusal has one statement here. TestRandomShadows has their variations.
func testShadowedNames(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `
		create role seller; grant create on schema public to seller; set role seller;
		create function month(date) returns int return 202603;
		reset role;
		create schema own authorization seller; set role seller;
		create function own.lower(text) returns text return 'own'; create domain own.text as varchar(1);
		reset role;
		create extension intarray;
		create type stage as enum ('new'); create type "Stage" as enum ('other');
		create function title(stage) returns text return 'Open'; create cast (stage as text) with function title;
		create function joined(a int, b text) returns text return concat(a, ':', b);
		create operator || (leftarg = int, rightarg = text, function = joined);
		create function near(int, text) returns bool return true;
		create operator = (leftarg = int, rightarg = text, function = near);
		create view hidden_operator as select nullif(id, name) from users;
		create view of_extension as select sort(array[id]) from users;
		create function generate_series(date, date, interval) returns setof int language plpgsql
			as 'begin loop return next 1; exit; end loop; end';
		create table string (n int);
		create function size(jsonb) returns int return 42;
		create function row_to_json(orders) returns json return '8'::json;
		create function document(stage) returns json return '{}'::json; create cast (stage as json) with function document;
		create function unnest(date[]) returns int return 42;
		create schema other; create table other.limits as select 2 as id; alter table other.limits add primary key (id);
		create table events (n int primary key) partition by list (n); create table all_events partition of events default;
		create table oracle.users as select 7 as id;
		create function first_user() returns int language sql set search_path = oracle, public as 'select min(id) from users';
		create table limits (id int primary key, "Amount" int); insert into limits values (1, 150);
		create function is_over(amount int) returns bool language sql as 'select amount > "Amount" from limits';
		create function first_limit() returns int language sql as 'select min(id) from limits';
		create view limited as select first_limit();
		create function through_view() returns int language sql set search_path = other as 'table public.limited';
		create function by_default(n int = first_limit()) returns int language sql set search_path = other as 'select n';
		create function lower(int) returns text return 'own';
		create function of_user() returns int language sql set search_path = "$user", public as 'select 7';
		create table hidden (id int primary key); create table "Hidden" (id int primary key);
		create table "Shown" (id int primary key); insert into "Shown" values (3);
		create function own_upper() returns text language sql set search_path = public, pg_catalog as $$ select upper('a') $$;
		create function upper(text) returns text return 'own';
		create function year(date) returns int return 0;
		create domain email as text; create function initcap(email) returns text return 'own';
		create domain other.email as text;
		create function kind(text) returns text return 'text'; create function kind(email) returns text return 'email';
		create function kind(users) returns text return 'user'; create function kind(limits) returns text return 'limit';
		create function kind(other.limits) returns text return 'other';
		create function quote_nullable(users) returns text return 'own';
		create view kinds as select kind(u), kind(l) as of_limit from users u, limits l;
		create function plus(a int, b int) returns int return coalesce(a, 7) + b;
		create aggregate total(int) (sfunc = plus, stype = int, finalfunc = lower);
		create schema authorization current_user`)
	r.connectServer()
	r.start()
	for query, phrase := range map[string]string{
		"select month(at::date) from orders":                                   "its owner seller owns no mirrored table",
		"select own.lower(name) from users":                                    "function own.lower cannot be used",
		"select name::own.text from users":                                     "type own.text cannot be used",
		"select 'new'::stage::text from users":                                 "cast (public.stage AS text) cannot be used",
		"select to_json(s) from (select 'new'::stage from users) s":            "cast (public.stage AS json) cannot be used",
		"select row_to_json(o) from (select id from users) o":                  "write it with its schema",
		"select ('{}'::jsonb).size from users":                                 "may mean a key or the database's function public.size",
		"select of_user()":                                                     `its search path has "$user", which means the schema`,
		"table public.hidden":                                                  `or write "public"."Hidden"`,
		"table hidden":                                                         `or write "public"."Hidden"`,
		"select month(date '2026-03-04')":                                      "its owner seller owns no mirrored table",
		"select 1 || 'a'::text":                                                "operator public.||(integer, text) cannot be used",
		"select by_default()":                                                  "a default calls another function",
		"select id || name from users":                                         "operator public.||(integer, text) cannot be used",
		"select array[id] && array[1] from users":                              "operator public.&&(integer[], integer[]) cannot be used",
		"table hidden_operator":                                                "it uses the operator public.=(integer, text)",
		"table of_extension":                                                   "it uses public.sort, which the mirror excludes or an extension provides",
		"select name::string from users":                                       "it is neither an enum nor a domain",
		"select count(*) from only events":                                     "ONLY is not supported",
		"select first_user()":                                                  "it reads oracle.users, which is not among the tables",
		"select year(at) from orders":                                          "there is no function year(",
		"select kind(name) from users":                                         "several functions",
		"select kind(name::other.email) from users":                            "several functions",
		"select initcap(name) from users":                                      "write it with its schema",
		"select g from orders, generate_series(at::date, at::date, '1 day') g": "PL/pgSQL",
	} {
		r.expectError(query, phrase)
		r.expectError("create materialized view meters.v as "+query, phrase)
	}
	for _, query := range []string{
		"select title('new'), joined(id, name), id operator(pg_catalog.||) name, name || name from only users",
		"select public.initcap(name), pg_catalog.initcap(name), lower(name), lower(id), upper(name), own_upper() from users",
		"select kind(name::email), kind(name::text), initcap(name::email), kind(users) from users",
		"select kind(a), kind(b.*) from limits a, other.limits b",
		"table kinds",
		"select quote_nullable(u) from users u",
		"select md5(l::text), md5(quote_literal(l)) from limits l",
		"select total(id) from users",
		"select count(*) from events",
		`select count(*) from "public"."Hidden"`,
		"select lower(1), year(current_date)",
		"with days(d) as (values (current_date)) select year(d) from days",
		"select u, n from users, unnest(array[date '2026-03-04']) u, unnest(array[1, 2]) n",
		"select through_view(), first_limit()",
		"select is_over(cents) from orders",
		`select 'other'::"Stage", 'new'::stage`,
		`select -id as "Cents" from orders order by cents limit 1`,
	} {
		r.expect(query, r.oracle(query))
	}
	r.expect("select pg_catalog.month(at) from orders limit 1", "3")
	r.expect("table shown", "3")

	// Sabot's function must not take over from a dropped one.
	r.create("select year(at::date) from orders", "select length(concat(limited)) from limited")
	r.awaitEqual()
	r.job.Kill()
	r.from.Exec(`drop function year cascade; create or replace view public.limited as select first_limit(), 2 as second;
		do $$ begin execute format('alter database %I set search_path = oracle, public', current_database()); end $$`)
	r.start()
	r.connectServer()
	r.expectError("refresh materialized view meters.v0", "function year cannot be used: it has been dropped")
	r.expectError("refresh materialized view meters.v1", "has gained columns")
	r.send("create or replace materialized view meters.v1 as select length(concat(limited)) from limited")
	r.expect("table meters.v1", "5")
	r.expectError("table users", "users means oracle.users")
	r.expect("select count(*) from public.users", "2")
}

// shadowedColumns has the columns of the table samples, by type. The last entry is a literal.
var shadowedColumns = [][2]string{
	{"int", "i"}, {"bigint", "b"}, {"numeric", "n"}, {"real", "r"}, {"float8", "f"}, {"text", "t"}, {"varchar", "v"},
	{"date", "d"}, {"stage", "s"}, {"int[]", "a"}, {"anyelement", "'1'"},
}

// shadower invents objects that compete with built-in ones, and expressions that may use them.
type shadower struct {
	*rand.Rand
	statements, expressions []string
}

func (s *shadower) oneOf(all ...string) string { return all[s.IntN(len(all))] }

// operands returns the types of n parameters, and lists of arguments that have these or other types.
func (s *shadower) operands(n int) (parameters []string, arguments [4][]string) {
	for range n {
		planted := shadowedColumns[s.IntN(len(shadowedColumns))]
		parameters = append(parameters, planted[0])
		for i := range arguments {
			column := planted
			if i > 0 && s.IntN(3) > 0 {
				column = shadowedColumns[s.IntN(len(shadowedColumns))]
			}
			arguments[i] = append(arguments[i], column[1])
		}
	}
	return parameters, arguments
}

func (s *shadower) plant(format string, args ...any) {
	s.statements = append(s.statements, fmt.Sprintf(format, args...))
}

func (s *shadower) plantFunction() {
	name, n := s.oneOf("lower", "abs", "length", "month", "to_jsonb", "sqrt", "round", "cardinality"), 1
	if s.IntN(3) == 0 {
		name, n = s.oneOf("round", "mod", "concat", "left", "div"), 2
	}
	parameters, arguments := s.operands(n)
	s.plant("create function %q(%s) returns int language sql as 'select %d'", name, strings.Join(parameters, ", "),
		1000+len(s.statements))
	for _, args := range arguments {
		s.expressions = append(s.expressions, name+"("+strings.Join(args, ", ")+")")
	}
}

func (s *shadower) plantOperator() {
	name, function := s.oneOf("||", "+", "=", "=", "<", "~~", "%"), fmt.Sprint("f", len(s.statements))
	parameters, arguments := s.operands(2)
	s.plant(`create function %s(%s, %s) returns bool language sql as 'select null::bool';
		create operator %s (leftarg = %[2]s, rightarg = %[3]s, function = %[1]s)`, function, parameters[0], parameters[1], name)
	forms := map[string][]string{
		"=":  {"%s in (%s)", "case %s when %s then 1 end", "nullif(%s, %s)", "%s = any (select %s)", "%s is distinct from %s"},
		"~~": {"%s like %s"},
	}
	for _, args := range arguments {
		form := s.oneOf(append(forms[name], "%s "+strings.ReplaceAll(name, "%", "%%")+" %s")...)
		s.expressions = append(s.expressions, fmt.Sprintf(form, args[0], args[1]))
	}
}

func (s *shadower) plantCast() {
	from, column := "stage", "s"
	if s.IntN(2) == 0 {
		from, column = "date", "d"
	}
	to, function := s.oneOf("text", "varchar", "json"), fmt.Sprint("f", len(s.statements))
	s.plant(`create function %s(%s) returns %s language sql as $$ select '7'::%[3]s $$;
		create cast (%[2]s as %[3]s) with function %[1]s %[4]s`, function, from, to, s.oneOf("", "as implicit"))
	for _, form := range []string{"%s::text", "%s::varchar(2)", "array[%s]::text[]", "%s || t", "%s = %[1]s", "concat(%s)",
		"to_jsonb(%s)"} {
		s.expressions = append(s.expressions, fmt.Sprintf(form, column))
	}
}

func (s *shadower) plantType() {
	name := s.oneOf("string", "int32", "text", "varchar", "String")
	s.plant("create domain %q as varchar(1)", name)
	s.expressions = append(s.expressions, "i::"+name, fmt.Sprintf("i::public.%q", name))
}

// isTie matches the refusals that remain because Sabot lacks the last rules by which Postgres chooses the type
// of a literal.
var isTie = regexp.MustCompile(`anyelement|may mean the database's|several functions`)

// Each expression that Postgres accepts has the same value in Sabot, both in a query and in a view of the
// database. It may be refused only if Postgres has used a planted operator or cast.
func TestRandomShadows(t *testing.T) {
	server := servertest.StartPostgres(t)
	t.Parallel()
	for seed := range optest.Seeds(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { testRandomShadows(t, server, seed) })
	}
}

func testRandomShadows(t *testing.T, server *servertest.Postgres, seed uint64) {
	s := &shadower{Rand: rand.New(rand.NewPCG(seed, 0))}
	for range 12 {
		s.plantFunction()
		s.plantOperator()
	}
	s.plantCast()
	s.plantType()
	// An object may exist already, and an expression may be invalid or ambiguous.
	setup := `create type stage as enum ('1', '2');
		create table samples as select 11 as i, 12::bigint as b, 1.5 as n, 2.5::real as r, 3.5::float8 as f, 'T' as t,
			'V'::varchar as v, date '2026-03-04' as d, '1'::stage as s, array[1] as a;
		alter table samples add primary key (i);
		create procedure oracle.try(statement text) language plpgsql
			as 'begin execute statement; exception when others then end';`
	for _, statement := range s.statements {
		setup += "call oracle.try($q$" + statement + "$q$);"
	}
	for i, e := range s.expressions {
		setup += fmt.Sprintf("call oracle.try($q$create view e%d as select %s as x from samples; table e%[1]d$q$);", i, e)
	}
	r := newTwins(t, server, setup)
	r.runWith("stored as table samples") // Direct reads would be slower.
	r.connectServer()
	var equal, refused int
	for _, row := range r.from.Rows(`select substr(relname, 2), exists (select from pg_rewrite w
			join pg_depend on objid = w.oid and classid = w.tableoid where ev_class = c.oid and refobjid >= 16384
				and (refclassid = 'pg_operator'::regclass or refobjid in (select castfunc from pg_cast)))
		from pg_class c where relkind = 'v' and relname ~ '^e\d'`) {
		var i int
		var mark string
		if _, err := fmt.Sscanf(row, "%d,%s", &i, &mark); err != nil {
			t.Fatal(err)
		}
		e := s.expressions[i]
		// Some built-in functions look up a cast as they run, so pg_depend lacks it.
		isShadowed := mark == "t"
		mayCast := strings.Contains(e, "json") || strings.Contains(e, "||")
		want := r.oracle(fmt.Sprintf("select md5(format('%%s', x)) from e%d", i))
		for _, from := range []string{fmt.Sprint("e", i), "(select " + e + " as x from samples) e"} {
			switch got := r.ask("select md5(format('%s', x)) from " + from); {
			case got == want:
				equal++
			case isShadowed && strings.HasPrefix(got, "query:"), mayCast && strings.Contains(got, "the database's cast"):
				refused++
			case strings.Contains(e, "'1'") && isTie.MatchString(got):
			default:
				t.Errorf("%s in %s: got %s, want %s", e, from, got, r.oracle(fmt.Sprint("table e", i)))
			}
		}
	}
	if t.Failed() || equal == 0 || refused == 0 {
		t.Errorf("%d results are equal, and %d refused, after\n%s", equal, refused, strings.Join(s.statements, ";\n"))
	}
}
