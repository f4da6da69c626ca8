package operators

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/plan"
)

var (
	timestampType = &arrow.TimestampType{Unit: arrow.Microsecond}
	moneyType     = &arrow.Decimal128Type{Precision: 38, Scale: 2} // as the sum of a decimal
)

// windowInput returns the schema of a test's input, with the given key type.
func windowInput(key arrow.DataType) *arrow.Schema {
	f := func(name string, t arrow.DataType) arrow.Field {
		return arrow.Field{Name: name, Type: t, Nullable: true}
	}
	return arrow.NewSchema([]arrow.Field{f("key", key),
		f("i", int64Type), f("j", int64Type), f("d", arrow.PrimitiveTypes.Int32), f("u", arrow.PrimitiveTypes.Uint64),
		f("f", float64Type), f("s", arrow.BinaryTypes.String), f("b", arrow.FixedWidthTypes.Boolean),
		f("t", timestampType), f("m", moneyType)}, nil)
}

// everyAgg returns every aggregate over every column that supports it.
func everyAgg(in *arrow.Schema) (aggs []sabot.Agg) {
	add := func(f plan.AggFunc, col string) {
		aggs = append(aggs, sabot.Agg{Func: f, Column: col, Name: fmt.Sprintf("%s_%s", f, col)})
	}
	add(plan.CountAgg, "")
	aggs = append(aggs, xorAgg("j").As("xor_j"))
	for i, c := range in.Fields()[1:] {
		add(plan.CountAgg, c.Name)
		add(plan.ApproxDistinctAgg, c.Name)
		if !slices.Contains([]string{"d", "t", "m"}, c.Name) { // the model has no JSON for these types
			add(plan.CollectAgg, c.Name)
		}
		by := in.Field(1 + i*7%(in.NumFields()-1)).Name
		aggs = append(aggs, sabot.ArgMin(c.Name, by).As("arg_min_"+c.Name), sabot.ArgMax(c.Name, by).As("arg_max_"+c.Name),
			sabot.CountDistinct(c.Name).As("distinct_"+c.Name))
		for _, f := range []plan.AggFunc{plan.MinAgg, plan.MaxAgg, plan.FirstAgg, plan.LastAgg} {
			add(f, c.Name)
		}
		switch c.Type.ID() {
		case arrow.INT64, arrow.INT32, arrow.UINT64, arrow.FLOAT64, arrow.DECIMAL128:
			add(plan.SumAgg, c.Name)
			add(plan.AvgAgg, c.Name)
		}
	}
	return aggs
}

// paneAggs returns the aggregates for which overlapping windows add up panes, or only those whose panes can be
// subtracted from a window.
func paneAggs(all []sabot.Agg, divisible bool) []sabot.Agg {
	return slices.DeleteFunc(all, func(a sabot.Agg) bool {
		switch a.Func {
		case plan.CountAgg:
			return a.Distinct
		case plan.SumAgg, plan.AvgAgg:
			return a.Column == "f" || a.Column == "u"
		case plan.MinAgg, plan.MaxAgg, plan.FirstAgg, plan.LastAgg:
			return divisible
		}
		return true
	})
}

// xorAcc is the accumulator of xorAgg.
type xorAcc struct{ N, Xor int64 }

// xorAgg returns a user-defined aggregate whose values can be taken back.
func xorAgg(column string) sabot.Agg {
	return sabot.Custom(column, sabot.Aggregator[int64, xorAcc, int64]{
		Add:    func(a xorAcc, v int64) xorAcc { return xorAcc{a.N + 1, a.Xor ^ v} },
		Remove: func(a xorAcc, v int64) xorAcc { return xorAcc{a.N - 1, a.Xor ^ v} },
		Merge:  func(a, b xorAcc) xorAcc { return xorAcc{a.N + b.N, a.Xor ^ b.Xor} },
		Result: func(a xorAcc) int64 { return a.Xor ^ a.N<<40 },
	})
}

