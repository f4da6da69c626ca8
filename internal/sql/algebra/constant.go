package algebra

import (
	"context"
	"io"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Records is a bounded source of rows in memory. It never modifies or releases its batches.
type Records struct {
	Schema  *arrow.Schema
	Batches []arrow.RecordBatch
	ID      string // identifies the rows of a job
}

// Capabilities implements connectors.Source.
func (r Records) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Location: r.ID, Fixed: true, Prunes: true}
}

// Describe implements connectors.Source.
func (r Records) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	return r.Schema, []connectors.Split{{ID: "rows", Bounded: true}}, nil
}

// Open implements connectors.Source. A position is the number of batches that have been read.
func (r Records) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	next, _ := strconv.Atoi(string(req.Position)) // the first position is empty
	return &recordReader{r.Batches, req.Schema, next}, nil
}

type recordReader struct {
	batches []arrow.RecordBatch
	schema  *arrow.Schema
	next    int
}

func (r *recordReader) Read(context.Context) (connectors.Chunk, error) {
	if r.next >= len(r.batches) {
		return connectors.Chunk{}, io.EOF
	}
	rows, err := batch.ProjectByName(r.batches[r.next], r.schema)
	r.next++
	return connectors.Chunk{Rows: rows, After: connectors.Position(strconv.Itoa(r.next))}, err
}

func (*recordReader) Close() error { return nil }

// unit has one row, and a column that no query reads.
var unit = func() *Table {
	schema := arrow.NewSchema([]arrow.Field{{Name: "unit", Type: types.Boolean, Nullable: true}}, nil)
	row := array.NewRecordBatch(schema, []arrow.Array{batch.Nulls(types.Boolean, 1)}, 1)
	return Constant(Records{schema, []arrow.RecordBatch{row}, "one row"})
}()

// Unit returns one row without columns, which is the input of a SELECT without FROM.
func Unit() *Node { return &Node{Op: ScanOp, Table: unit} }

// Constant returns a table with rows that are part of the statement.
func Constant(r Records) *Table {
	t := &Table{Name: "values", ID: r.ID, Constant: &r, Fixed: true, Schema: r.Schema}
	t.Source = func(name string) []plan.Spec {
		return []plan.Spec{SourceSpec(name, r, plan.SourceSpec{Constant: true})}
	}
	for _, b := range r.Batches {
		t.Rows += float64(b.NumRows())
	}
	return t
}
