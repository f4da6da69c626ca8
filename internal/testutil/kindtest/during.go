package kindtest

import (
	"time"

	"github.com/sabot-stream/sabot"
)

type valueChange struct {
	Key   string
	At    time.Time
	Value int64
	Op    string
}

// duringSample keeps the even values for centuries. The periods of the others are over.
var duringSample = withResults(Sample{
	Add: func(rows *sabot.Stream) *sabot.Stream {
		until := sabot.If(sabot.Col("value").Mod(2).Eq(0), time.Unix(1<<35, 0), time.Unix(1, 0))
		return rows.Add(sabot.Lit(time.Unix(0, 0)).As("from"), until.As("until")).KeyBy("key").
			During(Operator, "from", "until").Drop("from", "until").Changes()
	},
	Table:  Operator,
	Column: "copies",
	Stored: func(rows []Row, _ time.Time) int64 { return int64(len(evenValues(rows))) },
}, evenValues, materialize(func(c *valueChange) *string { return &c.Op }))

func evenValues(rows []Row) (out []valueChange) {
	for _, r := range rows {
		if r.Value%2 == 0 {
			out = append(out, valueChange{r.Key, r.At, r.Value, ""})
		}
	}
	return out
}
