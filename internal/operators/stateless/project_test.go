package stateless

import (
	"fmt"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// A projection returns the selected rows and rejects a row if an expression fails on it. This holds
// whether it applies the selection before or after evaluation.
func TestProjectOfSelectedRows(t *testing.T) {
	in := arrow.NewSchema([]arrow.Field{{Name: "text", Type: arrow.BinaryTypes.String}, {Name: "n", Type: types.Int64}}, nil)
	out := arrow.NewSchema([]arrow.Field{{Name: "q", Type: types.Int64}, {Name: "n", Type: types.Int64}}, nil)
	p, err := NewProject([]sabot.Expr{sabot.Lit(100).Div(sabot.Col("n").Mod(7)).As("q"), sabot.Col("n")}, in, out, nil)
	if err != nil {
		t.Fatal(err)
	}
	var rows []optest.Row
	for n := range 100 {
		rows = append(rows, optest.Row{Vals: []any{fmt.Sprint("row ", n), int64(n)}})
	}
	for _, step := range []int{1, 2, 3, 7, 50} {
		b := optest.NewFeed(t, in, 1).Batch(rows, nil)
		var want, dead []string
		for n := 0; n < len(rows); n += step {
			b.Sel = append(b.Sel, int32(n))
			if n%7 == 0 {
				dead = append(dead, fmt.Sprint(rows[n].Vals))
			} else {
				want = append(want, fmt.Sprint([]any{int64(100 / (n % 7)), int64(n)}))
			}
		}
		got := &optest.Recorder{T: t}
		if err := p.Batch(0, b, got); err != nil {
			t.Fatal(err)
		}
		at := fmt.Sprintf("every %d. row", step)
		optest.Same(t, at, lines(got.Rows), want)
		optest.Same(t, at+", refused", lines(got.DeadRows), dead)
	}
}

func lines(rows []optest.Row) (out []string) {
	for _, r := range rows {
		out = append(out, fmt.Sprint(r.Vals))
	}
	return out
}
