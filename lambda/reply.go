package lambda

import (
	"io"
	"time"

	"github.com/sabot-stream/sabot/internal/telemetry/cloudwatch"
	"github.com/sabot-stream/sabot/run"
)

// Reply is the result of an invocation.
type Reply struct {
	Rows       int64             `json:"rows"`        // rows read in all invocations
	Epoch      uint64            `json:"epoch"`       // number of the last checkpoint
	LagRows    int64             `json:"lag_rows"`    // known backlog
	LagSeconds float64           `json:"lag_seconds"` // age of the backlog's oldest row
	Finished   bool              `json:"finished"`    // the bounded input is exhausted
	Why        run.InvocationEnd `json:"why"`         // why the invocation ended

	LateRows       int64 `json:"late_rows"`        // in all invocations
	DeadLetters    int64 `json:"dead_letters"`     // in all invocations
	NewLateRows    int64 `json:"new_late_rows"`    // in this invocation
	NewDeadLetters int64 `json:"new_dead_letters"` // in this invocation
	// WaitingRows counts committed rows that a later invocation will publish.
	WaitingRows int64 `json:"waiting_rows,omitempty"`
	// Warnings describes the input that is missing from the results, see run.Result.Warnings.
	Warnings string `json:"warnings,omitempty"`
}

func replyOf(res run.Result) Reply {
	waiting := int64(0)
	for _, w := range res.Waiting {
		waiting += w.Rows
	}
	return Reply{
		WaitingRows: waiting,
		Rows:        res.RowsRead,
		Epoch:       res.Epoch,
		LagRows:     res.LagRows,
		LagSeconds:  res.Lag.Seconds(),
		Finished:    res.Finished,
		Why:         res.End,

		LateRows:       res.Late,
		DeadLetters:    res.Dead,
		NewLateRows:    res.NewLate,
		NewDeadLetters: res.NewDead,
		Warnings:       res.Warnings(),
	}
}

// record logs the reply in CloudWatch's embedded metric format. An invocation that lost the job to
// another process reports no metrics.
func (r Reply) record(to io.Writer, job string, committed time.Time) error {
	var metrics []cloudwatch.Metric
	now := time.Now()
	if r.Why != run.InvocationBusy {
		metrics = append(metrics, cloudwatch.Metric{Name: "LagSeconds", Unit: "Seconds", Value: r.LagSeconds})
		if !committed.IsZero() {
			age := max(0, now.Sub(committed).Seconds())
			metrics = append(metrics, cloudwatch.Metric{Name: "CommitAgeSeconds", Unit: "Seconds", Value: age})
		}
	}
	fields := map[string]any{
		"rows":             r.Rows,
		"epoch":            r.Epoch,
		"lag_rows":         r.LagRows,
		"finished":         r.Finished,
		"why":              r.Why,
		"late_rows":        r.LateRows,
		"dead_letters":     r.DeadLetters,
		"new_late_rows":    r.NewLateRows,
		"new_dead_letters": r.NewDeadLetters,
	}
	if r.Warnings != "" {
		fields["warnings"] = r.Warnings
	}
	return cloudwatch.Write(to, job, now, fields, metrics...)
}
