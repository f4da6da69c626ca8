package lambda

import (
	"io"
	"time"

	"github.com/sabot-stream/sabot/internal/telemetry/cloudwatch"
	"github.com/sabot-stream/sabot/run"
)

// Reply is the result of an invocation.
type Reply struct {
	Rows       int64             `json:"rows"`        // that the job has read so far, in all invocations
	Epoch      uint64            `json:"epoch"`       // number of the last checkpoint
	LagRows    int64             `json:"lag_rows"`    // rows that the invocation has left to the next one, as far as known
	LagSeconds float64           `json:"lag_seconds"` // for how long the oldest of them has waited
	Finished   bool              `json:"finished"`    // the input has ended for good
	Why        run.InvocationEnd `json:"why"`         // reason why the invocation has ended

	LateRows       int64 `json:"late_rows"`        // in all invocations
	DeadLetters    int64 `json:"dead_letters"`     // in all invocations
	NewLateRows    int64 `json:"new_late_rows"`    // in this invocation
	NewDeadLetters int64 `json:"new_dead_letters"` // in this invocation
	// Warnings describes the input that is missing from the results, see run.Result.Warnings.
	Warnings string `json:"warnings,omitempty"`
}

func replyOf(res run.Result) Reply {
	return Reply{
		Rows:       res.RowsRead,
		Epoch:      res.Epoch,
		LagRows:    res.LagRows,
		LagSeconds: res.Lag.Seconds(),
		Finished:   res.Finished,
		Why:        res.End,

		LateRows:       res.Late,
		DeadLetters:    res.Dead,
		NewLateRows:    res.NewLate,
		NewDeadLetters: res.NewDead,
		Warnings:       res.Warnings(),
	}
}

// record logs the reply as one line of JSON, from which CloudWatch also takes the metrics LagSeconds and
// CommitAgeSeconds of the job. An invocation that was busy knows neither.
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
