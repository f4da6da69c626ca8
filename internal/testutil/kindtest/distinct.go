package kindtest

import (
	"time"

	"github.com/sabot-stream/sabot"
)

// different is the number and sum of a key's different values, or a change of them.
type different struct {
	Key         string
	N, Sum, Few int64
	Op          string
}

// distinctSample has sets of integers, which state holds as the changes of each checkpoint.
var distinctSample = withResults(Sample{
	Name: " of distinct integers",
	Add: func(rows *sabot.Stream) *sabot.Stream {
		return rows.KeyBy("key").Aggregate(Operator,
			sabot.CountDistinct("value").As("n"),
			sabot.SumDistinct("value").As("sum"),
			sabot.CountDistinct("value").Where(sabot.Col("note").Lt("note 3")).As("few"),
		).Changes()
	},
	Table:  Operator + ".distinct.value",
	Column: "value",
	Stored: func(rows []Row, _ time.Time) int64 { return differentValues(rows)[0].Sum },
}, differentValues, remains(func(d *different) *string { return &d.Op }))

func differentValues(rows []Row) []different {
	d, some, all := different{Key: rows[0].Key}, map[int64]bool{}, map[int64]bool{}
	for _, r := range rows {
		if !all[r.Value] {
			d.N, d.Sum = d.N+1, d.Sum+r.Value
		}
		all[r.Value] = true
		if r.Note < "note 3" {
			some[r.Value] = true
		}
	}
	d.Few = int64(len(some))
	return []different{d}
}
