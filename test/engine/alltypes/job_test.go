package alltypes

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/kindtest"
)

const jobName = "types"

// everyOperator returns a job in which each operator has the type in its key and in its values. If
// stop is set, the job calls it when half of the input is committed. Unless ordered is set, it
// orders by id instead of by the type.
func everyOperator(t *testing.T, d *types.Descriptor, ordered bool, sinks map[string]*sink, stop func()) *sabot.Job {
	job := sabot.NewJob(jobName)
	var running atomic.Int32
	read := func(name string, changes bool, options ...sabot.SourceOption) *sabot.Stream {
		s := source{rows: input(d, changes), changes: changes}
		running.Add(1)
		if stop != nil {
			s.pause = sync.OnceFunc(func() {
				if running.Add(-1) == 0 {
					stop()
				}
			})
		}
		return job.Source(name, s, options...)
	}
	// The delay keeps rows waiting for the watermark at the restart.
	in := read("in", false, sabot.EventTime("at", sabot.MaxDelay(3*time.Second)))
	table := read("table", true)
	by := order{"v", "w"}
	if !ordered {
		by = order{"id", "id"}
	}
	for _, s := range slices.Concat(stateless(in, d, by), aggregations(in, table, by), rankings(in, table, by),
		joins(in, table, by), goFunctions(t, in, d)) {
		if sinks[s.Name()] == nil {
			sinks[s.Name()] = &sink{}
		}
		s.Changes().Sink(s.Name()+"-out", sinks[s.Name()])
	}

	p, err := job.Plan()
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range operators.StatefulKinds() {
		if !slices.ContainsFunc(p.Nodes, func(n *plan.Node) bool { return n.Kind == kind }) {
			t.Fatalf("add an operator of kind %s to this job", kind)
		}
	}
	return job
}

// order names the columns by which operators order.
type order struct{ v, w string }

var k, v, w, id = sabot.Col("k"), sabot.Col("v"), sabot.Col("w"), sabot.Col("id")

func stateless(in *sabot.Stream, d *types.Descriptor, by order) []*sabot.Stream {
	return []*sabot.Stream{
		in.Filter(sabot.Col(by.v).Lt(sabot.Col(by.w))).Union(in.Filter(v.Eq(v).IsNull())),
		in.Unnest(sabot.Call("array", v, w).As("e"), sabot.Position("p")).Select(k, sabot.Col("e"), sabot.Col("p")),
		in.Select(v, v.Eq(k).As("equal"), sabot.Col(by.v).Ge(sabot.Col(by.w)).As("ordered")),
		in.Lookup("lookup", sabot.TableOf(source{rows: input(d, false)}), sabot.On("k", "w")),
	}
}

func aggregations(in, table *sabot.Stream, by order) []*sabot.Stream {
	untimed := []sabot.Agg{
		sabot.CountOf("v").As("count"), sabot.CountDistinct("v").As("distinct"),
		sabot.Min(by.v).As("min"), sabot.Max(by.v).As("max"), sabot.Max(by.w).As("max_w"),
		sabot.ArgMin("v", "id").As("arg_min"), sabot.ArgMax("id", by.v).As("arg_max"),
	}
	timed := slices.Concat(untimed, []sabot.Agg{
		sabot.First("v").As("first"), sabot.Last("v").As("last"), sabot.Collect("v").As("collect"),
		sabot.ApproxDistinct("v").As("approx"),
	})
	keyed := in.KeyBy("k")
	return []*sabot.Stream{
		keyed.Aggregate("running", timed...).Final("final"),
		in.Add(sabot.Lit(time.Unix(0, 0)).As("from"), sabot.Lit(time.Unix(1<<35, 0)).As("until")).KeyBy("k").
			During("during", "from", "until").Select(id, v),
		table.KeyBy("g").Aggregate("retracting", untimed...),
		in.KeyBy("w").Window(sabot.Tumbling(time.Minute)).Aggregate("tumbling", timed...).Stream,
		keyed.Window(sabot.Hopping(20*time.Second, 10*time.Second)).Aggregate("hopping", untimed...).Stream,
		keyed.Window(sabot.Session(time.Minute)).Aggregate("session", timed...).Stream,
		keyed.Window(sabot.CountWindow(3)).Aggregate("counted", untimed...).Stream,
		keyed.Window(sabot.Tumbling(1_000_000*time.Hour).ByClock()).Aggregate("clock", untimed...).Stream,
		keyed.Over("over", sabot.RowsBefore(2), untimed...),
		keyed.Over("neighbors", sabot.AllBefore().By(sabot.Asc("id")), sabot.Lag("v", 1), sabot.FirstValue("w")),
		kindtest.AddMatch(keyed, "pattern", notFalling(by, nil)),
		kindtest.AddMatch(table.KeyBy("g"), "changing_pattern", notFalling(by, []plan.Order{{Column: "id"}})),
	}
}

