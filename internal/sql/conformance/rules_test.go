package conformance

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/plan"
)

// The generator of TestRandomQueries rarely writes a query to which a rule of SQL applies. These queries
// all join on keys, arrays or disjunctions, and most of them aggregate.
func TestRandomJoinsUnderEachRule(t *testing.T) {
	o, script := newOracleWithKeys(t)
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		g := &generator{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), scalar: true}
		var queries []string
		for len(queries) < 16 {
			if q := g.joinQuery(); o.expected(q).err == nil { // Postgres refuses some full joins
				queries = append(queries, q)
				if g.oneIn(3) { // a second user, with which any join may be shared
					queries = append(queries, q)
				}
			}
		}
		steps := g.joinSteps()
		o.checkJob(script, queries, steps)
		rules := plan.SQLRules()
		g.Shuffle(len(rules), func(i, j int) { rules[i], rules[j] = rules[j], rules[i] })
		o.checkJob(script, queries, steps, rules[:len(rules)/2]...)
		o.checkJob(script, queries, steps, rules[len(rules)/2:]...)
		o.inPostgres(steps[0]...)
		for _, q := range queries {
			o.once(q)
		}
		o.inPostgres(steps[len(steps)-1]...)
		if t.Failed() {
			t.Fatalf("to repeat the failure: -seed %d -seeds 1", seed)
		}
	}
}

// newOracleWithKeys creates the tables of joinSteps, and returns their declarations for a job.
func newOracleWithKeys(t *testing.T) (o *oracle, script string) {
	o = newOracle(t)
	o.inPostgres(userTypes...)
	for _, name := range tables {
		o.inPostgres("create table "+name+definition, "alter table "+name+" add id serial primary key")
		script += o.connected(name, "")
	}
	if err := ask(t.Context(), o.session, script).err; err != nil {
		t.Fatal(err)
	}
	return o, script
}

// Sorted tables, extremes, partitions and implied equalities must all agree with the comparisons of
// their types.
func TestRewrittenComparisonsOfEachType(t *testing.T) {
	o, script := newOracleWithKeys(t)
	pairs := strings.Fields("i:j h:n m:m n:m f:f f:i m:f s:s k:k s:k w:s c:c c:w " +
		"x:x d:t z:z v:v g:g u:u a:a e:e y:y b:b l:l r:r")
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		g := &generator{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), scalar: true}
		var queries []string
		for _, pair := range pairs {
			x, y, _ := strings.Cut(pair, ":")
			form := g.pick(
				"select a.id, b.id z from r a left join q b on a.X <= b.Y and b.X <= a.Y",
				"select a.id, b.id z from r a join q b on a.X > b.Y",
				"select id from r a where not exists (select from q b where b.b = a.b and b.Y > a.X)",
				"select id from r a where exists (select from q b where b.Y = a.X and b.j <= a.i)",
				"select id from r a where exists (select from q b where b.X <= a.Y)",
				"select id from (select id, i, avg(i) over (partition by X) mean from r) a where i >= mean",
				"select a.id, c.id z from r a join q b on a.X = b.Y "+
					"join (select Y, max(id) id from p group by 1) c on c.Y = a.X",
			)
			queries = append(queries, strings.NewReplacer("X", x, "Y", y).Replace(form))
		}
		o.checkJob(script, queries, g.joinSteps())
		if t.Failed() {
			t.Fatalf("to repeat the failure: -seed %d -seeds 1", seed)
		}
	}
}

// joinSteps is like steps, with more rows. Their ids start at 0, so that the other columns refer to them.
func (g *generator) joinSteps() [][]string {
	steps, more := g.steps(), g.steps()
	for i, name := range tables {
		restart := "alter sequence " + name + "_id_seq minvalue 0 restart with 0"
		steps[0][i] = strings.Join([]string{"do $$ begin " + restart, steps[0][i], more[0][i], "end $$"}, "; ")
	}
	return steps
}

