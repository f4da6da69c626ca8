package workers_test

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// disconnecting is a source whose first read fails like an HTTP request on a closed connection.
type disconnecting struct {
	connectors.Source
	hasFailed *atomic.Bool
}

func (s disconnecting) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	r, err := s.Source.Open(ctx, req)
	return disconnectingReader{r, s.hasFailed}, err
}

type disconnectingReader struct {
	connectors.Reader
	hasFailed *atomic.Bool
}

func (r disconnectingReader) Read(ctx context.Context) (connectors.Chunk, error) {
	if !r.hasFailed.Swap(true) {
		return connectors.Chunk{}, sabot.WithKind(sabot.Retry, fmt.Errorf("post: %w", io.EOF))
	}
	return r.Reader.Read(ctx)
}

func TestAClosedConnectionDoesNotEndASplit(t *testing.T) {
	job, out := sabot.NewJob("numbers"), &gate{isOpen: true}
	job.Source("in", disconnecting{numbers(10), new(atomic.Bool)}).Select(sabot.Col("row")).Immediate("out", out)
	res, err := run.Run(t.Context(), job, run.Options{Store: mem.New()})
	if err != nil || res.RowsRead != 10 {
		t.Errorf("the job has read %d rows, and ended with the error %v; want 10", res.RowsRead, err)
	}
}
