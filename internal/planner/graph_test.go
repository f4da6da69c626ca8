package planner

import (
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base"
)

// here returns the file and line of its caller, as messages name it.
func here() string {
	_, file, line, _ := runtime.Caller(1)
	return fmt.Sprintf("%s:%d", filepath.Base(file), line)
}

// Binding checks the declarations of a set-up function, and turns its panics into errors.
func TestSetupErrors(t *testing.T) {
	cases := map[string]struct {
		setup func(p *stateOf)
		want  string
	}{
		"state without name": {func(p *stateOf) { sabot.NewValue[int](p, "") },
			`the name "" of a state handle or timer is empty or already used: choose another`},
		"name taken": {func(p *stateOf) {
			sabot.NewValue[int](p, "a")
			p.Timer("a", sabot.ByEventTime, func(time.Time) error { return nil })
		}, `the name "a" of a state handle or timer is empty or already used: choose another`},
		"value of an unsupported type": {func(p *stateOf) { sabot.NewValue[chan int](p, "a") },
			`state "a": chan int cannot be kept in state: chan int is not a scalar, struct, slice, array, map or pointer`},
		"value with a hidden field": {func(p *stateOf) { sabot.NewValue[hidden](p, "a") },
			`state "a": planner.hidden cannot be kept in state: field user of planner.hidden is not exported`},
		"map with an unsupported key": {func(p *stateOf) { sabot.NewMap[func(), int](p, "a") },
			`state "a": func() cannot be kept in state: func() is not a scalar, struct, slice, array, map or pointer`},
		"negative TTL of a value": {func(p *stateOf) { sabot.NewValue[int](p, "a", sabot.TTL(-1)) },
			`state "a": the TTL is negative: -1ns`},
		"negative TTL of a map": {func(p *stateOf) { sabot.NewMap[int, int](p, "a", sabot.TTL(-time.Hour)) },
			`state "a": the TTL is negative: -1h0m0s`},
		"TTL of less than a microsecond": {func(p *stateOf) { sabot.NewList[int](p, "a", sabot.TTL(1500)) },
			`state "a": the TTL is not a multiple of a microsecond: 1.5µs`},
		"clock without a TTL": {func(p *stateOf) { sabot.NewCounter(p, "a", sabot.TTLClock(sabot.ByProcessingTime)) },
			`state "a": TTLOnRead and TTLClock need a TTL; add TTL, or remove them`},
		"TTLOnRead without a TTL": {func(p *stateOf) { sabot.NewValue[int](p, "a", sabot.TTLOnRead()) },
			`state "a": TTLOnRead and TTLClock need a TTL; add TTL, or remove them`},
		"unknown clock": {func(p *stateOf) { sabot.NewValue[int](p, "a", sabot.TTL(time.Hour), sabot.TTLClock(7)) },
			`state "a": unknown clock 7: use ByEventTime or ByProcessingTime`},
		"default of a value of another type": {func(p *stateOf) { sabot.NewValue[int64](p, "a", sabot.Default(1)) },
			`state "a": the default has type int, but the values have type int64: write Default(int64(...))`},
		"default of a map of another type": {func(p *stateOf) {
			sabot.NewMap[string, bool](p, "a",
				sabot.Default("x"))
		},
			`state "a": the default has type string, but the values have type bool: write Default(bool(...))`},
		"default of a list": {func(p *stateOf) { sabot.NewList[int](p, "a", sabot.Default(1)) },
			`state "a": only values and maps can have a default`},
		"list and its number taken": {func(p *stateOf) {
			sabot.NewValue[int](p, "a.next")
			sabot.NewList[int](p, "a", sabot.TTL(time.Hour))
		}, `the name "a.next" of a state handle or timer is empty or already used: choose another`},
		"map of a timers' name": {func(p *stateOf) { sabot.NewMap[int, int](p, "timers") },
			`state "timers": this name is reserved for timers; choose another`},
		"list of a timers' name": {func(p *stateOf) { sabot.NewList[int](p, "ticks") },
			`state "ticks": this name is reserved for timers; choose another`},
		"list of an unsupported type": {func(p *stateOf) { sabot.NewList[chan int](p, "a") },
			`state "a": chan int cannot be kept in state: chan int is not a scalar, struct, slice, array, map or pointer`},
		"reducing without function": {func(p *stateOf) { sabot.NewReducing[int](p, "a", nil) },
			`state "a": the function is nil`},
		"aggregator without Result": {func(p *stateOf) {
			sabot.NewAggregating(p, "a", sabot.Aggregator[int, int, int]{Add: func(a, b int) int { return a + b }})
		}, `state "a": the aggregator needs Add and Result`},
		"too many timers": {func(p *stateOf) {
			for i := range 257 {
				p.Timer(fmt.Sprint("t", i), sabot.ByEventTime, func(time.Time) error { return nil })
			}
		}, `timer "t256": a process function can declare at most 256 timers; set one of them for several times instead`},
		"two handlers": {func(p *stateOf) {
			p.OnRow(func(order) error { return nil })
			p.OnRows(func([]order) error { return nil })
		}, `the setup function registers two row handlers: call either OnRow or OnRows`},
		"panic": {func(*stateOf) { panic("oh") }, `the setup function panicked: oh`},
		"value read": {func(p *stateOf) { sabot.NewValue[int](p, "a").Get() },
			`the setup function panicked: runtime error: invalid memory address or nil pointer dereference`},
		"map read": {func(p *stateOf) { sabot.NewMap[int, int](p, "a").Len() },
			`the setup function panicked: runtime error: invalid memory address or nil pointer dereference`},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			j := sabot.NewJob("job")
			process(read(j, "in"), c.setup).Sink("end", destination("there"))
			_, err := bound(t, j)
			if want := `process "p": ` + c.want; err == nil || !strings.HasSuffix(err.Error(), want) {
				t.Errorf("Bind's error is\n  %v\nwant\n  %s", err, want)
			}
		})
	}
}