// windowOutput returns the schema of the results, as package bind defines it.
func windowOutput(in *arrow.Schema, spec plan.WindowSpec) *arrow.Schema {
	out := []arrow.Field{in.Field(0), {Name: "window_start", Type: timestampType},
		{Name: "window_end", Type: timestampType}}
	for _, a := range spec.Aggs {
		t := arrow.DataType(int64Type)
		if a.Column != "" && a.Impl == nil {
			t = resultType(a.Func, in.Field(in.FieldIndices(a.Column)[0]).Type)
		}
		out = append(out, arrow.Field{Name: a.Name, Type: t, Nullable: true})
	}
	if spec.Lateness > 0 {
		out = append(out, arrow.Field{Name: "pane", Type: int64Type})
	}
	return arrow.NewSchema(out, nil)
}

// windowRun runs a window operator and its model through the same steps.
type windowRun struct {
	r     *rand.Rand
	feed  *feed
	spec  plan.WindowSpec
	huge  bool  // integers are so large that sums overflow
	keys  int64 // approximate number of different keys; a power of two
	ahead int64 // how far some rows are ahead of the others; 0 for none
	op    Operator
	disk  *disk
	got   *recorder
	model bruteForce
	at    int64 // approximate event time
	now   int64 // processing time
	steps []func(bruteForce) answer
}

// bruteForce is the model of a window operator.
type bruteForce interface {
	batch(rows []plainRow) answer
	watermark(low base.Time) answer
	reached() base.Time // the watermark
}

func newWindowRun(t *testing.T, seed uint64, kind plan.WindowKind) *windowRun {
	r := rand.New(rand.NewPCG(seed, 7))
	in := windowInput(arrow.BinaryTypes.String)
	if r.IntN(2) == 0 {
		in = windowInput(int64Type)
	}
	slide := time.Duration(1+r.IntN(20)) * time.Microsecond
	spec := plan.WindowSpec{Kind: kind, Slide: slide, Size: slide * time.Duration(1+r.IntN(2)*r.IntN(5))}
	if kind == plan.SessionWindow {
		spec.Slide, spec.Size, spec.Gap = 0, 0, slide
	}
	if kind == plan.CountWindow {
		spec.Rows = int64(1 + r.IntN(20))
	}
	if kind != plan.CountWindow && kind != plan.ClockWindow && r.IntN(2) == 0 {
		spec.Lateness = time.Duration(1+r.IntN(60)) * time.Microsecond
	}
	spec.Aggs = everyAgg(in)
	if only := r.IntN(4); only < 2 {
		spec.Aggs = paneAggs(spec.Aggs, only == 0)
	}
	if r.IntN(4) > 0 {
		r.Shuffle(len(spec.Aggs), func(i, j int) { spec.Aggs[i], spec.Aggs[j] = spec.Aggs[j], spec.Aggs[i] })
		spec.Aggs = spec.Aggs[:1+r.IntN(9)]
	}
	for i := range spec.Aggs {
		spec.Aggs[i].Filter = testFilters()[r.IntN(6)/2].expr // none fails
	}
	w := &windowRun{r: r, feed: newFeed(t, in, 0), spec: spec, huge: r.IntN(3) == 0, keys: 4, at: r.Int64N(400) - 200}
	w.model = w.newModel()
	w.disk = newDisk(t, w.feed.keyFields())
	w.open()
	return w
}

func (w *windowRun) newModel() bruteForce {
	m := newWindowModel(w.feed.schema, w.spec)
	if w.spec.Kind == plan.CountWindow || w.spec.Kind == plan.ClockWindow {
		return &keyWindowModel{windowModel: m}
	}
	if w.spec.Kind == plan.SessionWindow {
		return &sessionModel{windowModel: m, rows: map[any][]plainRow{}, results: map[any][]sessionResult{}}
	}
	return m
}

// open creates the operator from the committed state.
func (w *windowRun) open() {
	cfg := WindowConfig{Name: "w", Spec: w.spec, In: w.feed.schema, Out: windowOutput(w.feed.schema, w.spec),
		KeyFields: w.feed.keyFields(), Timed: true}
	open := map[plan.WindowKind]func(WindowConfig, Lane) (Operator, error){
		plan.HoppingWindow:    NewWindow,
		plan.CumulatingWindow: NewWindow,
		plan.SessionWindow:    newSessions,
		plan.ClockWindow:      newClockWindows,
		plan.CountWindow:      newCountWindows,
	}[w.spec.Kind]
	op, err := open(cfg, Lane{Store: w.disk.resume(), Now: func() time.Time { return base.Time(w.now).UTC() }})
	if err != nil {
		w.feed.t.Fatal(err)
	}
	w.op = op
}

