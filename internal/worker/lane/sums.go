package lane

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/window"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// Sums go through the bucket with their key and the time of their pane. Rows get these from their columns instead,
// which sums do not have.
var sumFields = []arrow.Field{{Name: "sabot.key", Type: arrow.BinaryTypes.Binary}, timeField}

// preAggregator returns the PreAggregator for the rows of a KeyBy, or nil if they have to be sent as they are.
func preAggregator(n *planner.Node) *window.PreAggregator {
	if !n.Enabled.Has(operator.PreAggregate) {
		return nil
	}
	return n.NewPreAggregator()
}

// withSumColumns replaces batches of sums by such with all columns for the bucket, and returns their schema.
func withSumColumns(batches []*batch.Batch) *arrow.Schema {
	schema := withFields(batches[0].Schema, sumFields...)
	for i, b := range batches {
		cols := slices.Clone(b.Cols)
		for _, c := range cols {
			c.Retain()
		}
		keys := array.NewData(arrow.BinaryTypes.Binary, b.N, []*memory.Buffer{nil,
			memory.NewBufferBytes(arrow.Int32Traits.CastToBytes(b.Keys.Offsets)), memory.NewBufferBytes(b.Keys.Bytes)}, nil, 0, 0)
		cols = append(cols, array.MakeFromData(keys), rowColumn(timeColumn, b))
		keys.Release()
		batches[i] = batch.Derive(b, schema, cols)
	}
	return schema
}

// decodeSums returns the sums of a block. The caller releases them.
func decodeSums(b []byte, schema *arrow.Schema) ([]*batch.Batch, error) {
	if schema == nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("it has sums for an operator that cannot merge them"))
	}
	recs, err := pack.Decode(b)
	if err != nil {
		return nil, err
	}
	var out []*batch.Batch
	for _, rec := range recs {
		n := schema.NumFields()
		if want := withFields(schema, sumFields...); !sameColumns(rec.Schema(), want) {
			err = base.WithKind(base.Corrupt, fmt.Errorf("its sums have the columns %v, want %v", rec.Schema(), want))
			rec.Release()
			continue
		}
		cols := rec.Columns()[:n:n]
		for _, c := range cols {
			c.Retain()
		}
		x := batch.New(schema, cols, int(rec.NumRows()), rec.Release)
		key := rec.Column(n).(*array.Binary)
		x.Keys = rowkey.Column{Offsets: key.ValueOffsets(), Bytes: key.ValueBytes()}
		x.Hashes = rowkey.Hash(x.Keys, nil)
		x.Times = rec.Column(n + 1).(*array.Int64).Int64Values()
		out = append(out, x)
	}
	if err != nil {
		for _, x := range out {
			x.Release()
		}
	}
	return out, err
}
