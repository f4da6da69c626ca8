package rewrite

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// exchange converts the blocks of an exchange. Their hashes, and so their readers, stay the same.
func (w *Rewriter) exchange(ctx context.Context, x *pb.Exchange, s upgrade.Shuffle) (err error) {
	var body []byte
	offset := x.Offset
	for _, block := range x.Blocks {
		recs, err := w.records(ctx, &pb.Section{Object: x.Object, Offset: offset, Length: block.Length, Crc: block.Crc})
		if err != nil {
			return err
		}
		encoded, err := convertBlock(recs, s)
		if pack.Release(recs); err != nil {
			return err
		}
		offset, body = offset+block.Length, append(body, encoded...)
		block.Length, block.Crc = int64(len(encoded)), pack.Checksum(encoded)
	}
	x.Stage, x.Input, x.Offset = s.Stage, s.Input, 0
	x.Object, err = w.put(ctx, body)
	return err
}

func convertBlock(recs []arrow.RecordBatch, s upgrade.Shuffle) ([]byte, error) {
	stored := recs[0].Schema()
	n := slices.IndexFunc(stored.Fields(), func(f arrow.Field) bool {
		return f.Name == pack.HashField.Name || f.Name == pack.KeyField.Name
	})
	if n < 0 || s.Partials == nil && s.Timed != stored.HasField(pack.TimeField.Name) {
		return nil, &evolve.LossError{Reason: "their event time was added or removed"}
	}
	schema := arrow.NewSchema(slices.Concat(s.Columns.Fields(), stored.Fields()[n:]), nil)
	batches := make([]*batch.Batch, len(recs))
	for i, rec := range recs {
		out, convert := batch.NewBuilder(s.Columns), convertRows
		if s.Partials != nil {
			convert = convertPartials
		}
		if err := convert(out, rec, s); err != nil {
			return nil, err
		}
		batches[i] = batch.New(schema, slices.Concat(out.Build(), pack.Retain(rec.Columns()[n:])), int(rec.NumRows()), nil)
	}
	return pack.Encode(nil, schema, batches)
}

// cellsOf returns the values of a column and its type. A missing column is null, and has no type.
func cellsOf(rec arrow.RecordBatch, name string) ([]evolve.Cell, arrow.DataType) {
	cells, at := slices.Repeat([]evolve.Cell{evolve.Null}, int(rec.NumRows())), rec.Schema().FieldIndices(name)
	if len(at) == 0 {
		return cells, nil
	}
	v := vector.Of(rec.Column(at[0]))
	for i := range cells {
		if !v.IsNull(i) {
			cells[i] = evolve.Cell{Value: v.Value(i)}
		}
	}
	return cells, batch.Canonical(v.Type)
}

func convertRows(out *batch.Builder, rec arrow.RecordBatch, s upgrade.Shuffle) error {
	for col, f := range s.Columns.Fields() {
		cells, from := cellsOf(rec, f.Name)
		if _, ok := evolve.Convertible(cmp.Or(from, f.Type), f.Type); !ok || from == nil && !f.Nullable {
			return &evolve.LossError{Reason: fmt.Sprintf("they lack column %s of type %s", f.Name, types.Name(f.Type))}
		}
		for _, c := range cells {
			switch c, err := evolve.Convert(c, from, f.Type); {
			case err != nil:
				return err
			case c.Null:
				out.AppendNull(col)
			default:
				out.Append(col, c.Value)
			}
		}
	}
	return nil
}

// convertPartials converts accumulators, which are followed by a row count.
func convertPartials(out *batch.Builder, rec arrow.RecordBatch, s upgrade.Shuffle) error {
	columns, row := make([][]evolve.Cell, len(s.Partials.Reads)), make([]evolve.Cell, len(s.Partials.Reads))
	for k, name := range s.Partials.Reads {
		columns[k], _ = cellsOf(rec, name)
	}
	last := s.Columns.NumFields() - 1
	for i, count := range batch.Int64s(rec.Column(rec.Schema().FieldIndices(pack.KeyField.Name)[0] - 1)) {
		for k := range row {
			row[k] = columns[k][i]
		}
		err := s.Partials.Convert(evolve.Row{Cells: row}, func(_ []byte, cells []evolve.Cell) {
			for col, c := range cells[:last] {
				if c.Null && s.Columns.Field(col).Nullable {
					out.AppendNull(col)
				} else {
					out.Append(col, c.Value)
				}
			}
		})
		if err != nil {
			return err
		}
		out.AppendInt(last, count)
	}
	return nil
}
