package verify

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/view"
)

var errReplaced = errors.New("it has been replaced during the comparison")

// storedRows is the result of a view's query in the job's state, as of one checkpoint.
type storedRows struct {
	definition string // changes when the view is built from another query
	columns    []arrow.Field
	key        []string // identifies a row, and may have nulls; nil if there is none
	count      int64    // an estimate
	warnings   []string // about omitted rows

	batches func(context.Context) iter.Seq2[arrow.RecordBatch, error]
	at      []int // the position of each column in a batch
}

// materializedRows returns the rows of a materialized view.
func materializedRows(at *view.View, name string) (*storedRows, error) {
	m, err := at.Find(name)
	switch {
	case err != nil:
		return nil, err
	case m.Failure != "":
		return nil, errors.New("it is set aside: " + m.Failure)
	case m.Building != "":
		return nil, fmt.Errorf("it is being built (%s)", m.Building)
	}
	var names []string
	var positions []int
	for i, f := range m.Schema.Fields() {
		names, positions = append(names, f.Name), append(positions, i)
	}
	return &storedRows{
		definition: fmt.Sprint(m.ID, " ", m.Query),
		columns:    m.Schema.Fields(),
		key:        m.UniqueKey(),
		count:      m.Rows,
		warnings:   m.Omitted.Warnings("the view"),
		batches:    func(ctx context.Context) iter.Seq2[arrow.RecordBatch, error] { return m.Scan(ctx, names...) },
		at:         positions,
	}, nil
}

// copiedRows returns the rows of a copied view from the result table of its sink. They omit connectors.RowID.
func (t Table) copiedRows(at *view.View) (*storedRows, error) {
	manifest := at.Manifest()
	p, err := checkpoint.PlanOf(manifest)
	if err != nil {
		return nil, err
	}
	if !t.isIn(p.MirrorOf(t.Mirror)) {
		return nil, errReplaced
	} else if !isCopied(manifest, t) {
		return nil, errCopying
	}
	result, err := at.Table(t.Sink)
	if err != nil {
		return nil, err
	}
	rows := &storedRows{
		definition: p.Node(t.Sink).Sink.Statement,
		count:      checkpoint.TableSizes(manifest)[t.Sink].Rows,
		batches:    func(ctx context.Context) iter.Seq2[arrow.RecordBatch, error] { return at.Batches(ctx, t.Sink) },
	}
	// A view.Table renames the values that are also in its key, so their names come from the operator.
	stored, err := operators.ViewOf(p.Node(t.Sink), checkpoint.ResultOf(manifest, t.Sink))
	if err != nil {
		return nil, err
	}
	for _, c := range t.relationIn(p).Columns {
		i := slices.IndexFunc(stored.Values, func(f arrow.Field) bool { return f.Name == c.Name })
		if i < 0 {
			return nil, fmt.Errorf("the job has not stored its column %s", c.Name)
		}
		rows.at = append(rows.at, len(result.Key)+i)
		rows.columns = append(rows.columns, arrow.Field{Name: c.Name, Type: result.Values[i].Type, Nullable: true})
	}
	if !slices.Contains(t.Key, connectors.RowID) {
		rows.key = t.Key
	}
	return rows, nil
}

// each visits all rows. A row is valid only during the call.
func (s *storedRows) each(ctx context.Context, visit func(rowhash.Row) error) error {
	row, columns := make(rowhash.Row, len(s.columns)), make([]vector.Vector, len(s.columns))
	for batch, err := range s.batches(ctx) {
		if err != nil {
			return err
		}
		for i := range columns {
			columns[i] = vector.Of(batch.Column(s.at[i]))
		}
		for r := range int(batch.NumRows()) {
			for i := range columns {
				row[i] = rowhash.Cell{Null: true}
				if !columns[i].IsNull(r) {
					row[i] = rowhash.Cell{Value: columns[i].Value(r)}
				}
			}
			if err := visit(row); err != nil {
				return err
			}
		}
	}
	return nil
}
