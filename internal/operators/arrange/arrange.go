package arrange

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Kind stores its input by key, for the joins that import it. It emits no rows.
type Kind struct{}

// Bind implements Kind. It reads all columns, so that its state does not depend on its consumers.
func (Kind) Bind(_ *plan.Node, in []operator.RowType) (operator.RowType, error) {
	if in[0].Key == nil || in[0].Columns.Field(0).Name != plan.CarriedColumn {
		return operator.RowType{}, fmt.Errorf("its input needs a key, and must begin with %s", plan.CarriedColumn)
	}
	return operator.RowType{
		Columns: in[0].Columns,
		Key:     in[0].Key,
		Traits:  in[0].Traits,
		Reads:   [][]string{in[0].Names()},
		Keeps:   []plan.Retention{in[0].Retention(in[0].AllRows())},
	}, nil
}

// Tables implements Kind.
func (Kind) Tables(n *operator.Node) ([]*pb.Table, error) { return []*pb.Table{tableOf(n)}, nil }

// Open implements Kind.
func (Kind) Open(n *operator.Node, lane operator.Lane) (_ operator.Operator, err error) {
	a := &arrangement{rows: lane.Store.Runs(specOf(n))}
	a.codec, err = rowstore.NewCodec(n.In[0].Columns.Fields())
	return a, err
}

func specOf(n *operator.Node) objstate.Spec {
	return objstate.Spec{Name: n.Spec.Name, Schema: segment.Schema{operator.CopiesColumn}}
}

// arrangement is the operator of Kind.
type arrangement struct {
	operator.Forward
	codec *rowstore.Codec
	rows  *objstate.Runs
}

// encodedBatch holds the selected rows of a batch, and their encodings.
type encodedBatch struct {
	rows    []int32
	encoded rowkey.Column
}

// encodedBatches lends buffers for one batch, so that idle operators hold none.
var encodedBatches = sync.Pool{New: func() any { return &encodedBatch{} }}

// Batch implements Operator.
func (a *arrangement) Batch(_ int, b *batch.Batch, _ operator.Collector) error {
	defer b.Release()
	e := encodedBatches.Get().(*encodedBatch)
	defer encodedBatches.Put(e)
	e.rows = operator.Selected(b, e.rows)
	a.codec.Encode(b.Cols, e.rows, &e.encoded)
	for k := 0; k < len(e.rows); k++ {
		row, sign := e.rows[k], operator.SignAt(b.Signs, e.rows[k])
		// An update of a column that is not stored retracts a row, and inserts it again. The rows begin with
		// their key.
		isLast := k+1 == len(e.rows)
		if !isLast && operator.SignAt(b.Signs, e.rows[k+1]) == -sign && bytes.Equal(e.encoded.At(k), e.encoded.At(k+1)) {
			k++
			continue
		}
		a.rows.Add(b.Hashes[row], b.Keys.At(int(row)), e.encoded.At(k), sign)
	}
	return nil
}

// Export implements operator.Exporter.
func (a *arrangement) Export() *objstate.Export { return a.rows.Export() }

// Exported implements operator.Exportable. The arrangement's own input has rejected the rows that lack a strict
// value.
func (Kind) Exported(n *operator.Node, columns, _ []string) (_ objstate.Spec, _ operator.StoredRows, err error) {
	rows := &arrangedRows{}
	for _, name := range n.In[0].Names() {
		rows.columnOf = append(rows.columnOf, slices.Index(columns, name))
	}
	rows.codec, err = rowstore.NewCodec(n.In[0].Columns.Fields())
	return specOf(n), rows, err
}

// arrangedRows implements operator.StoredRows for an arrangement.
type arrangedRows struct {
	codec    *rowstore.Codec
	columnOf []int // by stored column: its index among the reader's, or -1

	decode func(row []byte) error // appends to the columns of out from first on
	out    *batch.Builder
	first  int
}

// Copies implements operator.StoredRows.
func (*arrangedRows) Copies(row objstate.StoredRow) int64 { return row.Count() }

// Equal implements operator.StoredRows.
func (*arrangedRows) Equal(a, b objstate.StoredRow) bool {
	return bytes.Equal(a.Suffix(0), b.Suffix(0))
}

// nullField is the first byte of an encoded null.
var nullField = rowkey.AppendNull(nil)[0]

// Invalid implements operator.StoredRows. A row begins with plan.CarriedColumn.
func (*arrangedRows) Invalid(row objstate.StoredRow, keyBytes int) ([]batch.Invalid, error) {
	encoded := row.Suffix(keyBytes)
	if encoded[0] == nullField {
		return nil, nil
	}
	decoder, err := rowkey.NewDecoder([]arrow.Field{carriedField})
	if err != nil {
		return nil, err
	}
	n, err := decoder.Len(encoded)
	if err != nil {
		return nil, err
	}
	return decodeCarried(rowkey.String(string(encoded[:n])))
}

// AppendTo implements operator.StoredRows.
func (r *arrangedRows) AppendTo(out *batch.Builder, first int, row objstate.StoredRow, keyBytes int) error {
	if r.out != out || r.first != first {
		at := slices.Clone(r.columnOf)
		for i, column := range r.columnOf {
			if column >= 0 {
				at[i] = first + column
			}
		}
		r.decode, r.out, r.first = r.codec.Decoder(out, at), out, first
	}
	return r.decode(row.Suffix(keyBytes))
}
