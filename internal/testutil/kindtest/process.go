package kindtest

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot"
)

// quarter is the output of the process function for a key and a quarter of an hour.
type quarter struct {
	Key           string
	From          time.Time
	Sum, Total, N int64
	Range         string
	Last          string // the sums of the last one to three quarters
	Days          int64  // days with rows; always 1
}

// span is a state value of a custom Go type.
type span struct{ Least, Most int64 }

const quarterSpan = 15 * time.Minute

// forever is a TTL that never expires during a test.
const forever = 100 * 365 * 24 * time.Hour

// processSample has a process function with state and timers of every kind.
var processSample = withResults(Sample{
	Add: func(rows *sabot.Stream) *sabot.Stream {
		return sabot.Process(rows.KeyBy("key"), Operator, quarters)
	},
	Table:  Operator,
	Column: "rows",
	Stored: func(rows []Row, _ time.Time) int64 { return int64(len(rows)) },
}, wantQuarters, nil)

// quarters sums the values of each quarter in a map. When a timer ends the quarter, it emits the
// sum together with values that it has kept since the first row.
func quarters(p *sabot.Proc[string, Row, quarter]) {
	rows := sabot.NewCounter(p, "rows")
	totals := sabot.NewMap[time.Time, int64](p, "sums", sabot.TTL(forever))
	days := sabot.NewMap[string, bool](p, "days", sabot.TTL(forever), sabot.TTLClock(sabot.ByProcessingTime))
	total := sabot.NewValue[int64](p, "total", sabot.TTL(forever), sabot.TTLClock(sabot.ByProcessingTime))
	around := sabot.NewValue[span](p, "range", sabot.TTL(forever))
	n := sabot.NewCounter(p, "n")
	last := sabot.NewList[int64](p, "last")
	never := p.Timer("never", sabot.ByProcessingTime, func(time.Time) error { return nil })
	over := p.Timer("over", sabot.ByEventTime, func(at time.Time) error {
		from := at.Add(time.Microsecond - quarterSpan)
		sum, _ := totals.Get(from)
		totals.Remove(from)
		before, _ := total.Get()
		total.Put(before + sum)
		n.Inc()
		r, ok := around.Get()
		if !ok {
			r = span{sum, sum}
		}
		r = span{min(r.Least, sum), max(r.Most, sum)}
		around.Put(r)
		if last.Len() == 3 {
			last.Clear()
		}
		last.Append(sum)
		var totals []int64
		for _, sum := range last.All() {
			totals = append(totals, sum)
		}
		p.Emit(quarter{p.Key(), from, sum, before + sum, n.Get(), fmt.Sprint(r), fmt.Sprint(totals), int64(days.Len())})
		return nil
	})
	p.OnRow(func(r Row) error {
		from := r.At.Truncate(quarterSpan)
		sum, _ := totals.Get(from)
		totals.Put(from, sum+r.Value)
		days.Put(r.At.Format(time.DateOnly), true)
		rows.Inc()
		over.Set(from.Add(quarterSpan - time.Microsecond))
		never.Set(time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC))
		return nil
	})
}

// wantQuarters returns the output of quarters for the rows of a key.
func wantQuarters(rows []Row) (out []quarter) {
	totals := map[time.Time]int64{}
	var order []time.Time
	for _, r := range rows {
		from := r.At.Truncate(quarterSpan)
		if _, ok := totals[from]; !ok {
			order = append(order, from)
		}
		totals[from] += r.Value
	}
	total, last, around := int64(0), []int64{}, span{1 << 62, 0}
	for i, from := range order {
		sum := totals[from]
		total += sum
		if len(last) == 3 {
			last = nil
		}
		last = append(last, sum)
		around = span{min(around.Least, sum), max(around.Most, sum)}
		out = append(out, quarter{rows[0].Key, from, sum, total, int64(i + 1), fmt.Sprint(around), fmt.Sprint(last), 1})
	}
	return out
}
