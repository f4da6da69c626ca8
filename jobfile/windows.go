package jobfile

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
)

const windowForms = "a window must be {tumbling: SIZE}, {hopping: SIZE, every: SLIDE}, " +
	"{cumulating: SIZE, every: STEP}, {session: GAP}, {count: ROWS} or {clock: SIZE}"

func (r *reader) window(n *yaml.Node) sabot.Window {
	es := r.entries(n, "window", "tumbling", "hopping", "cumulating", "every", "session", "count", "clock", "lateness")
	has := map[string]*yaml.Node{}
	var names []string
	for _, e := range es {
		if has[e.key] = e.value; e.key != "lateness" {
			names = append(names, e.key)
		}
	}
	// Matching the whole sorted key set rejects missing and conflicting keys alike. Lateness is
	// left out, because it does not determine the kind of window.
	slices.Sort(names)
	var w sabot.Window
	switch strings.Join(names, " ") {
	case "tumbling":
		w = sabot.Tumbling(r.duration(has["tumbling"]))
	case "every hopping":
		w = sabot.Hopping(r.duration(has["hopping"]), r.duration(has["every"]))
	case "cumulating every":
		w = sabot.Cumulating(r.duration(has["cumulating"]), r.duration(has["every"]))
	case "session":
		w = sabot.Session(r.duration(has["session"]))
	case "clock":
		w = sabot.Tumbling(r.duration(has["clock"])).ByClock()
	case "count":
		rows, err := strconv.Atoi(r.scalar(has["count"], "a number of rows"))
		if err != nil || rows <= 0 {
			r.problem(has["count"], "count must be a positive number of rows")
			rows = 1
		}
		w = sabot.CountWindow(rows)
	default:
		r.problem(n, windowForms)
		return sabot.Tumbling(time.Second) // a placeholder avoids follow-up errors
	}
	if l := has["lateness"]; l != nil {
		w = w.Lateness(r.duration(l))
	}
	return w
}
