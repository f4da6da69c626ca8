package planner

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// events are the columns that the tests' jobs read, and all is their names on one line.
var events = arrow.NewSchema([]arrow.Field{
	{Name: "t", Type: timestampUS, Nullable: true},
	{Name: "user", Type: arrow.BinaryTypes.String, Nullable: true},
	{Name: "amount", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
	{Name: "price", Type: arrow.PrimitiveTypes.Float64, Nullable: true},
	{Name: "paid", Type: arrow.FixedWidthTypes.Boolean, Nullable: true},
	{Name: "list", Type: arrow.BinaryTypes.String, Nullable: true},
}, nil)

// lists has the same columns, and one of a type that jobs do not support.
var lists = arrow.NewSchema(append(events.Fields()[:5:5],
	arrow.Field{Name: "list", Type: arrow.SparseUnionOf(nil, nil), Nullable: true}), nil)

const all = "t, user, amount, price, paid, list"

// place is a source that consists only of its location.
type place string

var timestampUS = &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}

func (place) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	return nil, nil, errors.New("binding must not call this")
}

func (place) Open(context.Context, connectors.OpenRequest) (connectors.Reader, error) {
	return nil, errors.New("binding must not call this")
}

func (p place) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Location: string(p)}
}

// destination is a sink that consists only of its location.
type destination string

func (destination) Publish(context.Context, connectors.Output) error { return nil }

func (d destination) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Location: string(d)}
}

// read adds a source of events with event time t.
func read(j *sabot.Job, name string) *sabot.Stream {
	return j.Source(name, place("here"), sabot.EventTime("t"))
}

// bound binds a job. All of its sources have the columns of events, except "lists" and "unknown".
func bound(t *testing.T, j *sabot.Job) (*Graph, error) {
	t.Helper()
	p, err := j.Plan()
	if err != nil {
		t.Fatal(err)
	}
	schemas := map[string]*arrow.Schema{}
	for _, n := range p.Nodes {
		if n.Kind == plan.KindSource && n.Name != "unknown" {
			schemas[n.Name] = events
		}
		if n.Name == "lists" {
			schemas[n.Name] = lists
		}
	}
	return Bind(p, schemas)
}

// placeIn returns the line that a message names, provided that it lies within the given function,
// which makes its mistake in one statement.
func placeIn(build any, message string) string {
	pc := reflect.ValueOf(build).Pointer()
	file, first := runtime.FuncForPC(pc).FileLine(pc)
	for line := first; line <= first+1; line++ {
		if p := fmt.Sprintf("%s:%d", filepath.Base(file), line); strings.HasPrefix(message, p+":") {
			return p
		}
	}
	return fmt.Sprintf("%s:%d or the line behind it", filepath.Base(file), first)
}

type (
	order  struct{ User *string }
	deal   struct{ Amount *float64 }
	typo   struct{ Amuont int64 }
	many   struct{ User, Paid int64 }
	nested struct{ In []nested }
	//lint:ignore U1000 the field must be refused
	hidden  struct{ user string }
	byTwo   struct{ User, Amount string }
	stateOf = sabot.Proc[string, order, order]
)

func as[Out, In any](In) (o Out, err error) { return o, nil }

func process(s *sabot.Stream, setup func(p *stateOf)) *sabot.Stream {
	return sabot.Process(s.KeyBy("user"), "p", func(p *stateOf) {
		setup(p)
		p.OnRow(func(order) error { return nil })
	})
}

func none[K, In, Out any](*sabot.Proc[K, In, Out]) {}

func aggregate(aggs ...sabot.Agg) func(k *sabot.Keyed) *sabot.Stream {
	return func(k *sabot.Keyed) *sabot.Stream {
		return k.Window(sabot.Tumbling(time.Hour)).Aggregate("w", aggs...).Stream
	}
}

type (
	stream   = sabot.Stream
	mistakes = map[string]struct {
		build func(s *stream) *stream // a single statement with one mistake
		want  string                  // "@" stands for its file and line
	}
)

