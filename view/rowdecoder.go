package view

import (
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/groupagg"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// rowDecoder turns the rows of segments into some fields of a materialized view. It is not safe for
// concurrent use.
type rowDecoder interface {
	// Schema returns the columns that the rows must have.
	Schema() segment.Schema
	// Copies returns the number of times that the view contains row i.
	Copies(rows *segment.Rows, i int) int64
	// Append appends one copy of row i to b, starting at column col.
	Append(b *batch.Builder, col int, rows *segment.Rows, i int) error
}

// decoderOf returns a decoder for the table of a view or an index, and the fields that it decodes.
// These are among all, the fields of the view, and include the wanted ones.
func (t *table) decoderOf(all []arrow.Field, wanted []string) (_ rowDecoder, fields []arrow.Field, err error) {
	isWanted := func(f arrow.Field) bool { return slices.Contains(wanted, f.Name) }
	if t.groups != nil {
		fields = slices.DeleteFunc(slices.Clone(all), func(f arrow.Field) bool { return !isWanted(f) })
		rows, err := t.groups.Rows(fields)
		return rows, fields, err
	}
	// The fields of variable length share one stored column.
	isVariable := func(f arrow.Field) bool { return types.LayoutOf(f.Type) == types.Bytes }
	needsVariable := slices.ContainsFunc(all, func(f arrow.Field) bool { return isWanted(f) && isVariable(f) })
	for _, f := range all {
		if isWanted(f) || (needsVariable && isVariable(f)) {
			fields = append(fields, f)
		}
	}
	return storedRows{rowstore.NewColumnar(fields, 1)}, fields, nil
}

// storedRows is the rowDecoder of a table whose first column counts the copies of the row that
// follows.
type storedRows struct{ rows *rowstore.Rows }

func (s storedRows) Schema() segment.Schema { return s.rows.Spec("", operator.CopiesColumn).Schema }

func (storedRows) Copies(rows *segment.Rows, i int) int64 { return rows.Cols[0].Ints[i] }

func (s storedRows) Append(b *batch.Builder, col int, rows *segment.Rows, i int) error {
	s.rows.AppendRow(b, col, rows.Cols, uint32(i))
	return nil
}

// shareGroups makes the table of a view read the segments of an aggregation.
func (t *table) shareGroups(described *pb.SharedGroups) (err error) {
	if t.groups, err = groupagg.DecodeShared(described, t.published.Columns); err != nil {
		return err
	}
	rows, err := t.groups.Rows(t.fields)
	if err != nil {
		return err
	}
	t.stored, t.rows = rows.Schema(), &groupRows{rows: rows, fields: len(t.fields)}
	return nil
}

// groupRows is an operator.RowView that shows shared groups as if the view had stored their
// results.
type groupRows struct {
	mu     sync.Mutex
	rows   *groupagg.SharedRows
	fields int // their number; the count of copies follows them
}

func (*groupRows) ExpiredBefore(operator.Instant) base.Time { return base.NoTime }

func (*groupRows) Suffix(any) []byte { return nil }

func (g *groupRows) Live(_ []byte, rows *segment.Rows, i int, _ operator.Instant) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.rows.Copies(rows, i) > 0
}

func (g *groupRows) Show(b *batch.Builder, col int, _ []byte, rows *segment.Rows, i int, _ operator.Instant) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	b.AppendInt(col+g.fields, 1)
	return g.rows.Append(b, col, rows, i)
}
