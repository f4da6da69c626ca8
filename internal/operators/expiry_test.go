package operators_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// forgetful lists one node for each implementation that honors a TTL.
func forgetful() map[string]plan.Spec {
	byN := []plan.Order{{Column: "n"}}
	sum := []plan.Agg{{Func: plan.SumAgg, Column: "n", Name: "sum"}}
	run := plan.MatchSpec{
		Pattern:  plan.Pattern{Variable: "a", Repeat: &plan.Quantifier{Min: 1}},
		Measures: []plan.MatchValue{{Agg: plan.Agg{Func: plan.CountAgg, Name: "rows"}}},
	}
	runByN := run
	runByN.By = byN
	return map[string]plan.Spec{
		"distinct": plan.AggregateSpec{},
		"aggregates": plan.AggregateSpec{Aggs: []plan.Agg{
			{Func: plan.CountAgg, Column: "n", Distinct: true, Name: "numbers"},
			{Func: plan.CountAgg, Column: "s", Distinct: true, Name: "strings"},
			{Func: plan.MaxAgg, Column: "n", Name: "max"},
			{Func: plan.ModeAgg, Column: "n", Name: "mode"},
		}},
		"first":         plan.TopSpec{N: 1},
		"top 1":         plan.TopSpec{N: 1, By: byN},
		"top 2":         plan.TopSpec{N: 2, By: byN},
		"ties":          plan.TopSpec{N: 2, By: byN, Ties: true},
		"running total": plan.OverSpec{Aggs: sum},
		"lead":          plan.OverSpec{Aggs: []plan.Agg{{Func: plan.LeadFunc, Column: "n", N: 1, Name: "next"}}},
		"sorted total":  plan.OverSpec{By: byN, Aggs: sum},
		"pattern":       run,
		"sorted run":    runByN,
		"join":          plan.JoinSpec{How: plan.SemiJoin, Names: [2]string{"a", "b"}},
	}
}

// A key's state must last exactly until its TTL has passed. By then, the operator must have emitted
// what it would at the end of input. If the key returns, it must give the same results again.
func TestTTLForgetsKeys(t *testing.T) {
	modes := []expiryMode{
		{name: "plain", ttl: time.Hour},
		{name: "paging", ttl: time.Hour, memory: 64 << 10, restarts: true},
		{name: "clock", ttl: time.Hour, untimed: true, restarts: true},
		{name: "changelog", ttl: time.Microsecond, changelog: true, memory: 64 << 10},
	}
	for _, mode := range modes {
		for name, spec := range forgetful() {
			_, isJoin := spec.(plan.JoinSpec)
			if mode.changelog && isJoin {
				continue // no row of a changelog expires
			}
			if mode.untimed && (name == "running total" || name == "lead" || name == "pattern") {
				continue // these are ordered by event time
			}
			t.Run(mode.name+"/"+name, func(t *testing.T) {
				kept := newExpiryRig(t, spec, expiryMode{untimed: mode.untimed, changelog: mode.changelog})
				kept.feed(0)
				kept.advance(base.EndOfTime)
				kept.checkpoint()
				r := newExpiryRig(t, spec, mode)
				for _, start := range []base.Time{0, 3 * hour} {
					r.live(start)
					optest.Same(t, "results", r.out.Text(), kept.out.Text())
					clear(r.out.Rows)
				}
			})
		}
	}
}

const hour = base.Time(time.Hour / time.Microsecond)

type expiryMode struct {
	name                         string
	ttl                          time.Duration
	memory                       int64
	untimed, changelog, restarts bool
}

// expiryRig drives an operator and its KeyExpiry as a lane does.
type expiryRig struct {
	expiryMode
	t      *testing.T
	node   *operator.Node
	input  *optest.Feed
	disk   *optest.Disk
	op     operator.Operator
	expiry *operator.KeyExpiry
	out    untimedTally
	now    base.Time // both the watermark and the clock
}

// untimedTally ignores event times.
type untimedTally struct{ *optest.Tally }

func (y untimedTally) Emit(b *batch.Batch) error {
	y.Timed = b.Times != nil
	times := b.Times
	if y.Timed {
		b.Times = make([]int64, len(times))
	}
	b.Retain()
	defer func() { b.Times = times; b.Release() }()
	return y.Tally.Emit(b)
}