// notFalling matches rows for as long as each has the greatest value so far.
func notFalling(by order, rows []plan.Order) plan.MatchSpec {
	greatest := plan.MatchValue{Agg: sabot.Max("x").As("max"), Args: []plan.Expr{sabot.Col(by.v).As("x")}}
	return plan.MatchSpec{
		By:       rows,
		Pattern:  plan.Pattern{Variable: "a", Repeat: &plan.Quantifier{Min: 1}},
		Define:   []plan.Expr{sabot.Col(by.v).Eq(sabot.Col("max")).As("a")},
		Operands: []plan.MatchValue{greatest},
		Measures: []plan.MatchValue{greatest, {Agg: sabot.FirstValue("w").As("before"), Prev: 1}},
	}
}

func rankings(in, table *sabot.Stream, by order) []*sabot.Stream {
	keyed, halves := in.KeyBy("k"), in.KeyBy("g")
	return []*sabot.Stream{
		keyed.Top("best", 1, sabot.Desc(by.w).WithNullsLast(), sabot.Asc("id")),
		keyed.Top("tied", 1, sabot.Asc(by.v), sabot.Ties()),
		halves.Top("sorted", 100, sabot.Asc(by.v), sabot.Asc("id"), sabot.Rank("rank")),
		table.KeyBy("g").Top("changing", 2, sabot.Desc(by.w).WithNullsLast()),
		keyed.KeepFirst("first", 0),
		keyed.KeepLast("last", 0),
	}
}

func joins(in, table *sabot.Stream, by order) []*sabot.Stream {
	left, right, names := in.KeyBy("k"), in.Filter(id.Gt(1)).KeyBy("w"), sabot.Names("a", "b")
	return []*sabot.Stream{
		left.FullJoin("full", right, names, sabot.Where(sabot.Col("a."+by.v).Le(sabot.Col("b."+by.v)))),
		left.Join("interval", right, names, sabot.Within(time.Minute)),
		left.AntiJoin("anti", right, names),
		left.LeftAsOfJoin("asof", right, names),
		left.LeftJoin("enriched", table.KeyBy("w"), names),
	}
}

// goFunctions passes the type to Go functions, as the first Go type that can hold it.
func goFunctions(t *testing.T, in *sabot.Stream, d *types.Descriptor) []*sabot.Stream {
	for _, as := range []func(*sabot.Stream, arrow.DataType) []*sabot.Stream{
		functionsOf[bool], functionsOf[int64], functionsOf[uint64], functionsOf[string], functionsOf[float64],
		functionsOf[[]byte], functionsOf[time.Time], functionsOf[time.Duration], functionsOf[calendar.Interval],
		functionsOf[json.RawMessage],
	} {
		if streams := as(in, d.Type); streams != nil {
			return streams
		}
	}
	t.Fatalf("no Go type can hold %s", d.Name)
	return nil
}

func functionsOf[T any](in *sabot.Stream, t arrow.DataType) []*sabot.Stream {
	asText := reflect.TypeFor[T]() == reflect.TypeFor[json.RawMessage]() && (types.IsNested(t) || types.IsJSON(t))
	if !asText && !structs.Fits(t, reflect.TypeFor[T]()) {
		return nil
	}
	type row struct{ V *T }
	type printed struct{ Key, Value string }
	format := func(x *T) string {
		if x == nil {
			return null
		}
		if v, ok := types.FromGo(t, *x); ok {
			return types.Format(t, v)
		}
		return fmt.Sprint(*x) // a decimal arrives as a string
	}
	return []*sabot.Stream{
		sabot.Map(in, "map", func(r row) (printed, error) { return printed{Value: format(r.V)}, nil }),
		sabot.Process(in.KeyBy("k"), "process", func(p *sabot.Proc[*T, row, printed]) {
			p.OnRow(func(r row) error {
				p.Emit(printed{format(p.Key()), format(r.V)})
				return nil
			})
		}, sabot.InTimeOrder()),
	}
}
