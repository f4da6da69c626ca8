// Package captured supports differential testing of change data capture. It generates random jobs
// over PostgreSQL tables, the equivalent SQL queries, and random table histories. PostgreSQL is the
// oracle.
package captured

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/postgres"
)

// Query is a random job. It maintains the table result, and may append the changes of that result
// to the table result_log.
type Query struct {
	Job     *sabot.Job
	SQL     string   // computes the rows of result
	Columns string   // of result, separated by commas
	Tables  []string // captured by the sources of the same names
	Logs    bool
	Folder  bool // the job also reads a folder, whose rows the table folder repeats for the oracle
}

// relation is a stream and its SQL. Each has the integer columns id, k and v, and the string column
// s.
type relation struct {
	stream *sabot.Stream
	sql    string
	keyed  bool // id is unique and not null
}

type builder struct {
	Query
	r       *rand.Rand
	url     string
	slot    string
	folder  connectors.Source
	sources map[string]relation
	names   int
	timed   bool // the tables have an event time
}

var id, k, v, s = sabot.Col("id"), sabot.Col("k"), sabot.Col("v"), sabot.Col("s")

// NewQuery returns the job of a seed. Folder is a source with the columns of a relation.
func NewQuery(seed uint64, job, url, slot string, folder connectors.Source) Query {
	b := &builder{
		r:       rand.New(rand.NewPCG(seed, 0)),
		url:     url,
		slot:    slot,
		folder:  folder,
		sources: map[string]relation{},
	}
	b.Job, b.Columns = sabot.NewJob(job), "id, k, v, s"
	b.timed = b.r.IntN(4) == 0
	x, key := b.relation(b.r.IntN(4)), []string{"id"}
	if !x.keyed { // count equal rows, so that the sink has a key
		key, b.Columns = []string{"id", "k", "v", "s"}, "id, k, v, s, n"
		x.stream = x.stream.Select(sabot.Coalesce(id, -9).As("id"), sabot.Coalesce(k, -9).As("k"),
			sabot.Coalesce(v, -9).As("v"), sabot.Coalesce(s, "null").As("s")).
			KeyBy(key...).Aggregate("copies", sabot.Count().As("n"))
		x.sql = "select coalesce(id, -9) id, coalesce(k, -9) k, coalesce(v, -9) v, coalesce(s, 'null') s, count(*) n " +
			"from (" + x.sql + ") x group by 1, 2, 3, 4"
	}
	x.stream.Sink("result", &postgres.Sink{URL: url, Table: "result", Key: key, Create: true})
	if b.Logs = b.r.IntN(3) == 0; b.Logs {
		x.stream.Changes().Sink("log", &postgres.Sink{URL: url, Table: "result_log", Create: true})
	}
	b.SQL = x.sql
	return b.Query
}

