package kindtest

import (
	"time"

	"github.com/sabot-stream/sabot"
)

// duringSample keeps the top rows with even values for centuries. The periods of the others are over.
var duringSample = withResults(Sample{
	Add: func(rows *sabot.Stream) *sabot.Stream {
		until := sabot.If(sabot.Col("value").Mod(2).Eq(0), time.Unix(1<<33, 0), time.Unix(1, 0))
		return best(rows, "best").Add(sabot.Lit(time.Unix(0, 0)).As("from"), until.As("until")).KeyBy("key").
			During(Operator, "from", "until").Drop("from", "until").Changes()
	},
	Table:  Operator,
	Column: "copies",
	Stored: func(rows []Row, _ time.Time) int64 { return int64(len(evenPlaces(rows))) },
}, evenPlaces, materialize(func(c *placeChange) *string { return &c.Op }))

func evenPlaces(rows []Row) (out []placeChange) {
	for _, p := range placesOf(rows) {
		if p.Value%2 == 0 {
			out = append(out, placeChange{p.Key, p.At, p.Value, p.Note, p.Place, ""})
		}
	}
	return out
}
