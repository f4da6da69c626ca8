package kindtest

import (
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
)

// total is a changelog row of aggregateSample.
type total struct {
	Key                        string
	N, Sum, Notes, Even, Least int64
	Results                    int64 // distinct sums; always 1
	Op                         string
}

// aggregateSample chains two aggregations on the same key. Retractions cancel out only if the state
// of both is correct.
var aggregateSample = withResults(Sample{
	Add: func(rows *sabot.Stream) *sabot.Stream {
		even := sabot.Col("value").Mod(2).Eq(0)
		return rows.KeyBy("key").Aggregate("each",
			sabot.Count().As("n"),
			sabot.Sum("value").As("sum"),
			sabot.CountDistinct("note").As("notes"),
			sabot.CountDistinct("note").Where(even).As("even"),
			sabot.Min("value").As("least"),
		).KeyBy("key").Aggregate(Operator,
			sabot.Sum("n").As("n"),
			sabot.Max("sum").As("sum"),
			sabot.ArgMin("notes", "n").As("notes"),
			sabot.Avg("even").As("mean"),
			sabot.Min("least").As("least"),
			sabot.CountDistinct("sum").As("results"),
		).Select(
			sabot.Col("key"), sabot.Col("n"), sabot.Col("sum"), sabot.Col("notes"),
			sabot.Cast(sabot.Col("mean"), arrow.PrimitiveTypes.Int64).As("even"), sabot.Col("least"), sabot.Col("results"),
		).Changes()
	},
	Table:  Operator,
	Column: "n",
	Stored: func(rows []Row, _ time.Time) int64 { return int64(len(rows)) },
}, wantTotals, materialize(func(t *total) *string { return &t.Op }))

// wantTotals returns the result for the rows of a key.
func wantTotals(rows []Row) []total {
	t := total{Key: rows[0].Key, Least: rows[0].Value, Results: 1}
	notes, even := map[string]bool{}, map[string]bool{}
	for _, r := range rows {
		t.N++
		t.Sum += r.Value
		t.Least = min(t.Least, r.Value)
		notes[r.Note] = true
		if r.Value%2 == 0 {
			even[r.Note] = true
		}
	}
	t.Notes, t.Even = int64(len(notes)), int64(len(even))
	return []total{t}
}

// materialize returns a function that applies a changelog and returns the remaining rows. op
// returns a row's change kind field, which is cleared.
func materialize[T comparable](op func(*T) *string) func(published []T) ([]T, error) {
	return func(published []T) (out []T, err error) {
		n := map[T]int{}
		for _, c := range published {
			change := 1
			if *op(&c) != "insert" {
				change = -1
			}
			*op(&c) = ""
			n[c] += change
		}
		for t, times := range n {
			if times < 0 || times > 1 {
				return nil, fmt.Errorf("the result %+v was inserted %d times more often than deleted", t, times)
			}
			if times == 1 {
				out = append(out, t)
			}
		}
		if len(out) == len(published) {
			return nil, fmt.Errorf("no result has changed, so the sample proves nothing")
		}
		return out, nil
	}
}
