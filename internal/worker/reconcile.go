package worker

import (
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/changelog"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/worker/compaction"
	"github.com/sabot-stream/sabot/objstate"
)

// reconciliation returns the reader of an output that checkpoint.Reconcile has added: a truncate,
// if the output has one, and then the rows of the result table.
func (p *publisher) reconciliation(ctx context.Context, manifest *pb.Manifest, o *pb.Output) (readPart, error) {
	schema, err := schemacodec.Decode(o.Schema)
	if err != nil {
		return nil, err
	}
	// Read the references captured in the output, not the live table, so that a retry publishes the
	// same rows. The store merges their versions and drops deleted rows.
	refs := make([]objstate.Ref, len(o.Result))
	for i, r := range o.Result {
		refs[i] = compaction.Ref(r, manifest.Objects)
	}
	// Without Open and Memory, the store holds nothing that must be closed.
	store, err := objstate.NewStore(objstate.Options{
		Ranges:    []rowkey.Range{{Hi: checkpoint.HashSpace}},
		Fetch:     p.storage.scan(ctx),
		ReadAhead: p.storage.ReadAhead(ctx),
		Refs: func() objstate.Version {
			return objstate.Version{ID: o, Of: func(string) []objstate.Ref { return refs }}
		},
	})
	if err != nil {
		return nil, err
	}
	var result *changelog.ResultReader
	if len(refs) > 0 {
		result = changelog.NewResultReader(store, o.Sink, schema)
	}
	// The truncate must come first, or it would delete the republished rows.
	truncate := o.Truncate
	return func() (recs []arrow.RecordBatch, more bool, err error) {
		if truncate {
			truncate = false
			return []arrow.RecordBatch{truncateRow(schema)}, result != nil, nil
		}
		recs, err = result.Next()
		return recs, len(recs) > 0, err
	}, nil
}

// truncateRow returns a row with connectors.OpTruncate. The caller releases it.
func truncateRow(schema *arrow.Schema) arrow.RecordBatch {
	fields, op := schema.Fields(), arrow.Field{Name: connectors.OpColumn, Type: arrow.BinaryTypes.String}
	if !schema.HasField(op.Name) { // the stream is append-only
		fields = append(fields, op)
	}
	b := array.NewRecordBuilder(memory.DefaultAllocator, arrow.NewSchema(fields, nil))
	defer b.Release()
	for i, column := range b.Fields() {
		if ops, ok := column.(*array.StringBuilder); ok && fields[i].Name == op.Name {
			ops.Append(connectors.OpTruncate)
		} else {
			column.AppendNull()
		}
	}
	return b.NewRecordBatch()
}

// withOpColumn gives rows of an append-only stream the columns of truncateRow, because a sink expects the same
// columns in all batches. It consumes rec.
func withOpColumn(rec arrow.RecordBatch) arrow.RecordBatch {
	if rec.Schema().HasField(connectors.OpColumn) {
		return rec
	}
	defer rec.Release()
	op := arrow.Field{Name: connectors.OpColumn, Type: arrow.BinaryTypes.String}
	ops := batch.Nulls(op.Type, int(rec.NumRows()))
	defer ops.Release()
	schema := arrow.NewSchema(append(rec.Schema().Fields(), op), nil)
	return array.NewRecordBatch(schema, append(slices.Clone(rec.Columns()), ops), rec.NumRows())
}