// value returns a random value for a column, from a small range so that ties and nulls are
// frequent.
func (w *windowRun) value(t arrow.DataType) any {
	if w.r.IntN(5) == 0 {
		return nil
	}
	switch t.ID() {
	case arrow.STRING:
		return []string{"", "a", "ab", "b", "a\x00", "é"}[w.r.IntN(6)]
	case arrow.BOOL:
		return w.r.IntN(2) == 0
	case arrow.FLOAT64:
		if w.r.IntN(40) == 0 {
			return []float64{math.NaN(), math.Inf(1), math.Inf(-1)}[w.r.IntN(3)]
		}
		if w.spec.Kind == plan.SessionWindow { // merged sums must not depend on the order of rows
			return float64(w.r.IntN(41)-20) / 4
		}
		return float64(w.r.IntN(41)-20)/3 + 0.1
	case arrow.UINT64:
		if w.huge {
			return []uint64{math.MaxUint64, 1 << 63, math.MaxInt64, math.MaxInt64 / 3, 1, 0}[w.r.IntN(6)]
		}
		return uint64(w.r.IntN(20))
	case arrow.DECIMAL128:
		v := decimal128.FromI64(w.r.Int64N(2001) - 1000)
		if w.huge && w.r.IntN(2) == 0 {
			v = decimal128.GetMaxValue(38 - int32(w.r.IntN(2))).Sub(v.Abs())
		}
		if w.r.IntN(2) == 0 {
			return v.Negate()
		}
		return v
	case arrow.INT64:
		if w.huge && w.r.IntN(2) == 0 {
			return []int64{math.MaxInt64, math.MinInt64, math.MaxInt64 / 2, math.MinInt64 / 2,
				math.MaxInt64 - 3}[w.r.IntN(5)]
		}
	}
	return int64(w.r.IntN(21) - 10)
}

func (w *windowRun) rows() []plainRow {
	rows := make([]plainRow, w.r.IntN(30))
	burst := w.r.IntN(3) == 0 // equal times, which make long runs in one window
	at := w.at
	for i := range rows {
		if !burst || w.r.IntN(8) == 0 {
			at = w.at + w.r.Int64N(120) - 80
			if w.ahead > 0 && w.r.IntN(10) == 0 {
				at += w.r.Int64N(w.ahead)
			}
		}
		rows[i].time = at
		for c, f := range w.feed.schema.Fields() {
			v := w.value(f.Type)
			if n, ok := v.(int64); ok && c == 0 {
				v = n & (w.keys - 1)
			}
			rows[i].vals = append(rows[i].vals, v)
		}
	}
	return rows
}

// step runs a random batch or watermark through the operator and the model, and compares the
// results.
func (w *windowRun) step(name string) {
	t := w.feed.t
	t.Helper()
	w.now += w.r.Int64N(10)
	if op, ok := w.op.(Ticker); ok && w.r.IntN(5) == 0 {
		w.both(name+", tick", func() error { return op.Tick(base.Time(w.now), w.got) },
			func(m bruteForce) answer { return answer{rows: m.(*keyWindowModel).tick()} })
		return
	}
	if w.r.IntN(3) > 0 {
		rows := w.rows()
		sel := deselect(w.r, len(rows))
		w.both(name+", batch", func() error { return w.op.Batch(0, w.feed.batch(rows, sel), w.got) },
			func(m bruteForce) answer { return m.batch(picked(rows, sel)) })
		return
	}
	w.at += w.r.Int64N(50)
	low := max(base.Time(w.at-w.r.Int64N(60)), w.model.reached())
	w.watermark(fmt.Sprintf("%s, watermark %d", name, low), low)
}

func (w *windowRun) watermark(name string, low base.Time) {
	w.feed.t.Helper()
	w.both(name, func() error { return w.op.Watermark(low, w.got) },
		func(m bruteForce) answer { return m.watermark(low) })
}