// A TTL in event time needs a stream with event time.
func TestTTLWithoutEventTime(t *testing.T) {
	build := func(opts ...sabot.StateOption) error {
		j := sabot.NewJob("job")
		process(j.Source("in", place("")), func(p *stateOf) { sabot.NewList[int](p, "a", opts...) }).Sink("end",
			destination("there"))
		_, err := bound(t, j)
		return err
	}
	const want = `process "p": the TTL of "a" is measured in event time, but the stream has none: ` +
		`name its column in the source with EventTime, ` +
		`or give the state the option TTLClock(ByProcessingTime)`
	if err := build(sabot.TTL(time.Hour)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Bind's error is\n  %v\nwant\n  %s", err, want)
	}
	if err := build(sabot.TTL(time.Hour), sabot.TTLClock(sabot.ByProcessingTime)); err != nil {
		t.Errorf("by processing time: %v", err)
	}
}

// One error lists all mistakes with their places, but not their consequences.
func TestBindErrorsAllAtOnce(t *testing.T) {
	j := sabot.NewJob("job")
	noTime, l1 := j.Source("a", place(""), sabot.EventTime("time")), here()
	clash, l2 := j.Source("b", place(""), sabot.EventTime("user")), here()
	unknown, l3 := j.Source("unknown", place("")), here()
	untimed := j.Source("c", place(""))
	s := read(j, "in")
	f, l4 := s.Filter(sabot.Col("usr").Eq(sabot.Col("prise"))), here()
	after := f.Filter(sabot.Col("nothing")) // a consequence: the columns of f are unknown
	w, l5 := untimed.KeyBy("user").Window(sabot.Tumbling(time.Hour)).Aggregate("w", sabot.Count()), here()
	u, l6 := s.Union(untimed).KeyBy("user").Window(sabot.Tumbling(time.Hour)).Aggregate("u", sabot.Count()), here()
	p, l7 := sabot.Process(s.KeyBy("user"), "p", none[int64, typo, nested]), here()
	byUser := s.KeyBy("user").Window(sabot.Tumbling(time.Hour))
	agg, l8 := byUser.Aggregate("w2", sabot.Sum("user"), sabot.Max("prices")), here()
	for i, s := range []*sabot.Stream{noTime, clash, unknown, after, w.Stream, u.Stream, p, agg.Stream, agg.Late()} {
		s.Sink(fmt.Sprintf("end%d", i), destination(""))
	}
	want := []string{
		l1 + `: source "a": there is no column "time" among ` + all,
		l2 + `: source "b": the event time "user" is a string: name its format, as in event_time.format = '%Y-%m-%d %H:%M'; for ISO 8601, declare the column as timestamptz`,
		l3 + `: source "unknown": its columns are unknown`,
		l4 + `: the filter of "end3": there is no column "usr" among ` + all + ` (did you mean "user"?)`,
		l4 + `: the filter of "end3": there is no column "prise" among ` + all + ` (did you mean "price"?)`,
		l5 + `: window "w": windows need an event time: name its column in the source with EventTime`,
		l6 + `: window "u": windows need an event time: name its column in the source with EventTime`,
		l7 + `: process "p": field Amuont of planner.typo needs column "amuont", but the columns are ` + all + ` (did you mean "amount"?)`,
		l7 + `: process "p": field In of planner.nested has type []planner.nested, which cannot be a column: ` +
			`the type is recursive or too deep; use json.RawMessage`,
		l7 + `: process "p": the key column "user" has type text, which does not fit the function's key type int64`,
		l8 + `: window "w2": sum does not support column "user" of type text`,
		l8 + `: window "w2": there is no column "prices" among ` + all + ` (did you mean "price"?)`,
	}
	_, err := bound(t, j)
	if err == nil || err.Error() != strings.Join(want, "\n") {
		t.Errorf("Bind's error is\n%v\nwant\n%s", err, strings.Join(want, "\n"))
	}
}

