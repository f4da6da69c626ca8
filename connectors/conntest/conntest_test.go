package conntest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

var schema = arrow.NewSchema([]arrow.Field{{Name: "n", Type: arrow.PrimitiveTypes.Int64},
	{Name: "text", Type: arrow.BinaryTypes.String, Nullable: true}}, nil)

// record returns the rows from up to to: a number and its text, which is null for every third row.
func record(from, to int, of *arrow.Schema) arrow.RecordBatch {
	b := array.NewRecordBuilder(memory.DefaultAllocator, of)
	defer b.Release()
	for i, f := range of.Fields() {
		for n := from; n < to; n++ {
			switch {
			case f.Name == "n":
				b.Field(i).(*array.Int64Builder).Append(int64(n))
			case n%3 == 0:
				b.Field(i).AppendNull()
			default:
				b.Field(i).(*array.StringBuilder).Append(strconv.Itoa(n))
			}
		}
	}
	return b.NewRecordBatch()
}

// counter is a source of numbers in two splits. If it is unbounded, it returns nothing once it has
// reached the last number.
type counter struct{ bounded bool }

func (counter) Capabilities() connectors.SourceCapabilities { return connectors.SourceCapabilities{} }

func (c counter) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	return schema, []connectors.Split{{ID: "0-20", Version: "1", Bounded: c.bounded},
		{ID: "20-31", Version: "1", Bounded: c.bounded}}, nil
}

func (c counter) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	if req.Split.Version != "1" {
		return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("version %s", req.Split.Version))
	}
	r := &count{schema: req.Schema, max: req.MaxRows, pace: req.Pace, bounded: c.bounded}
	fmt.Sscanf(string(req.Split.ID), "%d-%d", &r.from, &r.to)
	r.next = r.from
	if req.Position != "" {
		fmt.Sscanf(string(req.Position), "%d", &r.next)
	}
	return r, nil
}

type count struct {
	schema         *arrow.Schema
	from, next, to int
	max            int
	pace           connectors.Pace
	bounded        bool
}

func (r *count) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	if r.next == r.to && r.bounded {
		return connectors.Chunk{}, io.EOF
	}
	if r.next == r.to {
		return connectors.Chunk{}, nil
	}
	n := min(r.next+r.pace.Limit(r.max), r.to)
	c := connectors.Chunk{
		Rows:  record(r.next, n, r.schema),
		After: connectors.Position(strconv.Itoa(n)),
		Done:  float64(n-r.from) / float64(r.to-r.from),
	}
	r.next = n
	return c, nil
}

func (r *count) Close() error { return nil }

func TestSourceAcceptsCorrectSources(t *testing.T) {
	for _, bounded := range []bool{true, false} {
		t.Run(fmt.Sprintf("bounded %v", bounded), func(t *testing.T) {
			conntest.Source(t, func() connectors.Source { return counter{bounded} }, record(0, 31, schema))
		})
	}
}

// shelf is a sink that is its own destination.
type shelf struct {
	mu  *sync.Mutex
	out map[string]string
	bad bool
}

func shelfKey(id connectors.OutputID) string {
	return fmt.Sprintf("%s/%s/%s/%s/%d", id.Job, id.Run, id.Sink, id.Range, id.Number)
}

func (shelf) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

func (s shelf) Publish(ctx context.Context, out connectors.Output) error {
	rows, err := out.Collect()
	if err != nil {
		return err
	}
	defer rows.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, there := s.out[shelfKey(out.ID)]; ctx.Err() == nil && !there {
		s.out[shelfKey(out.ID)] = fmt.Sprint(rows)
	}
	return ctx.Err()
}

func (s shelf) Inspect(context.Context, connectors.InspectRequest) (connectors.Inspection, error) {
	if s.bad {
		return connectors.Inspection{}, sabot.WithKind(sabot.Invalid, errors.New("bad shelf"))
	}
	return connectors.Inspection{}, nil
}

func TestSinkAcceptsACorrectSink(t *testing.T) {
	open := func(*testing.T) conntest.Destination {
		s := shelf{new(sync.Mutex), map[string]string{}, false}
		return conntest.Destination{
			Open: func() connectors.Sink { return s },
			Outputs: func() map[string]string {
				out := map[string]string{}
				for k, v := range s.out {
					out[k] = v
				}
				return out
			},
		}
	}
	conntest.Sink(t, open, record(0, 10, schema), map[string]connectors.Sink{"a bad shelf": shelf{bad: true}})
}
