package views_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	. "github.com/sabot-stream/sabot/view"
)

// This file computes the expected tables by brute force, from the rows that a job has read.

// line formats a row as text, with the names of its columns.
func line(schema *arrow.Schema, values []any) string {
	var b strings.Builder
	for i, v := range values {
		switch x := v.(type) {
		case time.Time:
			v = x.Format(time.RFC3339)
		case []byte:
			v = fmt.Sprintf("%x", x)
		}
		fmt.Fprintf(&b, "%s=%v ", schema.Field(i).Name, v)
	}
	return b.String()
}

// model returns the expected rows of each table.
func model(all []reading, v *View) map[string][]string {
	rows := all[:checkpoint.RowsRead(v.Manifest())]
	out := map[string][]string{"all": nil, "all.words": nil, "all.floats": nil, "all.list": nil, "all.lately": nil,
		"all.timers": nil, "all.ticks": nil, "hops": nil}
	keys := map[string][]reading{}
	for _, e := range rows {
		keys[keyText(e)] = append(keys[keyText(e)], e)
	}
	watermark := watermarkOf(v, "all")
	aged := watermark // state that ends before this time has expired
	if watermark == base.EndOfTime {
		aged = checkpoint.LastTime(v.Manifest())
	}
	for key, of := range keys {
		processModel(key, of, watermark, aged, out)
	}
	windowModel(rows, watermarkOf(v, "hops"), out)
	for _, lines := range out {
		slices.Sort(lines)
	}
	return out
}

func keyText(e reading) string {
	if e.Region == nil {
		return fmt.Sprintf("user=%s region=<nil> ", e.User)
	}
	return fmt.Sprintf("user=%s region=%d ", e.User, *e.Region)
}

func expired(used time.Time, aged base.Time) bool {
	return aged != base.NoTime && aged-base.TimeOf(used) >= base.Time(shortLife.Microseconds())
}

func processModel(key string, rows []reading, watermark, aged base.Time, out map[string][]string) {
	say := func(table, format string, args ...any) {
		out[table] = append(out[table], key+fmt.Sprintf(format, args...))
	}
	var sum, hits int64
	var word, both any
	var largest float64
	words, floats, floatUsed := map[string]int64{}, map[float64]bool{}, map[float64]time.Time{}
	due, far, last := map[time.Time]bool{}, map[time.Time]bool{}, map[time.Time]bool{}
	used := time.Time{}
	for i, e := range rows {
		if e.V%2 == 0 {
			both = fmt.Sprintf("%x", encoded(pair{e.V, sum}))
		}
		sum, hits, word, largest = sum+e.V, hits+1, e.Word, max(largest, e.X)
		if e.At.After(used) {
			used = e.At
		}
		words[e.Word]++
		if e.V%7 == 0 {
			delete(words, "w3")
		}
		floats[e.X] = e.Up
		if e.At.After(floatUsed[e.X]) {
			floatUsed[e.X] = e.At
		}
		say("all.list", "number=%d value=%s ", i, e.Word)
		due[e.At.Add(2*time.Hour)], far[e.At.AddDate(200, 0, 0)], last[e.At.Add(24*time.Hour)] = e.V%3 != 0, true, true
	}
	for i, e := range latelyLeft(rows) {
		if !expired(e.At, aged) {
			say("all.lately", "number=%d value=%d ", i, e.V)
		}
	}
	if expired(used, aged) {
		word = nil
	}
	say("all", "sum=%d word=%v both=%v hits=%d largest=%v ", sum, word, both, hits, largest)
	for w, n := range words {
		say("all.words", "entry=%s value=%d ", w, n)
	}
	for x, up := range floats {
		if !expired(floatUsed[x], aged) {
			say("all.floats", "entry=%v value=%v ", x, up)
		}
	}
	for name, set := range map[string]map[time.Time]bool{"due": due, "last": last} {
		for at, is := range set {
			if is && base.TimeOf(at) >= watermark {
				say("all.timers", "at=%s timer=%s ", at.Format(time.RFC3339), name)
			}
		}
	}
	for at := range far {
		if watermark != base.EndOfTime {
			say("all.ticks", "at=%s timer=far ", at.Format(time.RFC3339))
		}
	}
}

// latelyLeft returns the elements of a list with a TTL, by number. The list is reset if all
// elements had expired by the time of a row, even if the watermark has not reached that time.
func latelyLeft(rows []reading) []reading {
	from, newest := 0, rows[0].At
	for i, e := range rows {
		if e.At.Sub(newest) >= shortLife {
			from = i
		}
		if e.At.After(newest) {
			newest = e.At
		}
	}
	return rows[from:]
}

func windowModel(rows []reading, watermark base.Time, out map[string][]string) {
	type window struct {
		user string
		end  time.Time
	}
	of := map[window][]reading{}
	for _, e := range rows {
		for end := e.At.Truncate(hop).Add(hop); !end.After(e.At.Truncate(hop).Add(hopSize)); end = end.Add(hop) {
			of[window{e.User, end}] = append(of[window{e.User, end}], e)
		}
	}
	for w, in := range of {
		if watermark == base.EndOfTime || (watermark != base.NoTime && base.TimeOf(w.end.Add(lateness)) <= watermark) {
			continue
		}
		sum, xs, up, least, latest := int64(0), 0.0, false, in[0].Word, in[0].At
		cheapest := in[0].V
		for _, e := range in {
			cheapest = min(cheapest, e.V)
			sum, xs, up, least = sum+e.V, xs+e.X, up || e.Up, min(least, e.Word)
			if e.At.After(latest) {
				latest = e.At
			}
		}
		pane := 0
		if watermark != base.NoTime && base.TimeOf(w.end) <= watermark {
			pane = 1
		}
		out["hops"] = append(out["hops"], fmt.Sprintf(
			"user=%s window_end=%s window_start=%s count=%d sum=%d avg=%v up=%v least=%s latest=%s "+
				"total=%v cheapest=%v mean=%v pane=%d ",
			w.user, w.end.Format(time.RFC3339), w.end.Add(-hopSize).Format(time.RFC3339),
			len(in), sum, xs/float64(len(in)), up, least, latest.Format(time.RFC3339),
			decimal128.FromI64(100*sum), decimal128.FromI64(100*cheapest), float64(sum)/float64(len(in)), pane))
	}
}

// watermarkOf returns the lowest watermark of a table's partitions. All partitions have the same one
// if a single group has run the job and is stopped.
func watermarkOf(v *View, table string) base.Time {
	manifest := v.Manifest()
	stored := manifest.Tables[slices.IndexFunc(manifest.Tables, func(t *pb.Table) bool { return t.Name == table })]
	watermark := base.EndOfTime
	for _, p := range checkpoint.StageOf(manifest, stored.Stage).GetPartitions() {
		watermark = min(watermark, checkpoint.InputWatermark(p, stored.Inputs...))
	}
	return watermark
}
