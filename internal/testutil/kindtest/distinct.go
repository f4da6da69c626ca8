package kindtest

import (
	"time"

	"github.com/sabot-stream/sabot"
)

// distinctRow is a changelog row of distinctSample.
type distinctRow struct {
	Key         string
	N, Sum, Few int64
	Op          string
}

// distinctSample covers integer sets, which are stored as one delta per checkpoint.
var distinctSample = withResults(Sample{
	Name: " of distinct integers",
	Add: func(rows *sabot.Stream) *sabot.Stream {
		return rows.KeyBy("key").Aggregate(Operator,
			sabot.CountDistinct("value").As("n"),
			sabot.SumDistinct("value").As("sum"),
			sabot.CountDistinct("value").Where(sabot.Col("note").Lt("note 3")).As("few"),
		).Changes()
	},
	Table:  Operator + ".distinct.0",
	Column: "value",
	Stored: func(rows []Row, _ time.Time) int64 { return distinctValues(rows)[0].Sum },
}, distinctValues, materialize(func(d *distinctRow) *string { return &d.Op }))

func distinctValues(rows []Row) []distinctRow {
	d, some, all := distinctRow{Key: rows[0].Key}, map[int64]bool{}, map[int64]bool{}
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
	return []distinctRow{d}
}
