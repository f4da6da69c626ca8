package tick

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/calendar"
)

// schedule returns the first tick after an instant. Both are in microseconds since 1970.
type schedule func(after int64) int64

func (s Source) schedule() (next schedule, err error) {
	switch {
	case (s.Every == 0) == (s.Cron == ""):
		err = errors.New(`set either every, such as 10m, or cron, such as "30 2 * * *"`)
	case s.Cron != "":
		next, err = crontab(s.Cron, cmp.Or(s.TimeZone, "UTC"))
	case s.TimeZone != "":
		err = errors.New("every has no time zone: remove time_zone, or use cron")
	case s.Every < time.Millisecond || s.Every%time.Microsecond != 0:
		err = fmt.Errorf("every is %s; it must be at least 1ms, in whole microseconds", s.Every)
	default:
		step := s.Every.Microseconds()
		next = func(after int64) int64 { return calendar.FloorTo(after, step) + step }
	}
	if err != nil {
		return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("tick: %w", err))
	}
	return next, nil
}

// crontab evaluates a cron expression on the local clock, and converts the result to an instant.
// The cron library's own time zones would depend on the host's zone files, and would skip or
// repeat a daily tick when the clock changes.
func crontab(expression, timeZone string) (schedule, error) {
	zone, err := calendar.LoadZone(timeZone)
	if err != nil {
		return nil, err
	}
	if len(strings.Fields(expression)) != 5 || strings.Contains(expression, "=") {
		return nil, fmt.Errorf("cron %q must have five fields: minute, hour, day, month and weekday", expression)
	}
	times, err := cron.NewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow).Parse(expression)
	if err != nil {
		return nil, fmt.Errorf("cron %q: %w", expression, err)
	}
	if times.Next(time.Unix(0, 0).UTC()).IsZero() {
		return nil, fmt.Errorf("cron %q matches no date: correct its day or month", expression)
	}
	return func(after int64) int64 {
		for local := time.UnixMicro(zone.Local(after)).UTC(); ; {
			match := times.Next(local)
			if match.IsZero() { // Next searches five years, but leap days can be eight apart
				local = local.AddDate(4, 0, 0)
			} else if at := zone.Reaches(match.UnixMicro()); at > after {
				return at
			} else { // the clock was set back, and shows this time for the second time
				local = match
			}
		}
	}, nil
}
