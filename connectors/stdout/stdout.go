// Package stdout prints rows as they are produced, for debugging.
package stdout

import (
	"bytes"
	"context"
	"io"
	"os"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// Sink is an immediate sink that prints each row as a line of JSON. It prints every row at least
// once, and may print rows of checkpoints that never commit.
type Sink struct {
	Writer io.Writer // nil: standard output. Calls do not overlap, and each writes whole lines
}

var printing sync.Mutex // serializes lanes, which share the writer

// UsesStdout reports whether rows go to standard output. The job then prints its messages to
// standard error.
func (s Sink) UsesStdout() bool { return s.Writer == nil || s.Writer == os.Stdout }

// Capabilities implements connectors.Sink.
func (Sink) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

// Write implements connectors.ImmediateSink.
func (s Sink) Write(_ context.Context, rows arrow.RecordBatch) error {
	var b bytes.Buffer
	if err := text.WriteJSONLines(&b, rows); err != nil {
		return err
	}
	w := s.Writer
	if w == nil {
		w = os.Stdout
	}
	printing.Lock()
	defer printing.Unlock()
	_, err := w.Write(b.Bytes())
	return err
}

// Connector declares the stdout connector for SQL. It has no options.
func Connector() option.Connector {
	return option.Connector{Name: "stdout", Sink: func(option.Value) option.Sink {
		return option.Sink{Immediate: Sink{}}
	}}
}
