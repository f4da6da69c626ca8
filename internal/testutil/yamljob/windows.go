package yamljob

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/parser"
)

const windowForms = "a window must be {tumbling: SIZE}, {hopping: SIZE, every: SLIDE}, " +
	"{cumulating: SIZE, every: STEP}, {session: GAP}, {count: ROWS} or {clock: SIZE}"

func (r *reader) window(n *yaml.Node) sabot.Window {
	es := r.entries(n, "window", "tumbling", "hopping", "cumulating", "every", "session", "count", "clock", "lateness",
		"time_zone", "offset")
	has := map[string]*yaml.Node{}
	var names []string
	for _, e := range es {
		has[e.key] = e.value
		if e.key != "lateness" && e.key != "time_zone" && e.key != "offset" {
			names = append(names, e.key)
		}
	}
	// Matching the whole sorted key set rejects missing and conflicting keys alike. Options that
	// do not determine the kind of window are left out.
	slices.Sort(names)
	var w sabot.Window
	switch strings.Join(names, " ") {
	case "tumbling":
		w = sabot.CalendarTumbling(r.period(has["tumbling"]))
	case "every hopping":
		w = sabot.CalendarHopping(r.period(has["hopping"]), r.period(has["every"]))
	case "cumulating every":
		w = sabot.CalendarCumulating(r.period(has["cumulating"]), r.period(has["every"]))
	case "session":
		w = sabot.Session(r.duration(has["session"]))
	case "clock":
		w = sabot.CalendarTumbling(r.period(has["clock"])).ByClock()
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
	if zone := has["time_zone"]; zone != nil {
		w = w.TimeZone(r.scalar(zone, "time_zone"))
	}
	if offset := has["offset"]; offset != nil {
		w = w.Offset(r.windowOffset(offset))
	}
	return w
}

var calendarPeriod = regexp.MustCompile(`^(\d{1,6})(w|mo|y)$`)

// period reads a duration, or a number of weeks, months or years.
func (r *reader) period(n *yaml.Node) sabot.Period {
	text := r.scalar(n, "a duration")
	m := calendarPeriod.FindStringSubmatch(text)
	if m == nil {
		d, err := parser.Duration(text)
		if err != nil {
			r.problem(n, "%w, or a calendar period, such as 1w, 1mo or 1y", err)
			d = time.Second // a placeholder avoids follow-up errors
		}
		return sabot.PeriodOf(d)
	}
	count, _ := strconv.Atoi(m[1]) // has up to six digits
	switch m[2] {
	case "w":
		return sabot.Weeks(count)
	case "y":
		count *= 12
	}
	return sabot.Months(count)
}

// windowOffset reads a duration that may be negative, such as -1d.
func (r *reader) windowOffset(n *yaml.Node) time.Duration {
	text, negative := strings.CutPrefix(r.scalar(n, "offset"), "-")
	d, err := parser.Duration(text)
	if err != nil {
		r.problem(n, "offset: %w", err)
	}
	if negative {
		return -d
	}
	return d
}