func (w *windowRun) both(name string, op func() error, step func(bruteForce) answer) {
	t := w.feed.t
	t.Helper()
	w.got = &recorder{t: t}
	if err := op(); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	now := w.now
	at := func(m bruteForce) answer {
		if k, ok := m.(*keyWindowModel); ok {
			k.now = now
		}
		return step(m)
	}
	want := at(w.model)
	w.steps = append(w.steps, at)
	same(t, name+": late rows", lines(w.got.late, false), lines(want.late, false))
	same(t, name+": dead rows", lines(w.got.dead, true), lines(want.dead, true))
	same(t, name+": results", lines(w.got.rows, true), lines(want.rows, true))
	if w.feed.open != 0 {
		t.Fatalf("%s: %d batches were not released", name, w.feed.open)
	}
}

func TestWindowAgainstBruteForce(t *testing.T) {
	for _, kind := range []plan.WindowKind{plan.HoppingWindow, plan.CumulatingWindow, plan.SessionWindow, plan.ClockWindow,
		plan.CountWindow} {
		t.Run(string(kind), func(t *testing.T) {
			for seed := range seeds(100) {
				w := newWindowRun(t, seed, kind)
				for i := range 30 {
					w.step(fmt.Sprintf("seed %d, step %d", seed, i))
				}
				w.watermark(fmt.Sprintf("seed %d, end", seed), base.EndOfTime)
			}
		})
	}
}

// mark implements rig.
func (w *windowRun) mark() (back func()) {
	steps := slices.Clone(w.steps)
	return func() {
		w.steps = slices.Clone(steps)
		w.model = w.newModel()
		for _, s := range w.steps {
			s(w.model)
		}
	}
}

// low implements rig.
func (w *windowRun) low() base.Time { return w.model.reached() }

// An operator that is opened from a committed snapshot continues exactly like the one that was frozen,
// and later changes are gone. This holds for every memory limit, and if the stored state
// is compacted and repartitioned meanwhile.
func TestWindowResumes(t *testing.T) {
	tier.Integration(t)
	for kind, n := range map[plan.WindowKind]int{plan.HoppingWindow: 100, plan.CumulatingWindow: 20, plan.SessionWindow: 60,
		plan.ClockWindow: 30, plan.CountWindow: 30} {
		t.Run(string(kind), func(t *testing.T) { windowResumes(t, kind, n) })
	}
}

func windowResumes(t *testing.T, kind plan.WindowKind, n int) {
	for seed := range seeds(n) {
		w := newWindowRun(t, 10_000+seed, kind)
		if seed%3 == 2 {
			w.keys = 16
		}
		if seed%4 > 1 {
			w.ahead = (w.spec.Slide + w.spec.Gap).Microseconds() * 400 // so that periods are wide, and overlap where partitions are united
		}
		newHistory(w.r, w.disk, w).run(fmt.Sprintf("seed %d", seed), 80)
		w.watermark(fmt.Sprintf("seed %d, end", seed), base.EndOfTime)
	}
}

// Results with much text come in batches of about a megabyte, although those of several keys are built together.
func TestWindowEmitsByTheMegabyte(t *testing.T) {
	in := windowInput(int64Type)
	spec := plan.WindowSpec{Kind: plan.TumblingWindow, Size: time.Minute, Slide: time.Minute,
		Aggs: []sabot.Agg{{Func: plan.CollectAgg, Column: "s", Name: "all"}}}
	feed := newFeed(t, in, 0)
	op, err := NewWindow(WindowConfig{Name: "w", Spec: spec, In: in, Out: windowOutput(in, spec), KeyFields: feed.keyFields(), Timed: true},
		Lane{Store: newDisk(t, feed.keyFields()).resume()})
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Repeat("x", 200<<10)
	out := &sizes{recorder: recorder{t: t}}
	for key := range int64(60) {
		row := plainRow{vals: make([]any, in.NumFields())}
		row.vals[0], row.vals[6] = key, text
		if err := op.Batch(0, feed.batch([]plainRow{row}, nil), out); err != nil {
			t.Fatal(err)
		}
	}
	if err := op.Watermark(base.EndOfTime, out); err != nil {
		t.Fatal(err)
	}
	if len(out.rows) != 60 || out.most > 3*batch.MaxBytes {
		t.Errorf("%d results came in batches of up to %d bytes", len(out.rows), out.most)
	}
}
