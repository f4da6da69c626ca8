package alltypes

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
)

const null = "<null>"

// parsed returns a column with one row, or nil if s is invalid.
func parsed(t arrow.DataType, s string) arrow.Array {
	v, ok := types.Parse(t, s)
	if !ok {
		return nil
	}
	b := vector.NewBuilder(schemaOf(t))
	b.Append(0, v)
	return b.Build()[0]
}

func schemaOf(t arrow.DataType) *arrow.Schema {
	return arrow.NewSchema([]arrow.Field{{Name: "v", Type: t, Nullable: true}}, nil)
}

func cell(c arrow.Array, i int) string {
	if c.IsNull(i) {
		return null
	}
	return types.Format(c.DataType(), vector.ValueAt(c, i))
}

func rowsOf(rec arrow.RecordBatch) []string {
	rows := make([]string, rec.NumRows())
	for _, c := range rec.Columns() {
		format := text.PlainFormatter(c)
		for i := range rows {
			value := []byte(null)
			if c.IsValid(i) {
				value, _ = format(nil, i)
			}
			rows[i] += string(value) + "|"
		}
	}
	return rows
}

// input returns rows with three columns of the type: k and v, which have nulls, and w, which takes
// the fast paths for columns without nulls. Both halves of the rows contain every sample.
func input(d *types.Descriptor, changes bool) arrow.RecordBatch {
	fields := []arrow.Field{
		{Name: "k", Type: d.Type, Nullable: true}, {Name: "v", Type: d.Type, Nullable: true}, {Name: "w", Type: d.Type},
		{Name: "id", Type: types.Int64}, {Name: "g", Type: types.Int64}, {Name: "at", Type: types.TimestampTZ},
	}
	schema := arrow.NewSchema(fields, nil)
	if changes {
		schema = connectors.ChangeSchema(fields, []string{"w"})
	}
	b, n := vector.NewBuilder(schema), len(d.Samples)
	rows := 4 * (n + 1)
	for i := range rows {
		for col, sample := range []int{i % (n + 1), (i + i/(n+1)) % (n + 1), (rows - i) % n} {
			if sample == n {
				b.AppendNull(col)
			} else {
				b.Append(col, vector.ValueAt(parsed(d.Type, d.Samples[sample]), 0))
			}
		}
		b.AppendInt(3, int64(i))
		b.AppendInt(4, int64(i%2))
		b.AppendInt(5, int64(i)*time.Second.Microseconds())
	}
	return array.NewRecordBatch(schema, b.Build(), int64(rows))
}

// source returns its rows in two halves. If pause is set, the source holds back the second half,
// and calls pause when the first half is committed.
type source struct {
	rows    arrow.RecordBatch
	pause   func()
	changes bool // the rows are upserts
}

func (s source) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Changes: s.changes}
}

func (s source) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	return s.rows.Schema(), []connectors.Split{{ID: "all", Bounded: true}}, nil
}

func (s source) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	var cols []arrow.Array
	for _, f := range req.Schema.Fields() {
		cols = append(cols, s.rows.Column(s.rows.Schema().FieldIndices(f.Name)[0]))
	}
	return &reader{source{array.NewRecordBatch(req.Schema, cols, s.rows.NumRows()), s.pause, s.changes},
		req.Position}, nil
}

type reader struct {
	source
	at connectors.Position
}

func (r *reader) Read(context.Context) (connectors.Chunk, error) {
	n := r.rows.NumRows()
	switch {
	case r.at == "":
		r.at = "half"
		return r.chunk(0, n/2), nil
	case r.pause != nil:
		return connectors.Chunk{After: r.at}, nil
	case r.at == "half":
		r.at = "end"
		return r.chunk(n/2, n), nil
	}
	return connectors.Chunk{}, io.EOF
}

func (r *reader) chunk(from, to int64) connectors.Chunk {
	c := connectors.Chunk{Rows: r.rows.NewSlice(from, to), After: r.at}
	if r.changes {
		c.Changes.Ops = slices.Repeat([]string{connectors.OpUpdate}, int(to-from))
		c.Changes.Versions = make([]connectors.ChangeVersion, to-from)
	}
	return c
}

func (r *reader) Committed(at connectors.Position) {
	if at == "half" && r.pause != nil {
		r.pause()
	}
}

func (r *reader) Close() error { return nil }

// sink keeps the rows of each output.
type sink struct{ outputs sync.Map }

func (*sink) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

func (s *sink) Publish(_ context.Context, out connectors.Output) error {
	rec, err := out.Collect()
	if err != nil {
		return err
	}
	defer rec.Release()
	s.outputs.Store(out.ID.String(), rowsOf(rec))
	return nil
}

// rows returns the net result of the published changes.
func (s *sink) rows() (rows []string) {
	counts := map[string]int{}
	for _, output := range s.outputs.Range {
		for _, row := range output.([]string) {
			if deleted, ok := strings.CutSuffix(row, "delete|"); ok {
				counts[deleted]--
			} else {
				counts[strings.TrimSuffix(row, "insert|")]++
			}
		}
	}
	for row, n := range counts {
		if n < 0 {
			row, n = "deleted without an insert: "+row, -n
		}
		rows = append(rows, slices.Repeat([]string{row}, n)...)
	}
	return rows
}
