package cluster

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// sampler is a sink that appends rows to a per-process file. Each line has the form
// "<sink> <output> <time in microseconds> <row>".
type sampler[T any] struct {
	folder string // empty: rows are dropped
	line   func(T) string
}

// Capabilities implements connectors.Sink.
func (s sampler[T]) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{
		// The rows of each checkpoint are published at once.
		RollBytes: 1,
		RollAge:   time.Second,
	}
}

// Publish implements connectors.Sink.
func (s sampler[T]) Publish(_ context.Context, out connectors.Output) error {
	b, err := out.Collect()
	if err != nil {
		return err
	}
	defer b.Release()
	return s.record(b, out.ID.Sink, fmt.Sprint(out.ID))
}

// Write implements connectors.ImmediateSink.
func (s sampler[T]) Write(_ context.Context, rows arrow.RecordBatch) error {
	return s.record(rows, "immediate", "none")
}

func (s sampler[T]) record(b arrow.RecordBatch, sink, output string) error {
	if s.folder == "" {
		return nil
	}
	rows, err := sabot.Rows[T](b)
	if err != nil {
		return sabot.Permanent(err)
	}
	now := time.Now().UnixMicro()
	var text strings.Builder
	for _, r := range rows {
		fmt.Fprintln(&text, sink, output, now, s.line(r))
	}
	f, err := os.OpenFile(filepath.Join(s.folder, fmt.Sprintf("%d.samples", os.Getpid())),
		os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text.String())
	return errors.Join(err, f.Close())
}

func (s outputRow) line() string { return fmt.Sprint(s.Row, s.Created.UnixMicro(), s.Nth, s.Before) }

func (c windowRow) line() string {
	return fmt.Sprint(c.UserKey, c.WindowStart.UnixMicro(), c.Count, c.Value)
}

// sample is a row that a sink has received.
type sample struct {
	sink, output string
	at           int64 // microseconds
	row          [4]int64
}

// samples calls f for all samples in a folder. Samples of one process are in order.
func samples(folder string, f func(sample)) error {
	files, err := filepath.Glob(filepath.Join(folder, "*.samples"))
	if err != nil {
		return err
	}
	for _, path := range files {
		if err := samplesOf(path, f); err != nil {
			return fmt.Errorf("read the sink samples: %w", err)
		}
	}
	return nil
}

func samplesOf(path string, f func(sample)) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		var s sample
		n, err := fmt.Sscan(lines.Text(), &s.sink, &s.output, &s.at, &s.row[0], &s.row[1], &s.row[2], &s.row[3])
		if n == 7 && err == nil { // the last line of a killed process may be incomplete
			f(s)
		}
	}
	return lines.Err()
}
