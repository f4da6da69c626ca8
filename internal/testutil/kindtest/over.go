package kindtest

import (
	"cmp"
	"slices"
	"time"

	"github.com/sabot-stream/sabot"
)

// recent is a row with its moving sum.
type recent struct {
	Key   string
	At    time.Time
	Value int64
	Note  string
	Sum   int64
}

const rowsBefore = 2

// overSample computes a moving sum over three rows, which late rows revise.
var overSample = withResults(Sample{
	Add: func(rows *sabot.Stream) *sabot.Stream {
		return rows.KeyBy("key").Over(Operator, sabot.RowsBefore(rowsBefore), sabot.Sum("value").As("sum")).Final("final")
	},
	Late:   true,
	Table:  Operator,
	Column: "value",
	Stored: func(rows []Row, _ time.Time) (sum int64) {
		seen := map[Row]bool{}
		for _, r := range rows {
			if !seen[r] { // duplicates are stored once, with a count
				sum += r.Value
			}
			seen[r] = true
		}
		return sum
	},
}, func(rows []Row) (out []recent) {
	rows = slices.Clone(rows)
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Value, b.Value), cmp.Compare(a.Note, b.Note))
	})
	for i, r := range rows {
		x := recent{r.Key, r.At, r.Value, r.Note, 0}
		for _, b := range rows[max(0, i-rowsBefore) : i+1] {
			x.Sum += b.Value
		}
		out = append(out, x)
	}
	return out
}, nil)
