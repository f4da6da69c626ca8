package kindtest

import (
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
)

// result is the result of a window with every aggregate function, over several types.
type result struct {
	Key                    string
	WindowStart, WindowEnd time.Time
	N, Sum, First, Least   int64
	Mean                   float64
	Greatest, Last         string // notes
	Paid, Dearest          string // decimals
	Pane                   int64
}

var aggregates = []sabot.Agg{
	sabot.Count().As("n"),
	sabot.Sum("value").As("sum"),
	sabot.First("value").As("first"),
	sabot.Min("value").As("least"),
	sabot.Avg("value").As("mean"),
	sabot.Max("note").As("greatest"),
	sabot.Last("note").As("last"),
	sabot.Sum("price").As("paid"),
	sabot.Max("price").As("dearest"),
}

// priced adds the column price, a decimal, and partitions the rows by key.
func priced(rows *sabot.Stream) *sabot.Keyed {
	price := sabot.Cast(sabot.Col("value"), &arrow.Decimal128Type{Precision: 12, Scale: 2})
	return rows.Select(sabot.Col("key"), sabot.Col("value"), sabot.Col("note"), price.As("price")).KeyBy("key")
}

// resultOf returns the result for the sorted rows of a window, without its bounds.
func resultOf(rows []Row) result {
	r := result{Key: rows[0].Key, Least: rows[0].Value}
	dearest, first, last := int64(0), rows[0], rows[len(rows)-1]
	for _, x := range rows {
		r.N++
		r.Sum += x.Value
		r.Least, r.Greatest, dearest = min(r.Least, x.Value), max(r.Greatest, x.Note), max(dearest, x.Value)
	}
	r.Mean, r.First, r.Last = float64(r.Sum)/float64(r.N), first.Value, last.Note
	r.Paid, r.Dearest = fmt.Sprintf("%d.00", r.Sum), fmt.Sprintf("%d.00", dearest)
	return r
}

const (
	hopSize     = 10 * time.Minute
	hopSlide    = 5 * time.Minute
	hopLateness = 2 * Tardiness
)

// windowSample has overlapping windows that late rows change after they have fired.
var windowSample = withResults(Sample{
	Add: func(rows *sabot.Stream) *sabot.Stream {
		return priced(rows).Window(sabot.Hopping(hopSize, hopSlide).Lateness(hopLateness)).
			Aggregate(Operator, aggregates...).Stream
	},
	Late:   true,
	Table:  Operator,
	Column: "n",
	Stored: func(rows []Row, watermark time.Time) (n int64) {
		for _, r := range rows {
			for _, end := range endsOf(r.At) {
				if end.Add(hopLateness).After(watermark) {
					n++
				}
			}
		}
		return n
	},
}, hops, lastFirings)

// endsOf returns the ends of the windows that contain a time.
func endsOf(at time.Time) (ends []time.Time) {
	for start := at.Truncate(hopSlide); start.After(at.Add(-hopSize)); start = start.Add(-hopSlide) {
		ends = append(ends, start.Add(hopSize))
	}
	return ends
}

// hops returns the final result of each of a key's windows, with firing number 0.
func hops(rows []Row) (out []result) {
	in := map[time.Time][]Row{}
	for _, r := range rows {
		for _, end := range endsOf(r.At) {
			in[end] = append(in[end], r)
		}
	}
	for end, rows := range in {
		r := resultOf(rows)
		r.WindowStart, r.WindowEnd = end.Add(-hopSize), end
		out = append(out, r)
	}
	return out
}

// lastFirings returns each window's last firing, with its number cleared. It checks that firings
// are numbered consecutively, and that late rows caused at least one.
func lastFirings(published []result) (out []result, err error) {
	type window struct {
		key string
		end time.Time
	}
	firings := map[window][]result{}
	for _, r := range published {
		w := window{r.Key, r.WindowEnd}
		firings[w] = append(firings[w], r)
	}
	for w, all := range firings {
		slices.SortFunc(all, func(a, b result) int { return int(a.Pane - b.Pane) })
		for i, r := range all {
			if r.Pane != int64(i) || (i > 0 && r.N <= all[i-1].N) {
				return nil, fmt.Errorf("the window of %v has the firings %+v", w, all)
			}
		}
		last := all[len(all)-1]
		last.Pane = 0
		out = append(out, last)
	}
	if len(out) == len(published) {
		return nil, fmt.Errorf("no window fired twice: the test needs late rows")
	}
	return out, nil
}
