package lambda

import (
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/control/telemetry/cloudwatch"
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

	LateRows        int64 `json:"late_rows"`                  // in all invocations
	DeadLetters     int64 `json:"dead_letters"`               // in all invocations
	NewLateRows     int64 `json:"new_late_rows"`              // in this invocation
	NewDeadLetters  int64 `json:"new_dead_letters"`           // in this invocation
	FilesSetAside   int   `json:"files_set_aside"`            // currently skipped as unreadable
	FailingRows     int64 `json:"failing_rows"`               // current rows of changelogs on which an operator fails
	TablesFollowing int   `json:"tables_following,omitempty"` // mirrored tables whose copy is complete
	TablesCopying   int   `json:"tables_copying,omitempty"`
	// FailedResults counts the views, sinks and mirrored tables that the job continues without.
	// Warnings has the reasons.
	FailedResults int `json:"failed_results,omitempty"`
	// DamagedObjects counts the objects that were missing or truncated when they were last verified.
	DamagedObjects int64 `json:"damaged_objects,omitempty"`
	// StalledSeconds is how long invocations have been missing their final checkpoint.
	StalledSeconds float64 `json:"stalled_seconds"`
	// WaitingRows counts committed rows that a later invocation will publish.
	WaitingRows int64 `json:"waiting_rows,omitempty"`
	// SlowSink names the sink that is furthest behind, if any, and SinkDelaySeconds is its delay.
	SlowSink         string  `json:"slow_sink,omitempty"`
	SinkDelaySeconds float64 `json:"sink_delay_seconds,omitempty"`
	// RetainedLogBytes and RetainedLogPercent are as in run.Result.
	RetainedLogBytes   int64   `json:"retained_log_bytes,omitempty"`
	RetainedLogPercent float64 `json:"retained_log_percent,omitempty"`
	// Warnings describes the input that is missing from the results, see run.Result.Warnings.
	Warnings string `json:"warnings,omitempty"`

	Tasks   int `json:"tasks,omitempty"`   // invocations of the task function
	Workers int `json:"workers,omitempty"` // tasks of the largest wave
	// TaskError is why the invocation gave up on tasks and continued alone.
	TaskError string `json:"task_error,omitempty"`
}

func replyOf(res run.Result) Reply {
	waiting := int64(0)
	for _, w := range res.Waiting {
		waiting += w.Rows
	}
	taskError := ""
	if res.TaskError != nil {
		taskError = secret.Redact(res.TaskError.Error())
	}
	slowest := ""
	for sink, delay := range res.SlowSinks {
		if slowest == "" || delay > res.SlowSinks[slowest] {
			slowest = sink
		}
	}
	following, copying := 0, 0
	for _, m := range res.Mirrors {
		following += m.Following
		copying += m.Copying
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
		FilesSetAside:  res.FilesSetAside,
		FailingRows:    res.Failing,
		FailedResults:  len(res.FailedResults),
		DamagedObjects: res.DamagedObjects,
		StalledSeconds: res.Stalled.Seconds(),
		Warnings:       res.Warnings(),

		TablesFollowing: following,
		TablesCopying:   copying,

		SlowSink:         slowest,
		SinkDelaySeconds: res.SlowSinks[slowest].Seconds(),

		RetainedLogBytes:   res.RetainedLogBytes,
		RetainedLogPercent: res.RetainedLogPercent,

		Tasks:     res.Tasks,
		Workers:   res.Workers,
		TaskError: taskError,
	}
}

// record logs the reply and the invocation's error, if any, in CloudWatch's embedded metric format.
// An invocation that lost the job to another process reports only a stall, unless it committed dropped rows.
// wanted names the optional metrics. The others are plain fields of the log, which cost nothing.
func (r Reply) record(to io.Writer, job string, wanted []string, slowSinks map[string]time.Duration,
	failure error) error {
	var metrics []cloudwatch.Metric
	if r.Why == run.InvocationBusy {
		slowSinks = nil // another process is publishing
	}
	if r.Why != run.InvocationBusy || r.NewDeadLetters+r.NewLateRows > 0 {
		metrics = cloudwatch.Health{
			DeadLetters:    r.NewDeadLetters,
			LateRows:       r.NewLateRows,
			FilesSetAside:  r.FilesSetAside,
			FailingRows:    r.FailingRows,
			Failed:         failure != nil || r.FailedResults > 0,
			SlowSinks:      slowSinks,
			Stalled:        time.Duration(r.StalledSeconds * float64(time.Second)),
			DamagedObjects: r.DamagedObjects,
			Retained:       cloudwatch.Retained{Bytes: r.RetainedLogBytes, Percent: r.RetainedLogPercent},
		}.Metrics()
	}
	if metrics == nil && r.StalledSeconds > 0 { // the other process may crash before it reports anything
		metrics = []cloudwatch.Metric{{Name: "StalledSeconds", Unit: "Seconds", Value: r.StalledSeconds}}
	}
	if r.Why != run.InvocationBusy && failure == nil { // otherwise the lag is unknown
		metrics = append(metrics, cloudwatch.Metric{Name: "LagSeconds", Unit: "Seconds", Value: r.LagSeconds})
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
	if r.Tasks > 0 {
		fields["tasks"], fields["workers"] = r.Tasks, r.Workers
	}
	if r.TaskError != "" {
		fields["task_error"] = r.TaskError
	}
	if failure != nil {
		fields["error"] = secret.Redact(failure.Error())
	}
	var billed []cloudwatch.Metric
	for _, m := range metrics {
		fields[m.Name] = m.Value
		// A metric is billed for each hour in which it has data.
		findsOutage := m.Name == "Failed" || (m.Name == "StalledSeconds" && m.Value > 0)
		if findsOutage || isWanted(m, wanted) {
			billed = append(billed, m)
		}
	}
	if !slices.Contains(wanted, "SinkDelaySeconds") {
		slowSinks = nil
	}
	now := time.Now()
	return errors.Join(
		cloudwatch.Write(to, job, now, fields, billed...),
		cloudwatch.WriteSlowSinks(to, job, now, slowSinks))
}

// isWanted reports whether any entry of SABOT_METRICS selects a value. An entry is NAME or
// NAME>=MINIMUM.
func isWanted(m cloudwatch.Metric, wanted []string) bool {
	for _, entry := range wanted {
		name, text, _ := strings.Cut(entry, ">=")
		minimum, _ := strconv.ParseFloat(text, 64) // Without a number, all values are reported.
		if name == m.Name && m.Value >= minimum {
			return true
		}
	}
	return false
}