// joinConditions lists conditions on the tables X and Y.
var joinConditions = []string{
	"X.i = Y.id", "X.i = Y.id", "X.j = Y.id", "X.dom = Y.id", "X.i = Y.i", "X.s = Y.s", "X.id = Y.id",
	"Y.id = any(X.l)", "X.i = any(Y.l)", "X.j = any(Y.l)", "(X.i = Y.id or X.j = Y.id)", "Y.i in (X.i, X.j, X.dom)",
	"(X.m = Y.m or X.x = Y.x)", "(X.s = Y.s and X.b or Y.i = any(X.l) or upper(X.w) = Y.s)",
	"X.x = any(array[Y.x, 'A', 'a'])", "X.w = any(array[Y.s, Y.s, 'a'])", "(X.f = Y.f or X.i = Y.i and X.n < Y.n)",
	"lower(X.s) = lower(Y.s)", "X.i + 1 = Y.id", "X.i = Y.n", "X.j is not distinct from Y.i", "X.f = Y.i", "X.i % 2 = Y.j % 2",
}

func (g *generator) joinCondition(x, y string) string {
	if g.oneIn(3) {
		x, y = y, x
	}
	on := g.pick(joinConditions...)
	if g.oneIn(3) { // eager aggregation needs a key
		on = g.pick("X.i = Y.id", "X.j = Y.id")
	}
	on = strings.NewReplacer("X.", x+".", "Y.", y+".").Replace(on)
	if g.oneIn(5) {
		on += " and " + g.expr(append(columnsOf(x), columnsOf(y)...), 'b', 1)
	}
	return on
}

// joinAggregates lists aggregates over the table X.
var joinAggregates = []string{
	"count(*)", "count(*)", "count(X.s)", "sum(X.i)", "sum(X.j)", "sum(X.n)", "sum(X.h)", "min(X.n)", "max(X.k)",
	"max(X.w)", "min(X.m)", "count(*) filter (where X.b)", "sum(X.j) filter (where X.i % 2 = 1)",
	"sum(coalesce(X.i, 7))", "max(case when X.b then X.d end)", "count(distinct X.i)", "sum(X.m)", "sum(X.i * X.n)",
}

func (g *generator) joinQuery() string {
	aliases := []string{"a", "b", "c", "d"}[:2+max(0, g.IntN(5)-2)]
	isStar := len(aliases) == 4 && !g.oneIn(3)
	from := g.pick(tables...) + " a"
	for i, alias := range aliases[1:] {
		kind := g.pick("join", "join", "join", "join", "left join", "left join", "right join", "full join")
		on := g.joinCondition(g.pick(aliases[:i+1]...), alias)
		if isStar {
			kind, on = g.pick("join", "left join"), alias+".id = "+g.pick("a.i", "a.j", "a.dom")
		}
		from += fmt.Sprintf(" %s %s %s on %s", kind, g.pick(tables...), alias, on)
	}
	if g.oneIn(4) {
		from += fmt.Sprintf(" where %s exists (select from %s e where %s)", g.pick("", "not"), g.pick(tables...),
			g.joinCondition(g.pick(aliases...), "e"))
	}
	first, last := aliases[0], aliases[len(aliases)-1]
	if g.oneIn(4) {
		return fmt.Sprintf("select %s.b, %[1]s.m, %s.s, %[2]s.l from %s", first, last, from)
	}
	if g.oneIn(3) {
		first, last = last, first
	}
	var items []string
	for range 1 + g.IntN(3) {
		items = append(items, strings.ReplaceAll(g.pick(joinAggregates...), "X.", g.pick(first, first, first, last)+"."))
	}
	keys := g.pick("", last+".s", last+".id", last+".m", last+".s, "+first+".b", first+".i", "upper("+last+".s)")
	if keys == "" {
		return fmt.Sprintf("select %s from %s", strings.Join(items, ", "), from)
	}
	return fmt.Sprintf("select %s, %s from %s group by %[1]s", keys, strings.Join(items, ", "), from)
}

