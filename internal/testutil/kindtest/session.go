package kindtest

import (
	"errors"
	"time"

	"github.com/sabot-stream/sabot"
)

const (
	sessionGap      = 2 * time.Minute
	sessionLateness = 2 * Tardiness
)

// sessionSample has sessions that late rows extend and merge after they have fired.
var sessionSample = withResults(Sample{
	Add: func(rows *sabot.Stream) *sabot.Stream {
		return priced(rows).Window(sabot.Session(sessionGap).Lateness(sessionLateness)).
			Aggregate(Operator, aggregates...).Stream
	},
	Late:   true,
	Table:  Operator,
	Column: "n",
	Stored: func(rows []Row, watermark time.Time) (n int64) {
		for _, s := range sessions(rows) {
			if !s.WindowEnd.Add(sessionLateness).Before(watermark) {
				n += s.N
			}
		}
		return n
	},
}, sessions, lastSessions)

// sessions returns the result of each session of a key, whose rows are in order of time.
func sessions(rows []Row) (out []result) {
	for start, i := 0, 1; i <= len(rows); i++ {
		if i < len(rows) && rows[i].At.Sub(rows[i-1].At) <= sessionGap {
			continue
		}
		r := resultOf(rows[start:i])
		r.WindowStart, r.WindowEnd = rows[start].At, rows[i-1].At.Add(sessionGap)
		out, start = append(out, r), i
	}
	return out
}

// lastSessions returns the final sessions, with the firing number cleared. A firing supersedes the
// key's earlier firings that lie within its window.
func lastSessions(published []result) (out []result, err error) {
	within := func(a, b result) bool { return !a.WindowStart.Before(b.WindowStart) && !a.WindowEnd.After(b.WindowEnd) }
	byKey, merged := map[string][]result{}, false
	for _, r := range published {
		byKey[r.Key] = append(byKey[r.Key], r)
	}
	for _, all := range byKey {
		for _, r := range all {
			replaced, replaces := false, 0
			for _, o := range all {
				replaced = replaced || (o.Pane > r.Pane && within(r, o))
				if o.Pane < r.Pane && within(o, r) {
					replaces++
				}
			}
			merged = merged || replaces > int(r.Pane) // it supersedes more than its own earlier firings
			r.Pane = 0
			if !replaced {
				out = append(out, r)
			}
		}
	}
	if !merged {
		return nil, errors.New("no sessions have merged after they had fired: the test needs late rows")
	}
	return out, nil
}
