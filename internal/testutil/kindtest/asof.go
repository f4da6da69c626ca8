package kindtest

import (
	"time"

	"github.com/sabot-stream/sabot"
)

// asOfAge is the maximum age of a match.
const asOfAge = 8 * time.Minute

// asOfSample joins each row with its key's latest even-valued row at or before the same time.
var asOfSample = withResults(Sample{
	Add: func(rows *sabot.Stream) *sabot.Stream {
		even := rows.Filter(sabot.Col("value").Mod(2).Eq(0))
		return rows.KeyBy("key").LeftAsOfJoin(Operator, even.KeyBy("key"), sabot.Names("a", "b"), sabot.Within(asOfAge),
			sabot.Columns(sabot.Col("key"), sabot.Col("a.value"), sabot.Col("a.note"),
				sabot.Coalesce(sabot.Col("b.value"), -1).As("even"), sabot.Coalesce(sabot.Col("b.note"), "none").As("other")))
	},
	Table:  Operator + ".left",
	Column: "value",
	Stored: func(rows []Row, watermark time.Time) (sum int64) {
		for _, r := range rows {
			if !r.At.Before(watermark) {
				sum += r.Value
			}
		}
		return sum
	},
}, func(rows []Row) (out []joinedRow) {
	for _, a := range rows {
		match := Row{Value: -1, Note: "none"}
		for _, b := range rows {
			d := a.At.Sub(b.At)
			if b.Value%2 != 0 || d < 0 || d > asOfAge || b.At.Before(match.At) {
				continue
			}
			if b.At.After(match.At) || b.Value > match.Value || (b.Value == match.Value && b.Note > match.Note) {
				match = b
			}
		}
		out = append(out, joinedRow{a.Key, a.Value, a.Note, match.Value, match.Note})
	}
	return out
}, nil)