// The error of a mistake is one line that begins with the file and line of the user's call.
func TestBindErrors(t *testing.T) {
	col, hour := sabot.Col, sabot.Tumbling(time.Hour)
	for name, c := range (mistakes{
		"unknown column": {func(s *stream) *stream { return s.Filter(col("amuont").Gt(1)) },
			`@: the filter of "end": there is no column "amuont" among ` + all + ` (did you mean "amount"?)`},
		"unknown column, no similar one": {func(s *stream) *stream { return s.Filter(col("zzzzzz")) },
			`@: the filter of "end": there is no column "zzzzzz" among ` + all},
		"unknown column, other case": {func(s *stream) *stream { return s.Filter(col("PAIDD")) },
			`@: the filter of "end": there is no column "PAIDD" among ` + all + ` (did you mean "paid"?)`},
		"filter that is not bool": {func(s *stream) *stream { return s.Filter(col("amount").Add(1)) },
			`@: the filter of "end": the expression has type bigint, but must be boolean`},
		"clashing types": {func(s *stream) *stream { return s.Filter(col("user").Gt(1)) },
			`@: the filter of "end": > does not compare text with bigint`},
		"constant of unknown type": {func(s *stream) *stream { return s.Filter(col("amount").Eq(uint64(1))) },
			`@: the filter of "end": a constant of unknown type uint64 is not supported: use nil, a bool, a number, a string or a time`},
		"empty expression": {func(s *stream) *stream { return s.Filter(sabot.Expr{}) },
			`@: the filter of "end": an expression is empty`},
		"cast to nil": {func(s *stream) *stream { return s.Select(sabot.Cast(col("user"), nil).As("x")) },
			`@: the columns of "end": cannot cast to ""`},
		"select with clashing types": {func(s *stream) *stream { return s.Select(col("user").Add(1).As("x")) },
			`@: the columns of "end": + does not take text and bigint: cast(a as TYPE) converts a value`},
		"truncation to zero": {func(s *stream) *stream { return s.Select(sabot.TruncateTime(col("t"), 0).As("x")) },
			`@: the columns of "end": truncate: the width 0s is not positive`},
		"unknown part": {func(s *stream) *stream { return s.Select(sabot.Extract("age", col("t")).As("x")) },
			`@: the columns of "end": extract: the part must be one of century, day, decade, dow, doy, epoch, hour, isodow, ` +
				`isoyear, julian, microsecond, millennium, millisecond, minute, month, quarter, second, ` +
				`timezone, timezone_hour, timezone_minute, week, year, not "age"`},
		"select drops column": {func(s *stream) *stream {
			return s.Select(col("t"), col("user")).Filter(col("amount").Gt(1))
		},
			`@: the filter of "end": there is no column "amount" among t, user`},
		"key by unknown column": {func(s *stream) *stream { return aggregate(sabot.Count())(s.KeyBy("usr")) },
			`@: the key of "w": there is no column "usr" among ` + all + ` (did you mean "user"?)`},
		"key by a list": {func(s *stream) *stream { return aggregate(sabot.Count())(s.KeyBy("list")) },
			`@: the key of "w": column "list" has type sparse_union<>, which jobs do not support`},
		"sum of text": {func(s *stream) *stream {
			return s.KeyBy("user").Window(hour).Aggregate("w", sabot.Sum("user")).Stream
		},
			`@: window "w": sum does not support column "user" of type text`},
		"mean of time": {func(s *stream) *stream {
			return s.KeyBy("user").Window(hour).Aggregate("w", sabot.Avg("t")).Stream
		},
			`@: window "w": avg does not support column "t" of type timestamptz`},
		"greatest list": {func(s *stream) *stream {
			return s.KeyBy("user").Window(hour).Aggregate("w", sabot.Max("list")).Stream
		},
			`@: window "w": column "list" has type sparse_union<>, which jobs do not support`},
		"select of a list": {func(s *stream) *stream { return s.Select(col("user"), col("list")) },
			`@: the columns of "end": column "list" has type sparse_union<>, which jobs do not support`},
		"all columns to a batch function": {func(s *stream) *stream {
			return sabot.MapBatch(s, "b", arrow.NewSchema(events.Fields()[:1], nil),
				as[arrow.RecordBatch, arrow.RecordBatch])
		}, `@: func "b": it reads all columns, but column "list" of source "lists" has type sparse_union<>, which jobs do not support: ` +
			`remove it with drop, or select the columns that are needed, before it`},
		"count of unknown column": {func(s *stream) *stream {
			return s.KeyBy("user").Window(hour).Aggregate("w", sabot.CountOf("prize")).Stream
		},
			`@: window "w": there is no column "prize" among ` + all + ` (did you mean "price"?)`},
		"aggregate named as the key": {func(s *stream) *stream {
			return s.KeyBy("user").Window(hour).Aggregate("w", sabot.Count().As("user")).Stream
		},
			`@: window "w": its output has two columns "user": give the aggregate another name`},
		"aggregate named as the bound": {func(s *stream) *stream {
			return s.KeyBy("user").Window(hour).Aggregate("w", sabot.Count().As("window_end")).Stream
		}, `@: window "w": its output has two columns "window_end": give the aggregate another name`},
		"aggregate named pane": {func(s *stream) *stream {
			return s.KeyBy("user").Window(hour.Lateness(1000)).Aggregate("w", sabot.Count().As("pane")).Stream
		}, `@: window "w": its output has two columns "pane": give the aggregate another name`},
		"column of the other input of a semi join": {func(s *stream) *stream {
			return s.KeyBy("user").SemiJoin("j", s.KeyBy("user"), sabot.Names("a", "b"), sabot.Columns(col("t"), col("b.paid")))
		}, `@: join "j": the result has only the rows of a, and not the column "paid" of b: use an inner or left join`},
		"union of other columns": {func(s *stream) *stream { return s.Union(s.Select(col("t"), col("user"))) },
			`@: the union of "end": the streams have different columns: "lists" has t timestamptz, user text, amount bigint, price double precision, paid boolean, ` +
				`list sparse_union<>, but "lists" has t timestamptz, user text`},
		"union of other order": {func(s *stream) *stream {
			return s.Select(col("t"), col("user")).Union(s.Select(col("user"), col("t")))
		},
			`@: the union of "end": the streams have different columns: "lists" has t timestamptz, user text, but "lists" has user text, t timestamptz`},
		"field of another type": {func(s *stream) *stream { return sabot.Map(s, "m", as[order, deal]) },
			`@: func "m": field Amount of planner.deal has type float64, but column "amount" has type bigint`},
		"field without a column": {func(s *stream) *stream { return sabot.Map(s, "m", as[order, typo]) },
			`@: func "m": field Amuont of planner.typo needs column "amuont", but the columns are ` + all + ` (did you mean "amount"?)`},
		"two fields of other types": {func(s *stream) *stream { return sabot.Map(s, "m", as[order, many]) },
			`@: func "m": field User of planner.many has type int64, but column "user" has type text; field Paid of planner.many has type int64, but column "paid" has type boolean`},
		"rows that are not structs": {func(s *stream) *stream { return sabot.Map(s, "m", as[order, int64]) },
			`@: func "m": int64 is not a struct: the type of a row must have one field per column`},
		"output that is not a struct": {func(s *stream) *stream { return sabot.Map(s, "m", as[int64, order]) },
			`@: func "m": int64 is not a struct: the type of a row must have one field per column`},
		"output nested": {func(s *stream) *stream { return sabot.Map(s, "m", as[nested, order]) },
			`@: func "m": field In of planner.nested has type []planner.nested, which cannot be a column: ` +
				`the type is recursive or too deep; use json.RawMessage`},
		"output without fields": {func(s *stream) *stream { return sabot.Map(s, "m", as[hidden, order]) },
			`@: func "m": planner.hidden has no exported fields: the type of a row must have one per column`},
		"filter's field": {func(s *stream) *stream { return sabot.FilterFunc(s, "f", as[bool, typo]) },
			`@: func "f": field Amuont of planner.typo needs column "amuont", but the columns are ` + all + ` (did you mean "amount"?)`},
		"key of another type": {func(s *stream) *stream {
			return sabot.Process(s.KeyBy("user"), "p", none[int64, order, order])
		},
			`@: process "p": the key column "user" has type text, which does not fit the function's key type int64`},
		"key of fewer columns": {func(s *stream) *stream {
			return sabot.Process(s.KeyBy("user", "amount"), "p", none[string, order, order])
		}, `@: process "p": the key has the columns user, amount, so the function's key type string must be a struct with one field for each, in this order`},
		"key's field": {func(s *stream) *stream {
			return sabot.Process(s.KeyBy("user", "amount"), "p", none[byTwo, order, order])
		}, `@: process "p": the key column "amount" has type bigint, which does not fit field Amount of planner.byTwo, of type string`},
		"late rows of a filter": {func(s *stream) *stream { return s.Filter(col("paid")).Late() },
			`@: the late rows of "end": "lists" has no late rows: only windows, over with append-only output, and process functions with InTimeOrder do`},
		"map with a reserved name": {func(s *stream) *stream {
			return sabot.Process(s.KeyBy("user"), "p", func(p *stateOf) {
				sabot.NewMap[string, int64](p, "waiting")
				p.OnRow(func(order) error { return nil })
			}, sabot.InTimeOrder())
		}, `@: process "p": with InTimeOrder, the name of the map "waiting" is reserved: choose another`},
		"no handler": {func(s *stream) *stream {
			return sabot.Process(s.KeyBy("user"), "p", none[string, order, order])
		},
			`@: process "p": the setup function registers no row handler: call OnRow or OnRows`},
	}) {
		t.Run(name, func(t *testing.T) {
			j := sabot.NewJob("job")
			c.build(read(j, "lists")).Sink("end", destination("there"))
			_, err := bound(t, j)
			if err == nil {
				t.Fatalf("no error, want %s", c.want)
			}
			if want := strings.Replace(c.want, "@", placeIn(c.build, err.Error()), 1); err.Error() != want {
				t.Errorf("Bind's error is\n  %s\nwant\n  %s", err, want)
			}
			if k := base.KindOf(err); k != base.Invalid {
				t.Errorf("the error's kind is %s, want invalid", k)
			}
		})
	}
}
