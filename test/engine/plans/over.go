package plans

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
)

// over adds window functions.
func (b *builder) over(x relation, _ int) (relation, bool) {
	if len(x.of(exact...)) == 0 {
		return x, false
	}
	if x.clock() && !x.changes && b.chance(2) {
		return b.appendOnlyOver(x), true
	}
	key := b.keyOrNone(x)
	of, partition := x.by(key)
	var frame sabot.Frame
	var window string
	ranged := x.clock() && b.chance(3)
	if ranged {
		frame, window, _ = b.timeFrame()
	} else {
		by, order := b.order(x, true)
		if x.clock() {
			order += ", t_"
		}
		frame, window = b.rowFrame(b.r.IntN(3))
		frame, window = frame.By(by...), order+" "+window
	}
	over := fmt.Sprintf(" over (%s order by %s)", partition, window)
	aggs, cols, sql := b.aggregates(x, over)
	a, col, call := b.windowFunction(x, !ranged, true)
	out := b.chosen(x, nil).placedBy(key)
	out.stream = of.Over(b.name("over"), frame.Changelog(), append(aggs, a)...)
	out.sql = b.query("select * replace (null::bigint as t_), %s, %s as %s from %s",
		strings.Join(sql, ", "), call+over, col.name, x.sql)
	out.cols = append(append(out.cols, cols...), col)
	return out, true
}

// appendOnlyOver adds window functions that wait for the watermark.
func (b *builder) appendOnlyOver(x relation) relation {
	key := b.keyOrNone(x)
	of, partition := x.by(key)
	frame, window, delay := b.timeFrame()
	if x.apart && b.chance(2) {
		frame, window = b.rowFrame(0)
		window, delay = "t_ "+window, 0
	}
	over := fmt.Sprintf(" over (%s order by %s)", partition, window)
	aggs, cols, sql := b.aggregates(x, over)
	a, col, call := b.windowFunction(x, x.apart, false)
	out := x.placedBy(key)
	out.waits, out.watermark = true, fmt.Sprintf("(%s::hugeint - %d)", x.watermark, delay)
	out.stream = of.Over(b.name("over"), frame, append(aggs, a)...)
	out.sql = b.query("select * from (select *, %s, %s as %s from %s) where %s",
		strings.Join(sql, ", "), call+over, col.name, x.sql, out.passed())
	out.cols = append(slices.Concat(x.cols, cols), col)
	return out
}

// timeFrame returns a range of event time, and how many microseconds it extends into the future.
func (b *builder) timeFrame() (f sabot.Frame, sql string, after int64) {
	before, after := b.r.Int64N(9)*second, b.r.Int64N(3)*second
	f = sabot.RangeBetween(sabot.Preceding(time.Duration(before)*time.Microsecond),
		sabot.Following(time.Duration(after)*time.Microsecond))
	return f, fmt.Sprintf("t_ range between %d preceding and %d following", before, after), after
}

func (b *builder) rowFrame(after int) (f sabot.Frame, sql string) {
	start, before := sabot.Unbounded(), "unbounded"
	if n := b.r.IntN(4); n > 0 {
		start, before = sabot.Preceding(n), fmt.Sprint(n)
	}
	return sabot.RowsBetween(start, sabot.Following(after)),
		fmt.Sprintf("rows between %s preceding and %d following", before, after)
}

// windowFunction returns a random call without its OVER clause. Unless the order is total, only ranks
// are deterministic. If ahead is set, the function may read any later row.
func (b *builder) windowFunction(x relation, total, ahead bool) (sabot.Agg, column, string) {
	type call struct {
		agg    sabot.Agg
		sql    string
		result kind
	}
	c, n := pick(b, x.of(exact...)), 1+b.r.IntN(2)
	calls := []call{{sabot.RowRank(), "rank()", intKind}, {sabot.DenseRank(), "dense_rank()", intKind}}
	if total {
		calls = []call{
			{sabot.RowNumber(), "row_number()", intKind},
			{sabot.Lag(c.name, n), fmt.Sprintf("lag(%s, %d)", c.name, n), c.kind},
			{sabot.Lag(c.name, n).Or(sabot.Col(c.name)), fmt.Sprintf("lag(%s, %d, %[1]s)", c.name, n), c.kind},
			{sabot.NthValue(c.name, n), fmt.Sprintf("nth_value(%s, %d)", c.name, n), c.kind},
			{sabot.LastValue(c.name), "last_value(" + c.name + ")", c.kind},
		}
	}
	if total && ahead {
		calls = append(calls, call{sabot.Ntile(3), "ntile(3)", intKind},
			call{sabot.Lead(c.name, n), fmt.Sprintf("lead(%s, %d)", c.name, n), c.kind})
	}
	chosen, name := pick(b, calls), b.name("c")
	return chosen.agg.As(name), column{name: name, kind: chosen.result}, chosen.sql
}
