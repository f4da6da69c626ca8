package pgcatalog

import (
	"fmt"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/view"
)

// jobViews lists sabot_views, which has a row for each materialized view of a job.
func (c *Catalog) jobViews() (rows []row, _ error) {
	for _, r := range c.own {
		if r.Freshness == nil {
			continue
		}
		f, err := r.Freshness()
		if err != nil {
			return nil, err
		}
		v := row{"job": f.Job, "name": r.JobView, "state": f.State, "checkpoint": f.Checkpoint,
			"committed_at": f.Committed.UTC().Format(time.RFC3339Nano), "failed": f.State == view.Failed,
			"building": nullIfEmpty(r.Building), "definition": nullIfEmpty(r.Query), "late_rows": r.Omitted.Late,
			"watermark_table": nullIfEmpty(r.Watermark.Source), "watermark_split": nullIfEmpty(r.Watermark.Split)}
		v["failing_rows"] = r.Omitted.Rows
		v["bytes"] = *r.Bytes
		if r.CPUShare != nil {
			v["cpu_share"] = fmt.Sprintf("%.3f", *r.CPUShare)
		}
		v["unbounded_state"] = nullIfEmpty(strings.Join(r.StateWarnings, "\n"))
		if at := r.Watermark.At; !at.IsZero() {
			v["watermark"] = at.Format(time.RFC3339Nano)
		}
		if f.Lag >= 0 {
			v["lag"] = fmt.Sprintf("%.3f seconds", f.Lag.Seconds())
		}
		if f.State == view.Failed {
			v["error"] = f.Error
		}
		switch {
		case r.Failure != "":
			v["view_state"], v["failed"], v["error"] = checkpoint.ResultFailed, true, r.Failure
		case r.Building != "":
			v["view_state"] = checkpoint.ResultBuilding
		default:
			v["view_state"] = checkpoint.ResultServing
		}
		rows = append(rows, v)
	}
	return rows, nil
}
