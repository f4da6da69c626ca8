package conntest

import (
	"context"
	"slices"
	"strconv"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/connectors"
)

// memoryLog is the endless source of a job that tests a sink.
type memoryLog struct {
	mu   sync.Mutex
	rows []Row
}

func (l *memoryLog) write(rows ...Row) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows = append(l.rows, rows...)
}

func (*memoryLog) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{}
}

func (*memoryLog) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	schema := arrow.NewSchema([]arrow.Field{
		{Name: "k", Type: arrow.PrimitiveTypes.Int64},
		{Name: "v", Type: arrow.PrimitiveTypes.Int64},
	}, nil)
	return schema, []connectors.Split{{ID: "log"}}, nil
}

func (l *memoryLog) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	next, _ := strconv.Atoi(string(req.Position)) // empty at first
	return &memoryReader{l, req.Schema, next}, nil
}

type memoryReader struct {
	log    *memoryLog
	schema *arrow.Schema
	next   int
}

func (r *memoryReader) Read(context.Context) (chunk connectors.Chunk, _ error) {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	if rows := r.log.rows[r.next:]; len(rows) > 0 {
		b := array.NewRecordBuilder(memory.DefaultAllocator, r.schema)
		defer b.Release()
		for _, row := range rows {
			for i, f := range r.schema.Fields() {
				b.Field(i).(*array.Int64Builder).Append(map[string]int64{"k": row.K, "v": row.V}[f.Name])
			}
		}
		chunk.Rows, r.next = b.NewRecordBatch(), len(r.log.rows)
	}
	chunk.After = connectors.Position(strconv.Itoa(r.next))
	return chunk, nil
}

func (*memoryReader) Close() error { return nil }

// memorySink is the exactly-once sink of a job that tests a source.
type memorySink struct {
	keyed bool

	mu      sync.Mutex
	content []Row
	last    uint64 // output
}

func (s *memorySink) Capabilities() connectors.SinkCapabilities {
	c := connectors.SinkCapabilities{Ordered: true, Transactional: true, RollBytes: 1}
	if s.keyed {
		c.Key, c.Truncates = []string{"k"}, true
	}
	return c
}

// Inspect implements connectors.Inspector.
func (s *memorySink) Inspect(context.Context, connectors.InspectRequest) (connectors.Inspection, error) {
	return connectors.Inspection{Empty: len(s.rows()) == 0}, nil
}

func (s *memorySink) Publish(_ context.Context, out connectors.Output) error {
	rows, err := out.Collect()
	if err != nil {
		return err
	}
	defer rows.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	if out.ID.Number <= s.last {
		return nil
	}
	s.last = out.ID.Number
	op := slices.IndexFunc(rows.Schema().Fields(), func(f arrow.Field) bool { return f.Name == connectors.OpColumn })
	for i := range int(rows.NumRows()) {
		row, kind := Row{intAt(rows, "k", i), intAt(rows, "v", i)}, connectors.OpAt(rows, op, i)
		if s.keyed {
			s.content = slices.DeleteFunc(s.content, func(r Row) bool { return r.K == row.K || kind == connectors.OpTruncate })
		}
		if kind != connectors.OpDelete && kind != connectors.OpTruncate {
			s.content = append(s.content, row)
		}
	}
	return nil
}

// intAt returns a value that is an integer or its text, and otherwise 0.
func intAt(rows arrow.RecordBatch, column string, i int) (n int64) {
	for _, c := range rows.Schema().FieldIndices(column) {
		n, _ = strconv.ParseInt(rows.Column(c).ValueStr(i), 10, 64)
	}
	return n
}

func (s *memorySink) rows() []Row {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.content)
}

func (s *memorySink) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.content = nil
}