func newExpiryRig(t *testing.T, spec plan.Spec, mode expiryMode) *expiryRig {
	r := &expiryRig{expiryMode: mode, t: t, input: optest.NewFeed(t, optest.ChangeSchema, 0), now: base.NoTime}
	r.out, r.disk = untimedTally{optest.NewTally(t, false)}, optest.NewDisk(t, r.input.KeyFields())
	r.disk.Bound(mode.memory)
	r.disk.Spills = true
	in := operator.RowType{Columns: optest.ChangeSchema, Timed: !mode.untimed, Key: []string{"key"}}
	in.Changelog = mode.changelog
	n := plan.NewNode(plan.Named{Name: "op", Spec: spec, TTL: mode.ttl})
	r.node = &operator.Node{Spec: n, In: []operator.RowType{in}, Key: r.input.KeyFields()}
	if n.Join != nil {
		r.node.In = append(r.node.In, in)
	}
	kind, err := operators.KindOf(n)
	r.check(err)
	r.node.Out, err = kind.Bind(n, r.node.In)
	r.check(err)
	r.open()
	return r
}

func (r *expiryRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *expiryRig) open() {
	kind, err := operators.KindOf(r.node.Spec)
	r.check(err)
	lane := operator.Lane{Store: r.disk.Resume(), Now: func() time.Time { return r.now.UTC() }}
	r.op, err = kind.Open(r.node, lane)
	r.check(err)
	r.expiry = operator.NewKeyExpiry(r.node, r.op, lane)
	if f, ok := r.op.(operator.EarlyFlusher); ok {
		r.disk.FlushEarly = func() error { return f.FlushEarly(r.out) }
	}
}

// One life has expiryRows rows with ascending times, and then one last row for each key. Half of the
// rows have the same key, which exceeds the row budget.
const expiryRows, expiryKeys = 570, 30

func (r *expiryRig) feed(start base.Time) {
	if r.untimed {
		r.now = start
	}
	var rows []optest.Row
	for i := range int64(expiryRows + expiryKeys) {
		key := i % 2 * (i / 2 % expiryKeys)
		if i >= expiryRows {
			key = i - expiryRows
		}
		values := []any{key, i, 0.0, fmt.Sprint("value ", i)}
		if rows = append(rows, optest.Row{Time: int64(start) + min(i, expiryRows), Vals: values}); len(rows) < 60 {
			continue
		}
		for in := range r.node.In {
			b := r.input.Batch(rows, nil)
			if r.untimed {
				b.Times = nil
			}
			if r.expiry != nil {
				r.check(r.expiry.Touch(b, r.out))
			}
			r.check(r.op.Batch(in, b, r.out))
			r.check(r.disk.Store.Reclaim())
		}
		rows = nil
	}
}

func (r *expiryRig) advance(now base.Time) {
	r.now = now
	r.check(r.op.Watermark(now, r.out))
	if r.expiry == nil {
		return
	}
	r.check(r.expiry.Watermark(now, r.out))
	if at, ok := r.expiry.NextTick(); ok && r.expiry.Ticks() && at <= now {
		r.check(r.expiry.Tick(now, r.out))
	}
}

func (r *expiryRig) checkpoint() {
	if f, ok := r.op.(operator.Flusher); ok {
		r.check(f.Flush(r.out))
	}
	r.disk.Freeze(r.now)()
}

// live feeds the rows from a time on, and lets them expire.
func (r *expiryRig) live(start base.Time) {
	r.feed(start)
	ttl := base.Time(r.ttl.Microseconds())
	last, gone := start+expiryRows+ttl, start+expiryRows+ttl+1
	if r.untimed {
		last, gone = start+ttl, start+ttl+ttl/8
	}
	if r.expiry == nil { // the rows of a join leave the bucket with their period
		gone += ttl / 4
	}
	r.advance(last)
	if r.restarts {
		r.checkpoint()
		if r.disk.LiveRows() == 0 {
			r.t.Fatal("the state was dropped before its TTL had passed")
		}
		r.disk.Repartition(2 + int(start/hour))
		r.open()
	}
	r.advance(gone)
	r.checkpoint()
	if rows := r.disk.LiveRows(); rows != 0 {
		r.t.Errorf("%d rows are stored after the TTL", rows)
	}
}

func TestTTLForgetsNothingAtTheEndOfInput(t *testing.T) {
	for _, name := range []string{"aggregates", "first", "join"} {
		r := newExpiryRig(t, forgetful()[name], expiryMode{ttl: time.Hour})
		r.feed(0)
		r.advance(expiryRows + 1)
		r.checkpoint()
		before := r.disk.LiveRows()
		r.advance(base.EndOfTime)
		r.checkpoint()
		if after := r.disk.LiveRows(); after != before || after == 0 {
			t.Errorf("%s: %d of %d rows are left", name, after, before)
		}
	}
}
