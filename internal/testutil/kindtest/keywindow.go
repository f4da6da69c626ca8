package kindtest

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot"
)

// part is the result of one of the windows that partition a key's rows.
type part struct {
	Key                    string
	WindowStart, WindowEnd time.Time
	N, Sum                 int64
}

// clockSample uses processing-time windows that outlast the test, so each key fires once, at the
// end of input.
var clockSample = withResults(Sample{
	Add:    addParts(sabot.Tumbling(100 * 365 * 24 * time.Hour).ByClock()),
	Table:  Operator,
	Column: "n",
	Stored: func(rows []Row, _ time.Time) int64 { return int64(len(rows)) },
}, totalOf, func(published []part) ([]part, error) {
	return sumByKey(published, func(ps []part) error {
		if len(ps) > 1 {
			return fmt.Errorf("a key has %d results of one window: %+v", len(ps), ps)
		}
		return nil
	})
})

// countRows is the number of rows in the windows of countSample.
const countRows = 7

// countSample uses count windows, whose contents depend on the arrival order.
var countSample = withResults(Sample{
	Add:    addParts(sabot.CountWindow(countRows)),
	Table:  Operator,
	Column: "n",
	Stored: func(rows []Row, _ time.Time) int64 { return int64(len(rows) % countRows) },
}, totalOf, func(published []part) ([]part, error) {
	return sumByKey(published, func(ps []part) error {
		short := 0
		for _, p := range ps {
			if p.N != countRows {
				short++
			}
		}
		if short > 1 {
			return fmt.Errorf("a key has %d windows of fewer than %d rows: %+v", short, countRows, ps)
		}
		return nil
	})
})

func addParts(w sabot.Window) func(rows *sabot.Stream) *sabot.Stream {
	return func(rows *sabot.Stream) *sabot.Stream {
		return rows.KeyBy("key").Window(w).Aggregate(Operator, sabot.Count().As("n"), sabot.Sum("value").As("sum")).Stream
	}
}

// totalOf returns the sum of all results of a key.
func totalOf(rows []Row) []part {
	p := part{Key: rows[0].Key, N: int64(len(rows))}
	for _, r := range rows {
		p.Sum += r.Value
	}
	return []part{p}
}

// sumByKey checks each key's results and returns their totals.
func sumByKey(published []part, check func([]part) error) (out []part, err error) {
	byKey := map[string][]part{}
	for _, p := range published {
		byKey[p.Key] = append(byKey[p.Key], p)
	}
	for key, all := range byKey {
		if err := check(all); err != nil {
			return nil, err
		}
		sum := part{Key: key}
		for _, p := range all {
			sum.N, sum.Sum = sum.N+p.N, sum.Sum+p.Sum
		}
		out = append(out, sum)
	}
	return out, nil
}
