package edits

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/startup"
)

// sessionTotals returns the sum of each session of a key.
func sessionTotals(rows []reading, gap time.Duration) (out []total) {
	open := map[int64]*total{}
	for _, x := range rows {
		s := open[x.Key]
		if s == nil || x.At.After(s.WindowEnd) {
			if s != nil {
				out = append(out, *s)
			}
			s = &total{Key: x.Key, WindowStart: x.At}
			open[x.Key] = s
		}
		s.WindowEnd, s.Sum = x.At.Add(gap), s.Sum+x.V
	}
	for _, s := range open {
		out = append(out, *s)
	}
	return out
}

// Open sessions lose aggregates like other windows, and are dropped if the gap changes.
func TestChangedSessions(t *testing.T) {
	r := newChangeRig(t, all)
	const gap = 4 * time.Minute
	build := func(gap time.Duration, aggs ...sabot.Agg) *sabot.Job {
		return r.job(func(rows *sabot.Stream) {
			rows.KeyBy("key").Window(sabot.Session(gap)).Aggregate("visits", aggs...).
				Select(sabot.Col("key"), sabot.Col("window_start"), sabot.Col("window_end"), sabot.Col("sum")).
				Sink("out", keeping[total](r, "out"))
		})
	}
	sum, most := sabot.Sum("v").As("sum"), sabot.Max("v").As("most")
	r.until(half, build(gap, sum, most))
	r.refused(build(2*gap, sum, most), startup.LossHelp,
		`dropped: "visits", sessions: its gap was 4m0s and is 8m0s; it starts empty (up to N rows)`)
	r.until(half+50, build(gap, sum))
	r.end(build(gap, sum))
	published(r, "out", sessionTotals(readings(all), gap))
}
