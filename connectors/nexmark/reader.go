package nexmark

import (
	"context"
	"io"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
)

const (
	defaultRows = 8192
	chunkBytes  = 1 << 20
)

// reader generates the rows of one split.
type reader struct {
	gen      *generator
	schema   *arrow.Schema
	columns  []column
	assigned assignment
	maxRows  int
	pace     connectors.Pace
	next     int64 // row
	endless  bool

	events []int64 // scratch: the event numbers of a chunk
}

// Read implements connectors.Reader.
func (r *reader) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	n := min(int64(r.pace.Limit(r.maxRows)), r.assigned.rows-r.next)
	if n <= 0 {
		return connectors.Chunk{}, io.EOF
	}
	if int64(cap(r.events)) < n {
		r.events = make([]int64, n)
	}
	events := r.events[:n]
	r.assigned.events(events, r.next)
	cols := make([]arrow.Array, len(r.columns))
	for i, c := range r.columns {
		cols[i] = c.build(r.gen, events)
		defer cols[i].Release()
	}
	r.next += n
	return connectors.Chunk{
		Rows:  array.NewRecordBatch(r.schema, cols, n),
		After: connectors.Position(strconv.FormatInt(r.next, 10)),
		Done:  float64(r.next) / float64(r.assigned.rows),
	}, nil
}

// ProbeEnd implements connectors.EndProber.
func (r *reader) ProbeEnd() {}

// ReachedEnd implements connectors.EndProber. A bounded split has all its rows from the start, and any
// other only those that it has made.
func (r *reader) ReachedEnd() bool { return r.endless }

// Close implements connectors.Reader.
func (r *reader) Close() error { return nil }

// column generates either numbers or strings from event numbers.
type column struct {
	name   string
	kind   arrow.DataType
	bytes  int // approximate size of a value
	number func(g *generator, event int64) int64
	text   func(g *generator, event int64, dst []byte) []byte // appends to dst
}

func number(name string, of func(*generator, int64) int64) column {
	return column{name: name, kind: arrow.PrimitiveTypes.Int64, bytes: 8, number: of}
}

func instant(name string, of func(*generator, int64) int64) column {
	return column{name: name, kind: arrow.FixedWidthTypes.Timestamp_us, bytes: 8, number: of}
}

func text(name string, bytes int, of func(*generator, int64, []byte) []byte) column {
	return column{name: name, kind: arrow.BinaryTypes.String, bytes: bytes, text: of}
}

func (c column) build(g *generator, events []int64) arrow.Array {
	v := vector.Vector{Type: c.kind, Layout: types.LayoutOf(c.kind), Len: len(events)}
	if c.text != nil {
		offsets, body := make([]int32, len(events)+1), make([]byte, 0, len(events)*c.bytes)
		for i, e := range events {
			body = c.text(g, e, body)
			offsets[i+1] = int32(len(body))
		}
		v.Offsets, v.Data = offsets, body
	} else {
		values := make([]int64, len(events))
		for i, e := range events {
			values[i] = c.number(g, e)
		}
		v.Ints = values
	}
	return v.Array()
}
