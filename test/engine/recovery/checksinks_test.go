package recovery

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// remote is a source and a sink on a server that may be away.
type remote struct {
	datagen.Source
	describe error
}

func (r remote) Describe(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	if r.describe != nil {
		return nil, nil, r.describe
	}
	return r.Source.Describe(ctx, req)
}

type remoteSink struct {
	check, publish error
	rows           int64
}

func (s *remoteSink) Inspect(context.Context, connectors.InspectRequest) (connectors.Inspection, error) {
	return connectors.Inspection{}, s.check
}

func (*remoteSink) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

func (s *remoteSink) Publish(_ context.Context, out connectors.Output) error {
	rows, err := out.Collect()
	if err != nil {
		return err
	}
	defer rows.Release()
	if s.publish == nil {
		s.rows += rows.NumRows()
	}
	return s.publish
}

// A job does not resume if its sink has become unusable, but it does if a server is only away.
func TestResumeWithoutServers(t *testing.T) {
	away := sabot.WithKind(sabot.Retry, errors.New("connection refused"))
	gone := sabot.WithKind(sabot.Invalid, errors.New("the topic does not exist"))
	bucket := mem.New()
	var notices []string
	start := func(source error, sink *remoteSink) error {
		notices = nil
		job := sabot.NewJob("copy")
		job.Source("in", remote{datagen.Source{Rows: 1000}, source}).Sink("out", sink)
		_, err := run.Run(t.Context(), job, run.Options{Store: bucket, Notice: func(n string) { notices = append(notices, n) }})
		return err
	}
	if err := start(nil, &remoteSink{publish: sabot.Permanent(errors.New("disk full"))}); err == nil ||
		!strings.Contains(err.Error(), "disk full") {
		t.Fatalf("the first run ends with %v, want the error of its sink", err)
	}
	if err := start(nil, &remoteSink{check: gone}); !errors.Is(err, gone) {
		t.Errorf("without the topic, the job resumes and ends with %v, want %v", err, gone)
	}
	sink := &remoteSink{check: away}
	if err := start(away, sink); err != nil || sink.rows != 1000 {
		t.Errorf("with servers that are away, the job publishes %d rows and ends with %v, want 1000 and no error",
			sink.rows, err)
	}
	for _, want := range []string{`Source "in" cannot be reached yet`, `its rows wait in the bucket: sink "out"`} {
		if text := strings.Join(notices, "\n"); !strings.Contains(text, want) {
			t.Errorf("the notices are %q, want %q among them", text, want)
		}
	}
}