// keyed returns a process function behind KeyBy. Its output has the columns of order.
func keyed[K any](s *stream, name, column string) *stream {
	return sabot.Process(s.KeyBy(column), name, func(p *sabot.Proc[K, order, order]) {
		p.OnRow(func(order) error { return nil })
	})
}

// Streams from different KeyBys enter one stage if their key types are equal. Stages are numbered
// in topological order.
func TestCoPartitionedStreams(t *testing.T) {
	for name, c := range map[string]struct {
		build func(s *stream) *stream
		want  string // by stage: its inputs, and the stages that they come from
	}{
		"same column": {func(s *stream) *stream {
			return keyed[string](s, "p", "user").Union(keyed[string](s, "q", "user"))
		}, "1: key-by-1 of 0, key-by-2 of 0"},
		"other columns of one type": {func(s *stream) *stream {
			return keyed[string](s, "p", "user").Union(keyed[string](s, "q", "list"), keyed[string](s, "r", "user"))
		}, "1: key-by-1 of 0, key-by-2 of 0, key-by-3 of 0"},
		"apart": {func(s *stream) *stream {
			return keyed[string](keyed[string](s, "p", "list"), "q", "user")
		}, "1: key-by-1 of 0; 2: key-by-2 of 1"},
		"the first KeyBy waits for a later one": {func(s *stream) *stream {
			early := s.Select(sabot.Col("user")).KeyBy("user")
			late := keyed[string](s, "p", "list").KeyBy("user")
			return aggregate(sabot.Count())(early.Union(late))
		}, "1: key-by-2 of 0; 2: key-by-1 of 0, key-by-3 of 1"},
	} {
		t.Run(name, func(t *testing.T) {
			j := sabot.NewJob("job")
			c.build(read(j, "in")).Sink("end", destination(""))
			g, err := bound(t, j)
			if err != nil {
				t.Fatal(err)
			}
			var stages []string
			for _, st := range g.Stages[1:] {
				var in []string
				for _, e := range st.Inputs {
					in = append(in, fmt.Sprintf("%s of %d", e.From.Spec.Name, e.From.Stage))
				}
				stages = append(stages, fmt.Sprintf("%d: %s", st.ID, strings.Join(in, ", ")))
			}
			if got := strings.Join(stages, "; "); got != c.want {
				t.Errorf("got stages %s\nwant %s", got, c.want)
			}
		})
	}
}

// A union may have nulls wherever one of its streams may. Declared as never null, a column would lose
// them in a file.
func TestNullsInUnions(t *testing.T) {
	type sure struct{ User string }
	type maybe struct{ User *string }
	j := sabot.NewJob("job")
	s := read(j, "in")
	never, some := sabot.Map(s, "never", as[sure, order]), sabot.Map(s, "some", as[maybe, order])
	never.Union(some).Sink("end", destination(""))
	g, err := bound(t, j)
	if err != nil {
		t.Fatal(err)
	}
	if u := g.Nodes[3].Out.Columns.Field(0); g.Nodes[1].Out.Columns.Field(0).Nullable || !u.Nullable {
		t.Errorf("the union of a column that has no nulls with one that has some is %v", u)
	}
}

