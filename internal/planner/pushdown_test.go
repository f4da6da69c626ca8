package planner

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/plan"
)

// Only a window whose results all go to a top-N over each window returns nothing but the best ones.
func TestTopLimitsWindows(t *testing.T) {
	hour, most := sabot.Tumbling(time.Hour), sabot.Desc("n")
	count := func(s *sabot.Stream, w sabot.Window) *sabot.Stream {
		return s.KeyBy("user").Window(w).Aggregate("counts", sabot.Count().As("n"), sabot.Max("user").As("last")).Stream
	}
	for name, c := range map[string]struct {
		build func(s *sabot.Stream) *sabot.Stream
		want  string
	}{
		"top 3": {func(s *sabot.Stream) *sabot.Stream { return count(s, hour).KeyBy("window_end").Top("top", 3, most) },
			"the top 3 of each window by n desc"},
		"by text": {func(s *sabot.Stream) *sabot.Stream {
			return count(s, hour).KeyBy("window_end").Top("top", 3, sabot.Desc("last"))
		}, ""},
		"another key": {func(s *sabot.Stream) *sabot.Stream {
			return count(s, hour).KeyBy("window_end", "last").Top("top", 3, most)
		}, ""},
		"lateness": {func(s *sabot.Stream) *sabot.Stream {
			return count(s, hour.Lateness(time.Hour)).KeyBy("window_end").Top("top", 3, most, sabot.Asc("pane")).Final("final")
		}, ""},
		"another consumer": {func(s *sabot.Stream) *sabot.Stream {
			counts := count(s, hour)
			counts.Sink("counts-out", place("there"))
			return counts.KeyBy("window_end").Top("top", 3, most)
		}, ""},
	} {
		j := sabot.NewJob("job")
		c.build(read(j, "events")).Sink("end", place("there"))
		g, err := bound(t, j)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range g.Nodes {
			if n.Spec.Kind != plan.KindWindow {
				continue
			}
			got := ""
			if n.Limit != nil {
				got = n.Limit.String()
			}
			if got != c.want {
				t.Errorf("%s: the window is limited to %q, want %q", name, got, c.want)
			}
		}
	}
}