func (b *builder) name() string {
	b.names++
	return fmt.Sprint("op", b.names)
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (b *builder) table() relation {
	name := pick(b.r, tables...)
	if len(b.Tables) > 0 && b.r.IntN(6) == 0 {
		name = "folder"
	}
	if x, ok := b.sources[name]; ok {
		return x
	}
	var rows *sabot.Stream
	if name == "folder" {
		rows, b.Folder = b.Job.Source(name, b.folder), true
	} else {
		var options []sabot.SourceOption
		if b.timed {
			options = append(options, sabot.EventTime("at", sabot.MaxDelay(time.Second)))
		}
		rows = b.Job.Source(name, postgres.Source{URL: b.url, Table: name, Publication: "sabot_" + name, Slot: b.slot,
			Create: true}, options...)
		b.Tables = append(b.Tables, name)
	}
	b.sources[name] = relation{rows.Select(id, k, v, s), "select id, k, v, s from " + name,
		name != "bag" && name != "folder"}
	return b.sources[name]
}

func (b *builder) relation(depth int) relation {
	if depth == 0 {
		return b.table()
	}
	x := b.relation(depth - 1)
	from := " from (" + x.sql + ") x"
	const order = " order by v desc, id nulls last, s nulls last"
	n := b.r.Int64N(6)
	switch b.r.IntN(11) {
	case 0:
		return relation{x.stream.Filter(v.Gt(n).Or(s.IsNull())),
			fmt.Sprintf("select *%s where v > %d or s is null", from, n), x.keyed}
	case 1:
		return relation{x.stream.Select(id, v.Mod(3).As("k"), k.Add(v).As("v"), s),
			"select id, v % 3 k, k + v v, s" + from, x.keyed}
	case 2, 3:
		agg := pick(b.r, 0, 1, 2)
		return relation{
			x.stream.Select(sabot.Coalesce(k, -1).As("id"), v, s).KeyBy("id").Aggregate(b.name(), sabot.Count().As("k"),
				[]sabot.Agg{sabot.Sum("v"), sabot.Min("v"), sabot.CountDistinct("v")}[agg].As("v"),
				sabot.Max("s").As("s")),
			"select coalesce(k, -1) id, count(*) k, " + []string{"sum(v)", "min(v)", "count(distinct v)"}[agg] +
				" v, max(s) s" + from + " group by 1", true}
	case 4:
		return relation{
			x.stream.Aggregate(b.name(), sabot.Count().As("k"), sabot.Sum("v").As("v"), sabot.Min("s").As("s")).
				Select(sabot.Lit(1).As("id"), k, v, s),
			"select 1 id, count(*) k, sum(v) v, min(s) s" + from, true}
	case 5:
		return relation{x.stream.KeyBy("k").Top(b.name(), 2, sabot.Desc("v"), sabot.Asc("id"), sabot.Asc("s")),
			"select id, k, v, s from (select *, row_number() over (partition by k" + order + ") r" + from +
				") x where r <= 2", x.keyed}
	case 6:
		frame := sabot.RowsBefore(2).By(sabot.Desc("v"), sabot.Asc("id"), sabot.Asc("s"))
		return relation{x.stream.KeyBy("k").Over(b.name(), frame, sabot.Sum("v").As("w")).
			Select(id, k, sabot.Col("w").As("v"), s),
			"select id, k, sum(v) over (partition by k" + order + " rows 2 preceding) v, s" + from, x.keyed}
	case 7:
		if b.timed { // a union refuses to mix rows with and without event time
			break
		}
		y := b.table()
		wide := func(x relation) *sabot.Stream {
			return x.stream.Select(id.Add(0).As("id"), k.Add(0).As("k"), v.Add(0).As("v"), s)
		}
		return relation{wide(x).Union(wide(y)), "select id, k, v, s" + from + " union all " + y.sql, false}
	}
	return b.join(x, b.relation(b.r.IntN(depth)))
}

func (b *builder) join(x, y relation) relation {
	joins := map[string]func(*sabot.Keyed, string, *sabot.Keyed, ...sabot.JoinOption) *sabot.Stream{
		"join":       (*sabot.Keyed).Join,
		"left join":  (*sabot.Keyed).LeftJoin,
		"right join": (*sabot.Keyed).RightJoin,
		"full join":  (*sabot.Keyed).FullJoin,
		"exists":     (*sabot.Keyed).SemiJoin,
		"not exists": (*sabot.Keyed).AntiJoin,
	}
	how := pick(b.r, "join", "left join", "right join", "full join", "exists", "not exists")
	left, right := pick(b.r, "id", "k"), pick(b.r, "id", "id", "v")
	on := fmt.Sprintf("x.%s = y.%s", left, right)
	columns := []string{"x.id", "y.k", pick(b.r, "x.v", "y.v"), pick(b.r, "x.s", "y.s")}
	from := fmt.Sprintf("(%s) x %s (%s) y on %s", x.sql, how, y.sql, on)
	keyed := x.keyed && y.keyed && right == "id" && (how == "join" || how == "left join")
	if strings.HasSuffix(how, "exists") {
		columns, keyed = []string{"x.id", "x.k", "x.v", "x.s"}, x.keyed
		from = fmt.Sprintf("(%s) x where %s (select from (%s) y where %s)", x.sql, how, y.sql, on)
	}
	var selected []sabot.Expr
	for _, c := range columns {
		selected = append(selected, sabot.Col(c).As(c[2:]))
	}
	return relation{
		joins[how](x.stream.KeyBy(left), b.name(), y.stream.KeyBy(right), sabot.Names("x", "y"),
			sabot.Columns(selected...)),
		"select " + strings.Join(columns, ", ") + " from " + from, keyed}
}
