package kindtest

import (
	"time"

	"github.com/sabot-stream/sabot"
)

// joinedRow is a row with a matching even-valued row, if it has one.
type joinedRow struct {
	Key   string
	Value int64
	Note  string
	Even  int64  // -1 if unmatched
	Other string // the match's note
}

const (
	joinBefore = 2 * time.Minute
	joinAfter  = 10 * time.Minute
)

// joinSample is a left outer interval self-join. Unmatched rows are emitted when their interval
// closes.
var joinSample = withResults(Sample{
	Add: func(rows *sabot.Stream) *sabot.Stream {
		even := rows.Filter(sabot.Col("value").Mod(2).Eq(0))
		return rows.KeyBy("key").LeftJoin(Operator, even.KeyBy("key"), sabot.Names("a", "b"),
			sabot.Between(joinBefore, joinAfter),
			sabot.Columns(sabot.Col("key"), sabot.Col("a.value"), sabot.Col("a.note"),
				sabot.Coalesce(sabot.Col("b.value"), -1).As("even"), sabot.Coalesce(sabot.Col("b.note"), "none").As("other")))
	},
	Table:  Operator + ".left",
	Column: "value",
	Stored: func(rows []Row, watermark time.Time) (sum int64) {
		for _, r := range rows {
			if !r.At.Add(joinAfter).Before(watermark) {
				sum += r.Value
			}
		}
		return sum
	},
}, wantJoined, nil)

func wantJoined(rows []Row) (out []joinedRow) {
	for _, a := range rows {
		unmatched := true
		for _, b := range rows {
			if d := b.At.Sub(a.At); b.Value%2 == 0 && d >= -joinBefore && d <= joinAfter {
				out = append(out, joinedRow{a.Key, a.Value, a.Note, b.Value, b.Note})
				unmatched = false
			}
		}
		if unmatched {
			out = append(out, joinedRow{a.Key, a.Value, a.Note, -1, "none"})
		}
	}
	return out
}
