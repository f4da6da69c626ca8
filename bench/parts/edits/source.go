package edits

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/connectors"
)

// updateGap is the time between two updates of the table.
const updateGap = 10 * time.Millisecond

// changeLog is the history of the table orders. It inserts each row with 0 cents. Each later change adds a
// cent to some row, so a sum of the cents tells how many updates a view reflects.
type changeLog struct {
	Rows    int64
	Updates int64     // that were made before Resumed
	Resumed time.Time // since when updates have been arriving; zero: there are no more
}

// length returns the number of changes that have been made by a time.
func (l changeLog) length(at time.Time) int64 {
	if l.Resumed.IsZero() {
		return l.Rows + l.Updates
	}
	return l.Rows + l.Updates + int64(at.Sub(l.Resumed)/updateGap)
}

// nextUpdate returns the time of the update that follows a number of others.
func (l changeLog) nextUpdate(updates int64) time.Time {
	return l.Resumed.Add(time.Duration(updates+1-l.Updates) * updateGap)
}

// source captures the table. A position is a number of changes.
type source struct{ log changeLog }

// Capabilities implements connectors.Source.
func (source) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Location: "orders", Capture: &connectors.Capture{Log: "shop"}}
}

// Describe implements connectors.Source.
func (source) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	fields := []arrow.Field{
		{Name: "id", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
		{Name: "customer", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
		{Name: "cents", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
		{Name: "note", Type: arrow.BinaryTypes.String, Nullable: true},
	}
	return connectors.ChangeSchema(fields, []string{"id"}), []connectors.Split{{ID: "table"}}, nil
}

// Open implements connectors.Source.
func (source) Open(context.Context, connectors.OpenRequest) (connectors.Reader, error) {
	return nil, errors.ErrUnsupported // the engine calls OpenLog
}

// again is the position of a new snapshot, which fails the benchmark.
const again connectors.Position = "again"

// Resnapshot implements connectors.CaptureSource.
func (source) Resnapshot(connectors.Position) connectors.Position { return again }

// OpenLog implements connectors.CaptureSource.
func (s source) OpenLog(req connectors.LogRequest) (connectors.LogReader, error) {
	if len(req.Tables) != 1 || req.Tables[0].Position == again {
		return nil, errors.New("the job reads the source again instead of its stored rows")
	}
	next, _ := strconv.ParseInt(string(req.Tables[0].Position), 10, 64) // 0 at first
	return &reader{log: s.log, schema: req.Tables[0].Schema, maxRows: int64(req.MaxRows), next: next}, nil
}

type reader struct {
	log           changeLog
	schema        *arrow.Schema
	maxRows, next int64
}

// rowsPerCustomer is the size of a group of the aggregate.
const rowsPerCustomer = 100

// Read implements connectors.LogReader.
func (r *reader) Read(context.Context) ([]connectors.Chunk, error) {
	end := min(r.next+r.maxRows, r.log.length(time.Now()))
	if end <= r.next {
		return make([]connectors.Chunk, 1), nil
	}
	rows := array.NewRecordBuilder(memory.DefaultAllocator, r.schema)
	defer rows.Release()
	ops, note := make([]string, 0, end-r.next), []byte(nil)
	for ; r.next < end; r.next++ {
		id, cents, op := r.next%r.log.Rows, r.next/r.log.Rows, connectors.OpUpdate
		if cents == 0 {
			op = connectors.OpInsert
		}
		ops = append(ops, op)
		for i, column := range rows.Fields() {
			switch r.schema.Field(i).Name {
			case "id":
				column.(*array.Int64Builder).Append(id)
			case "customer":
				column.(*array.Int64Builder).Append(id % (1 + r.log.Rows/rowsPerCustomer))
			case "cents":
				column.(*array.Int64Builder).Append(cents)
			case "note":
				note = strconv.AppendUint(note[:0], uint64(id)*0x9e3779b97f4a7c15, 16)
				column.(*array.StringBuilder).BinaryBuilder.Append(note)
			}
		}
	}
	after := connectors.Position(strconv.FormatInt(end, 10))
	return []connectors.Chunk{{Rows: rows.NewRecordBatch(), Changes: connectors.Changes{Ops: ops}, After: after}}, nil
}

// InTransaction implements connectors.LogReader.
func (*reader) InTransaction() bool { return false }

// Close implements connectors.LogReader.
func (*reader) Close() error { return nil }
