package kindtest

import (
	"fmt"
	"hash/fnv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
)

// typed has a column for each supported kind of Go type.
type typed struct {
	Key     string
	At      time.Time
	Value   int64
	Narrow  int8
	Natural uint64
	Share   float32
	Ratio   float64
	Even    *bool // nil if the value is not even
	Raw     []byte
}

// bufferedRow is the process function's input. Price is a decimal column, and Day a date column.
type bufferedRow struct {
	Value   int64
	Narrow  int8
	Natural uint64
	Share   float32
	Ratio   float64
	Even    *bool
	Raw     []byte
	Price   string
	Day     time.Time
}

// step is the output for one row. Chain is a hash chain over the key's earlier rows and timers.
type step struct {
	Key      string
	At       time.Time
	N, Chain int64
}

// orderedSample has a process function that gets rows in time order.
var orderedSample = withResults(Sample{
	Name: " in time order",
	Add: func(rows *sabot.Stream) *sabot.Stream {
		all := sabot.Map(rows, "types", func(r Row) (typed, error) { return typedOf(r), nil })
		return sabot.Process(all.Select(sabot.Col("key"), sabot.Col("value"), sabot.Col("narrow"), sabot.Col("natural"),
			sabot.Col("share"), sabot.Col("ratio"), sabot.Col("even"), sabot.Col("raw"),
			sabot.Cast(sabot.Col("value"), &arrow.Decimal128Type{Precision: 12, Scale: 2}).As("price"),
			sabot.Cast(sabot.Col("at"), arrow.FixedWidthTypes.Date32).As("day")).KeyBy("key"),
			Operator, history, sabot.InTimeOrder())
	},
	Table:  Operator + ".waiting",
	Column: "copies",
	Stored: func(rows []Row, watermark time.Time) (n int64) {
		for _, r := range rows {
			if !r.At.Before(watermark) {
				n++
			}
		}
		return n
	},
}, wantHistory, nil)

func typedOf(r Row) typed {
	t := typed{
		Key:     r.Key,
		At:      r.At,
		Value:   r.Value,
		Narrow:  int8(r.Value % 100),
		Natural: 1<<63 + uint64(r.Value),
		Share:   -float32(r.Value) / 8,
		Ratio:   float64(r.Value) / 16,
		Raw:     []byte{byte(r.Value), 0, 1},
	}
	if even := r.Value%2 == 0; even {
		t.Even = &even
	}
	return t
}

// historySpan is the time between the timers of history.
const historySpan = time.Minute

// history hashes rows and timers in delivery order, so that any reordering changes the output.
func history(p *sabot.Proc[string, bufferedRow, step]) {
	n := sabot.NewCounter(p, "n")
	chain := sabot.NewValue[int64](p, "chain")
	link := func(text string) int64 {
		before, _ := chain.Get()
		chain.Put(linked(before, text))
		return linked(before, text)
	}
	tick := p.Timer("tick", sabot.ByEventTime, func(at time.Time) error {
		link(at.String())
		return nil
	})
	p.OnRow(func(r bufferedRow) error {
		n.Inc()
		tick.Set(p.Now().Truncate(historySpan).Add(historySpan))
		p.Emit(step{p.Key(), p.Now(), n.Get(), link(r.text())})
		return nil
	})
}

func (r bufferedRow) text() string {
	even := r.Even != nil && *r.Even
	r.Even = nil
	return fmt.Sprint(r, even)
}

func linked(before int64, text string) int64 {
	h := fnv.New64a()
	fmt.Fprint(h, before, text)
	return int64(h.Sum64())
}

// wantHistory returns the output of history for the rows of a key.
func wantHistory(rows []Row) (out []step) {
	chain := int64(0)
	var ticks []time.Time // ascending
	for i, r := range rows {
		for len(ticks) > 0 && ticks[0].Before(r.At) {
			chain, ticks = linked(chain, ticks[0].String()), ticks[1:]
		}
		t := typedOf(r)
		row := bufferedRow{t.Value, t.Narrow, t.Natural, t.Share, t.Ratio, t.Even, t.Raw, fmt.Sprintf("%d.00", r.Value),
			r.At.Truncate(24 * time.Hour)}
		chain = linked(chain, row.text())
		if next := r.At.Truncate(historySpan).Add(historySpan); len(ticks) == 0 || ticks[len(ticks)-1].Before(next) {
			ticks = append(ticks, next)
		}
		out = append(out, step{r.Key, r.At, int64(i + 1), chain})
	}
	return out
}
