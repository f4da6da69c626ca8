package sqlcmd

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// streams runs a script with --arrow, and returns the rows of each stream as text.
func streams(t *testing.T, script string) (results []string) {
	t.Helper()
	var out, errs bytes.Buffer
	if code := runWith(t.Context(), Process{Out: &out, Err: &errs}, "--arrow", "-c", script); code != 0 {
		t.Fatalf("exit code %d: %s", code, &errs)
	}
	for out.Len() > 0 {
		r, err := ipc.NewReader(&out)
		if err != nil {
			t.Fatal(err)
		}
		var rows strings.Builder
		for r.Next() {
			for i := range int(r.RecordBatch().NumRows()) {
				for _, c := range r.RecordBatch().Columns() {
					rows.WriteString(c.ValueStr(i) + ";")
				}
				rows.WriteString("\n")
			}
		}
		if r.Err() != nil {
			t.Fatal(r.Err())
		}
		results = append(results, rows.String())
	}
	return results
}

func TestEachQueryIsAnArrowStream(t *testing.T) {
	got := streams(t, "create table t (a int); table t; select 1, 'x', null, 1 / 4.0; select")
	if want := `["" "1;x;(null);0.25000000000000000000;\n" "\n"]`; fmt.Sprintf("%q", got) != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

// OFFSET passes on a slice of a batch, whose buffers begin with other rows.
func TestArrowOfASlice(t *testing.T) {
	for _, d := range types.All() {
		if types.ForeignName(d.Type) != "" || types.Collation(d.Type) != "" || d.Layout == types.Uint {
			continue // SQL has no name for it, or needs a declaration
		}
		var rows []string
		for i, sample := range d.Samples {
			v, _ := types.Parse(d.Type, sample)
			text := strings.ReplaceAll(string(session.AppendText(nil, d.Type, v)), "'", "''")
			if fitsArrow(d.Type, text) && !strings.Contains(text, "\x00") {
				rows = append(rows, fmt.Sprintf("(%d, '%s'::%s), (%[1]d.5, null)", i, text, session.TypeName(d.Type)))
			}
		}
		query := "select x, row(i, x), case when i <> 1 then array[row(x)] end from (values " +
			strings.Join(rows, ", ") + ") as v(i, x) order by i"
		got := streams(t, query+";"+query+" offset 1 limit 3")
		if want := strings.Join(strings.SplitAfter(got[0], ";\n")[1:4], ""); got[1] != want {
			t.Errorf("%s: got\n%swant\n%s", d.Name, got[1], want)
		}
	}
}

// fitsArrow reports whether a value is anything but one of the extremes of numeric, which no decimal can hold.
func fitsArrow(t arrow.DataType, text string) bool {
	return !types.IsBigNumeric(t) || (len(text) < 10 && !strings.ContainsAny(text, "IN"))
}