// Streams that are partitioned in different ways cannot be united.
func TestUnionAcrossKeys(t *testing.T) {
	for want, build := range map[string]func(s *stream) *stream{
		`unites streams that are partitioned in different ways, by user text and by amount bigint`: func(s *stream) *stream {
			return keyed[string](s, "p", "user").Union(keyed[int64](s, "q", "amount"))
		},
		`unites rows that are partitioned by key with others that are not`: func(s *stream) *stream {
			return keyed[string](s, "p", "user").Union(sabot.Map(s, "m", as[order, order]))
		},
		`unites a stream with another that is derived from it through a KeyBy`: func(s *stream) *stream {
			p := keyed[string](s, "p", "user")
			return p.Union(keyed[string](p, "q", "user"))
		},
		`"both" joins streams that are partitioned in different ways, by user text and by amount bigint: the columns of both keys`: func(s *stream) *stream {
			return s.KeyBy("user").Join("both", s.KeyBy("amount"), sabot.Names("x", "y"))
		},
		`its streams have different keys: user and list`: func(s *stream) *stream {
			return aggregate(sabot.Count())(s.KeyBy("user").Union(s.KeyBy("list")))
		},
	} {
		j := sabot.NewJob("job")
		build(read(j, "in")).Sink("end", destination(""))
		_, err := bound(t, j)
		if err == nil || !strings.Contains(err.Error(), want) || base.KindOf(err) != base.Invalid {
			t.Errorf("Bind's error is %v (%s), want %s (invalid)", err, base.KindOf(err), want)
		}
	}
}

// A source reads only the columns that are used, in its own order, and at least one.
func TestSourcesReadUsedColumns(t *testing.T) {
	col := sabot.Col
	cases := map[string]struct {
		build func(s *stream) *stream
		want  string
	}{
		"sink takes all": {func(s *stream) *stream { return s.Filter(col("paid")) }, all},
		"select": {func(s *stream) *stream {
			return s.Select(col("price"), col("user").As("u"))
		}, "t, user, price"},
		"filter before select": {func(s *stream) *stream { return s.Filter(col("paid")).Select(col("user")) },
			"t, user, paid"},
		"filter of selected": {func(s *stream) *stream {
			return s.Select(col("user"), col("paid").As("p")).Filter(col("p"))
		}, "t, user, paid"},
		"expression of constants": {func(s *stream) *stream { return s.Select(sabot.Lit(1).As("one")) }, "t"},
		"column reached twice":    {func(s *stream) *stream { return s.Select(col("price").Add(col("amount")).As("x"), col("price")) }, "t, amount, price"},
		"window": {func(s *stream) *stream {
			return aggregate(sabot.Count(), sabot.Sum("price"))(s.KeyBy("user"))
		}, "t, user, price"},
		"window of counts": {func(s *stream) *stream { return aggregate(sabot.Count())(s.KeyBy("amount")) }, "t, amount"},
		"map reads its fields": {func(s *stream) *stream { return sabot.Map(s, "m", as[order, order]) },
			"t, user"},
		"function's filter, all behind": {func(s *stream) *stream { return sabot.FilterFunc(s, "f", as[bool, order]) },
			all},
		"function's filter and select": {func(s *stream) *stream {
			return sabot.FilterFunc(s, "f", as[bool, order]).Select(col("paid"))
		},
			"t, user, paid"},
		"process reads fields and key": {func(s *stream) *stream {
			return sabot.Process(s.KeyBy("amount"), "p",
				func(p *sabot.Proc[int64, order, order]) { p.OnRow(func(order) error { return nil }) })
		}, "t, user, amount"},
		"batch function reads all": {func(s *stream) *stream {
			return sabot.MapBatch(s, "b", arrow.NewSchema(events.Fields()[:1], nil),
				as[arrow.RecordBatch, arrow.RecordBatch])
		},
			all},
		"union": {func(s *stream) *stream {
			return s.Filter(col("paid")).Union(s.Filter(col("amount").Gt(1))).Select(col("user"))
		},
			"t, user, amount, paid"},
		"late rows": {func(s *stream) *stream {
			a := s.KeyBy("user").Window(sabot.Tumbling(time.Hour)).Aggregate("w", sabot.Sum("price"))
			a.Sink("windows", destination(""))
			return a.Late().Select(col("amount"))
		}, "t, user, amount, price"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			j := sabot.NewJob("job")
			c.build(read(j, "in")).Sink("end", destination(""))
			g, err := bound(t, j)
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(g.Nodes[0].Out.Names(), ", "); got != c.want {
				t.Errorf("the source reads %s, want %s", got, c.want)
			}
		})
	}
	t.Run("without event time", func(t *testing.T) {
		j := sabot.NewJob("job")
		j.Source("in", place("")).Select(sabot.Lit(1).As("one")).Sink("end", destination(""))
		g, err := bound(t, j)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(g.Nodes[0].Out.Names(), ", "); got != "t" {
			t.Errorf("the source reads %q, want its first column alone", got)
		}
	})
}
