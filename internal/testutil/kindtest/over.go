package kindtest

import (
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
		return rows.KeyBy("key").
			Over(Operator, sabot.RowsBefore(rowsBefore).Changelog(), sabot.Sum("value").As("sum")).Final("final")
	},
	Late:   true,
	Table:  Operator,
	Column: "value",
	Stored: func(rows []Row, _ time.Time) (sum int64) {
		for _, r := range rows {
			sum += r.Value
		}
		return sum
	},
}, func(rows []Row) (out []recent) {
	for i, r := range rows {
		x := recent{r.Key, r.At, r.Value, r.Note, 0}
		for _, b := range rows[max(0, i-rowsBefore) : i+1] {
			x.Sum += b.Value
		}
		out = append(out, x)
	}
	return out
}, nil)

// neighbors is a row with the results of window functions.
type neighbors struct {
	Key, Note                        string
	Number, Step, Next, First, Total int64
}

// appendOnlyOverSample has rows that wait for their successor, and a running total.
var appendOnlyOverSample = withResults(Sample{
	Name: " with append-only output",
	Add: func(rows *sabot.Stream) *sabot.Stream {
		return rows.KeyBy("key").Over(Operator, sabot.AllBefore(),
			sabot.RowNumber().As("number"),
			sabot.Compute(sabot.Col("value").Sub(sabot.Lag("value", 1).Or(0).Expr())).As("step"),
			sabot.Lead("value", 1).Or(-1).As("next"),
			sabot.FirstValue("value").As("first"),
			sabot.Sum("value").As("total"))
	},
	Table:  Operator + ".keys",
	Column: "received",
	Stored: func(rows []Row, _ time.Time) int64 { return int64(len(rows)) },
}, func(rows []Row) (out []neighbors) {
	var previous, total int64
	for i, r := range rows {
		total += r.Value
		if i > 0 {
			out[i-1].Next, previous = r.Value, rows[i-1].Value
		}
		out = append(out, neighbors{r.Key, r.Note, int64(i + 1), r.Value - previous, -1, rows[0].Value, total})
	}
	return out
}, nil)
