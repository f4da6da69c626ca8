package tick

import (
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// Connector declares the options of the tick connector for SQL.
func Connector() option.Connector { return option.Connector{Name: "tick", Source: decode} }

func decode(v option.Value) connectors.Source {
	var s Source
	v.Decode(option.Fields{
		// The interval between ticks, which are at its multiples since 1970 in UTC.
		"every": &s.Every,
		// A schedule in place of every: minute, hour, day, month and weekday, as in crontab.
		"cron": &s.Cron,
		// The IANA time zone of cron. Defaults to UTC.
		"time_zone": &s.TimeZone,
		// The time from which a new run has ticks. Defaults to the run's first start.
		"start": func(v option.Value) {
			var err error
			if s.Start, err = time.Parse(time.RFC3339Nano, v.Text()); err != nil {
				v.Errorf("start must be a time such as 2026-01-02T15:04:05Z")
			}
		},
		// Optional. The only column is at, the scheduled time.
		"columns": func(v option.Value) {
			if fields := v.Columns().Fields(); len(fields) != 1 || fields[0].Name != column {
				v.Errorf("a tick has only the column %s: remove the list of columns", column)
			}
		},
	})
	return s
}
