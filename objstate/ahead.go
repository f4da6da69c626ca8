package objstate

import (
	"context"

	"github.com/sabot-stream/sabot/internal/storage/readahead"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Download is a Fetch that several goroutines may call at once, and that ends with its context.
type Download func(context.Context, []Span) ([][]byte, error)

// In returns the Fetch for one context.
func (d Download) In(ctx context.Context) Fetch {
	return func(spans []Span) ([][]byte, error) { return d(ctx, spans) }
}

// aheadInput is an input of a merge whose blocks are read ahead of its cursor.
type aheadInput struct {
	level
	ahead    *readahead.Reader
	download Download
	runBytes int64
	requests segment.Requests  // not planned yet
	planned  []*readahead.Read // in the order in which the cursor takes them
	taken    int
}

func newAheadInput(l level, ahead *readahead.Reader, download Download, runBytes int64) *aheadInput {
	requests := l.seg.Requests(l.Bounds.Lo, l.Bounds.Hi, runBytes)
	return &aheadInput{level: l, ahead: ahead, download: download, runBytes: runBytes, requests: requests}
}

// planNext plans the next request of the cursor, if there is one.
func (in *aheadInput) planNext() {
	if in.requests.Done() {
		return
	}
	span := in.span(in.requests.Next())
	in.planned = append(in.planned, in.ahead.Plan(span.N, func(ctx context.Context) ([]byte, error) {
		return in.download.In(ctx).withInline().One(span)
	}))
}

// cursor returns the input's cursor. Its first request must have been planned.
func (in *aheadInput) cursor(want segment.Schema) *segment.Cursor {
	return in.seg.WithSource(in.take).Cursor(want, in.Bounds.Lo, in.Bounds.Hi, in.runBytes)
}

// take returns the result of the cursor's next request. Many merges stop after their first blocks, so it
// plans further ahead only as the cursor advances.
func (in *aheadInput) take(_, _ int64) ([]byte, error) {
	for len(in.planned) <= 2*in.taken && !in.requests.Done() {
		in.planNext()
	}
	read := in.planned[0]
	in.planned = in.planned[1:]
	in.taken++
	return read.Take()
}

// drop cancels the requests that the cursor has not taken.
func (in *aheadInput) drop() {
	for _, read := range in.planned {
		read.Drop()
	}
	in.planned = nil
}
