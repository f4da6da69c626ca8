package kindtest

import (
	"time"

	"github.com/sabot-stream/sabot"
)

// couple is a row with a later or slightly earlier one of the same key whose value is even, if there is
// any.
type couple struct {
	Key   string
	Value int64
	Note  string
	Even  int64  // -1: there is none
	Other string // its note
}

const (
	coupleBefore = 2 * time.Minute
	coupleAfter  = 10 * time.Minute
)

// joinSample joins the rows with some of them. Those without a match come when their time has passed.
var joinSample = withResults(Sample{
	Add: func(rows *sabot.Stream) *sabot.Stream {
		even := rows.Filter(sabot.Col("value").Mod(2).Eq(0))
		return rows.KeyBy("key").LeftJoin(Operator, even.KeyBy("key"), sabot.Names("a", "b"),
			sabot.Between(coupleBefore, coupleAfter),
			sabot.Columns(sabot.Col("key"), sabot.Col("a.value"), sabot.Col("a.note"),
				sabot.Coalesce(sabot.Col("b.value"), -1).As("even"), sabot.Coalesce(sabot.Col("b.note"), "none").As("other")))
	},
	Table:  Operator + ".left",
	Column: "value",
	Stored: func(rows []Row, low time.Time) (sum int64) {
		for _, r := range rows {
			if !r.At.Add(coupleAfter).Before(low) {
				sum += r.Value
			}
		}
		return sum
	},
}, couples, func(published []couple) ([]couple, error) { return published, nil })

func couples(rows []Row) (out []couple) {
	for _, a := range rows {
		alone := true
		for _, b := range rows {
			if d := b.At.Sub(a.At); b.Value%2 == 0 && d >= -coupleBefore && d <= coupleAfter {
				out = append(out, couple{a.Key, a.Value, a.Note, b.Value, b.Note})
				alone = false
			}
		}
		if alone {
			out = append(out, couple{a.Key, a.Value, a.Note, -1, "none"})
		}
	}
	return out
}
