package kindtest

import (
	"cmp"
	"slices"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/outline"
)

// rise is a row together with the following rows that each have a greater value.
type rise struct {
	Key, Note string
	Rows      int64
}

func risesBy(order ...plan.Order) plan.MatchSpec {
	up := plan.Pattern{Variable: "up", Repeat: &plan.Quantifier{}}
	return plan.MatchSpec{
		By:       order,
		Pattern:  plan.Pattern{Sequence: []plan.Pattern{{Variable: "low"}, up}},
		Define:   []plan.Expr{sabot.Col("value").Gt(sabot.Col("before")).As("up")},
		Operands: []plan.MatchValue{{Agg: sabot.LastValue("value").As("before"), Prev: 1}},
		Measures: []plan.MatchValue{{Agg: sabot.FirstValue("note").As("note")}, {Agg: sabot.Count().As("rows")}},
	}
}

func rises(rows []Row) (out []rise) {
	for i, r := range rows {
		if i == 0 || r.Value <= rows[i-1].Value {
			out = append(out, rise{Key: r.Key, Note: r.Note})
		}
		out[len(out)-1].Rows++
	}
	return out
}

// matchSample searches backward in time, so new rows revise its matches.
var matchSample = withLargeKey(withResults(Sample{
	Add: func(rows *sabot.Stream) *sabot.Stream {
		return AddMatch(rows.KeyBy("key"), Operator, risesBy(plan.Order{Column: "at", Descending: true})).Final("final")
	},
	Late:   true,
	Table:  Operator,
	Column: "value",
	Stored: overSample.Stored,
}, func(rows []Row) []rise {
	rows = inTotalOrder(rows)
	slices.SortStableFunc(rows, func(a, b Row) int { return b.At.Compare(a.At) })
	return rises(rows)
}, nil))

// withLargeKey moves a tenth of a sample's input to one key, for state that only large keys have.
func withLargeKey(inner Sample) Sample {
	s, moves := inner, func(r Row) bool { return r.Value%10 == 0 }
	s.Add = func(rows *sabot.Stream) *sabot.Stream {
		key := sabot.If(sabot.Col("value").Mod(10).Eq(0), "large", sabot.Col("key")).As("key")
		return inner.Add(rows.Select(sabot.Col("at"), key, sabot.Col("value"), sabot.Col("note")))
	}
	s.Stored = func(rows []Row, watermark time.Time) int64 {
		return inner.Stored(slices.DeleteFunc(slices.Clone(rows), moves), watermark)
	}
	s.Check = func(rows []Row, outputs []any) error {
		rows = slices.Clone(rows)
		for i, r := range rows {
			if moves(r) {
				rows[i].Key = "large"
			}
		}
		return inner.Check(rows, outputs)
	}
	return s
}

// appendOnlyMatchSample always has an undecided match for each key.
var appendOnlyMatchSample = withResults(Sample{
	Name:   " with append-only output",
	Add:    func(rows *sabot.Stream) *sabot.Stream { return AddMatch(rows.KeyBy("key"), Operator, risesBy()) },
	Table:  Operator + ".keys",
	Column: "received",
	Stored: appendOnlyOverSample.Stored,
}, func(rows []Row) []rise { return rises(inTotalOrder(rows)) }, nil)

// AddMatch adds the operator of MATCH_RECOGNIZE, for which package sabot has no method.
func AddMatch(rows *sabot.Keyed, name string, spec plan.MatchSpec) *sabot.Stream {
	return (*sabot.Stream)((*outline.Stream)(rows.Stream()).Then(plan.Named{Name: name, Spec: spec}))
}

// inTotalOrder breaks ties by value, because these samples add no column for the order of arrival.
func inTotalOrder(rows []Row) []Row {
	return slices.SortedFunc(slices.Values(rows), func(a, b Row) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Value, b.Value), cmp.Compare(a.Note, b.Note))
	})
}