// Random values are small, and rarely leave a group empty.
func TestEagerAggregationAtItsLimits(t *testing.T) {
	o := newOracle(t)
	o.inPostgres("create table stores (id int primary key, region text, size int)",
		"create table orders (id int primary key, store bigint, cents bigint, n int, price numeric(38, 2), paid boolean)")
	const aggregates = "count(*), count(n), sum(cents), sum(n), sum(price), min(n), max(price), max(size)"
	var queries []string
	for _, from := range []string{
		"orders join stores on stores.id = store",
		"orders left join stores on stores.id = store",
		"stores left join orders on stores.id = store",
		"stores left join orders on stores.id = store and (paid or size > 1)",
	} {
		queries = append(queries, "select "+aggregates+" from "+from,
			"select upper(region), paid, "+aggregates+" from "+from+" group by 1, 2",
			"select count(*) filter (where n % 2 = 1), sum(coalesce(n, 1)), count(1) from "+from+" group by region",
			"select distinct region, paid from "+from)
	}
	// The product overflows only for an order without a store.
	queries = append(queries, "select sum(n * n) from orders join stores on stores.id = store where stores.id > 1")
	const largest = "9223372036854775807, 2147483647, 999999999999999999999999999999999999.99"
	o.checkJob(o.connected("stores", "")+o.connected("orders", ""), queries, [][]string{
		{"insert into stores values (1, 'a', 1), (2, 'A', 2), (3, null, null), (4, 'b', 4)"},
		{"insert into orders values (1, 1, " + largest + ", true), (2, 1, " + largest + ", true), " +
			"(3, 9, " + largest + ", null), (4, null, 1, 1, 1, false), (5, 2, -5, 3, 0.5, true), (6, 3, null, null, null, null)"},
		{"update stores set region = 'b' where id = 1", "update orders set store = 4 where id = 5"},
		{"delete from stores where id in (1, 3)", "delete from orders where id = 2"},
		{"delete from stores"},
		{"delete from orders"},
	})
}

// Rows and elements repeat, are null, or are equal without being the same.
func TestMultikeyJoinsOfEachKind(t *testing.T) {
	o := newOracle(t)
	o.exec("create table posts (tags int[], prices numeric[], main int, price numeric)",
		"create table tags (id bigint, price numeric)")
	var queries []string
	for _, on := range []string{
		"t.id = any(p.tags)",
		"t.price = any(p.prices) and t.price::text <> p.price::text",
		"t.id = p.main or t.price = p.price",
		"t.id = any(p.tags) or t.id in (p.main, p.main)",
	} {
		for _, form := range []string{
			"select * from posts p join tags t on %s",
			"select * from posts p left join tags t on %s",
			"select * from posts p right join tags t on %s",
			"select * from posts p where exists (select from tags t where %s)",
			"select * from posts p where not exists (select from tags t where %s)",
			"select * from tags t where exists (select from posts p where %s)",
			"select * from tags t where not exists (select from posts p where %s)",
		} {
			queries = append(queries, fmt.Sprintf(form, on))
		}
	}
	o.check(queries, [][]string{
		{"insert into posts values ('{1,1,2}', '{1.0,1.00}', 1, 1.0), ('{1,1,2}', '{1.0,1.00}', 1, 1.0), " +
			"('{1,1,2}', '{1.00,1.0}', 1, 1.00), ('{null,3}', '{null}', null, 2), ('{}', '{}', 2, null), (null, null, null, null)",
			"insert into tags values (1, 1.0), (1, 1.0), (2, 2), (null, 1), (7, null), (null, null)"},
		{"update tags set id = 3 where id = 2", "update posts set tags = '{7,7}' where main = 2"},
		{"delete from tags where id = 1", "delete from posts where price = 2"},
		{"delete from tags", "delete from posts"},
	})
}
