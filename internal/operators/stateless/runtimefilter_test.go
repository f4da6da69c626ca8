package stateless

import (
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// As a runtime filter, a filter selects the rows that pass and the rows that raise an error.
func TestFilterAsRuntimeFilter(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "text", Type: arrow.BinaryTypes.String}, {Name: "n", Type: types.Int64}}, nil)
	rows := []optest.Row{{Vals: []any{"a", int64(1)}}, {Vals: []any{"b", int64(5)}}, {Vals: []any{"c", int64(9)}}}
	for _, c := range []struct {
		name string
		keep sabot.Expr
		want []int32
	}{
		{"some", sabot.Col("n").Gt(1), []int32{1, 2}},
		{"none", sabot.Col("n").Gt(9), nil},
		{"all, because one fails", sabot.Lit(10).Div(sabot.Col("n").Sub(5)).Gt(9), []int32{0, 1, 2}},
	} {
		f, err := NewFilter(c.keep, schema, nil)
		if err != nil {
			t.Fatal(err)
		}
		b := optest.NewFeed(t, schema, 1).Batch(rows, nil)
		reads := f.(operator.RuntimeFilter).FilterColumns()
		if !slices.Equal(reads, []int{1}) {
			t.Errorf("%s: it reads the columns %v", c.name, reads)
		}
		b.Cols[0] = nil
		if got := f.(operator.RuntimeFilter).Prefilter(b, nil); !slices.Equal(got, c.want) {
			t.Errorf("%s: rows %v, want %v", c.name, got, c.want)
		}
	}
}
