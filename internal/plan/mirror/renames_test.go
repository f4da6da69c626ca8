package mirror

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/plan"
)

// listingOf parses tables such as "1=t 1=a 2=b, 2=u 1=c", in which each name follows its id.
func listingOf(text string) (m plan.Mirror) {
	for table := range strings.SplitSeq(text, ",") {
		words := strings.Fields(table)
		var t plan.MirrorTable
		t.ID, t.Table, _ = strings.Cut(words[0], "=")
		for _, word := range words[1:] {
			id, name, _ := strings.Cut(word, "=")
			t.ColumnIDs, t.Columns = append(t.ColumnIDs, id), append(t.Columns, name)
		}
		m.Tables = append(m.Tables, t)
	}
	return m
}

// A statement is created on the table t with the columns a and b. Each case has the later listings,
// the table that the statement then reads, and the names by which it knows the columns.
func TestAStatementKeepsItsNames(t *testing.T) {
	for name, c := range map[string]struct{ listings, table, columns string }{
		"exchanged columns": {"1=t 1=b 2=a", "t", "a b"},
		"renamed twice":     {"1=u 1=x 2=b; 1=v 1=y 2=b", "v", "a b"},
		"reused name":       {"1=t 1=x 2=b 3=a 4=c", "t", "a b  "},
		"replaced column":   {"1=t 1=x 2=b 3=a; 1=t 2=b 3=a", "t", "b a"},
		"namesake":          {"2=t 1=a, 1=u 1=a 2=b 3=c", "u", "a b "},
		"online migration":  {"1=t 1=a 2=b, 2=new 1=a; 1=old 1=a 2=b, 2=t 1=a; 2=t 1=a", "t", "a"},
		"restored dump":     {"1=u 1=x 2=b; 7=u 5=x 6=b", "u", "a b"},
	} {
		stored := &plan.Plan{Mirrors: []plan.Mirror{listingOf("1=t 1=a 2=b")}}
		e := stored.NextEdition()
		stored.Script = plan.Script{{Client: plan.Client{Request: "r", Edition: e}}}
		for text := range strings.SplitSeq(c.listings, ";") {
			now := listingOf(text)
			TraceNames(&now, stored)
			stored.Mirrors[0] = now
		}
		_, current := stored.Mirrors[0].CurrentName(e, "", "t")
		table, _ := Find(stored.Mirrors[0], "", current)
		if columns := strings.Join(table.ColumnsIn(e, table.Columns), " "); current != c.table || columns != c.columns {
			t.Errorf("%s: got %s(%s), want %s(%s)", name, current, columns, c.table, c.columns)
		}
		if stored.HasNewNames(stored.NextEdition()) {
			t.Errorf("%s: a new statement would see former names", name)
		}
	}
}
