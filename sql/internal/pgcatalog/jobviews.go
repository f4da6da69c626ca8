package pgcatalog

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/view"
)

// jobViews defines sabot_views, which has a row for each materialized view of a job.
var jobViews = table{
	`job name state checkpoint:bigint committed_at:timestamptz lag:interval failed:bool error building
	definition`,
	func(c *Catalog, row func(...any)) {
		for _, r := range c.relations {
			if r.Freshness == nil {
				continue
			}
			f, err := r.Freshness()
			if err != nil {
				c.rowsErr = err
				return
			}
			var lag, failure, building, definition any // null
			if f.Lag >= 0 {
				lag = fmt.Sprintf("%.3f seconds", f.Lag.Seconds())
			}
			if f.State == view.Failed {
				failure = f.Error
			}
			if r.Building != "" {
				building = r.Building
			}
			if r.Query != "" {
				definition = r.Query
			}
			committed := f.Committed.UTC().Format(time.RFC3339Nano)
			row(f.Job, r.Name, f.State, f.Checkpoint, committed, lag, f.State == view.Failed, failure, building,
				definition)
		}
	},
}
