// Package events writes a command's messages in machine-readable form, for --log-format json.
//
// An event is a record of the JSON log that also has the key "event". The Python module depends on
// these records, and docs/reference/monitoring.md lists them. Unlike other records, they ignore
// --log-level.
package events

import (
	"io"
	"log/slog"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// Log writes one line for each event, without secrets. It is safe for concurrent use.
type Log struct{ log *slog.Logger }

// New returns a log that writes to w.
func New(w io.Writer) *Log {
	return &Log{slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{ReplaceAttr: secret.RedactAttr}))}
}

// Started reports that a job is running, or is waiting for its first input or as a standby.
func (l *Log) Started(job string) { l.log.Info("started", "event", "started", "job", job) }

// Progress reports the state of unfinished work. A statement has no checkpoint, and passes 0.
func (l *Log) Progress(text string, rowsRead int64, checkpoint uint64) {
	l.log.Info(text, "event", "progress", "rows_read", rowsRead, "checkpoint", checkpoint)
}

// Result reports what a job has committed by the end of the process.
func (l *Log) Result(job string, rowsRead int64, checkpoint uint64) {
	l.log.Info("ended", "event", "result", "job", job, "rows_read", rowsRead, "checkpoint", checkpoint)
}

// Notice reports something that needs no action.
func (l *Log) Notice(text string) { l.log.Info(text, "event", "notice") }

// Warning reports that a result may be incomplete, or that a setting is doubtful.
func (l *Log) Warning(text string) { l.log.Warn(text, "event", "warning") }

// Error reports the failure that ends the command.
func (l *Log) Error(err error, state sqlstate.Code) {
	l.log.Error(err.Error(), "event", "error", "sqlstate", string(state))
}
