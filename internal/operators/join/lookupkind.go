package join

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// LookupKind is the join with an external table. The planner binds the table as the second input.
type LookupKind struct{ operator.Stateless }

// TableColumns returns a table's columns of supported types, in the form that a plan stores.
func TableColumns(s *arrow.Schema) (out []plan.Column) {
	for _, f := range batch.NormalizeSchema(s).Fields() {
		if batch.Supported(f.Type) {
			out = append(out, plan.Column{Name: f.Name, Type: types.ArrowName(f.Type), Nullable: f.Nullable})
		}
	}
	return out
}

// TableOf returns the row type of a lookup's table.
func TableOf(s *plan.LookupSpec) (operator.RowType, error) {
	if s.Columns == nil {
		return operator.RowType{}, errors.New("the columns of its table are unknown")
	}
	fields := make([]arrow.Field, len(s.Columns))
	for i, c := range s.Columns {
		t, err := types.FromArrowName(c.Type)
		if err != nil {
			return operator.RowType{}, fmt.Errorf("column %q of its table: %w", c.Name, err)
		}
		fields[i] = arrow.Field{Name: c.Name, Type: t, Nullable: c.Nullable}
	}
	t := operator.RowType{From: s.Names[1], Columns: arrow.NewSchema(fields, nil)}
	t.All = t.Names()
	return t, nil
}

// lookupPlan is the resolved form of a lookup.
type lookupPlan struct {
	spec  *plan.LookupSpec
	names scope
	keys  [2][]arrow.Field // the columns that must be equal
	where *plan.Expr       // with qualified names; nil for a pure equi-join
	uses  [2][]string      // columns that the condition reads
	out   pairOutput
}

func planLookup(n *plan.Node, in []operator.RowType) (*lookupPlan, error) {
	s := n.Lookup
	l := &lookupPlan{spec: s, names: scope{names: s.Names, in: [2]operator.RowType(in)}}
	if s.Names[0] == s.Names[1] {
		return nil, fmt.Errorf("the rows and the table are both called %q: give them different names with Names", s.Names[0])
	}
	// Padding makes the table's columns nullable, which must be known before they are resolved.
	l.names.optional[1] = s.How == plan.LeftJoin
	var bad []error
	// A lookup joins on the columns in On, regardless of how the stream is keyed.
	for i := range in {
		l.names.in[i].Key = nil
	}
	// Collect all errors, so that the user can fix them in one pass.
	for _, on := range s.On {
		a, errA := in[0].Field(on.Column)
		b, errB := in[1].Field(on.Table)
		if errA == nil && errB == nil && !canLookUp(n, a.Type, b.Type) {
			errA = fmt.Errorf("column %q has type %s, but column %q of the table has type %s: cast one of them",
				a.Name, types.Name(a.Type), b.Name, types.Name(b.Type))
		}
		if errA == nil {
			errA = operator.CheckComparable(a)
		}
		if err := errors.Join(errA, errB); err != nil {
			bad = append(bad, err)
			continue
		}
		l.keys[0], l.keys[1] = append(l.keys[0], a), append(l.keys[1], b)
		l.names.in[0].Key, l.names.in[1].Key = append(l.names.in[0].Key, a.Name), append(l.names.in[1].Key, b.Name)
	}
	if s.Where != nil {
		where, cols, err := l.names.resolve(*s.Where)
		bad = append(bad, err)
		l.where = &where
		for _, c := range cols {
			l.uses[c.side] = append(l.uses[c.side], c.name)
		}
	}
	if err := errors.Join(bad...); err != nil {
		return nil, err
	}
	var err error
	l.out, err = l.names.output(s.Select, -1)
	return l, err
}

// canLookUp reports whether a column of the rows can be matched with a key column of the table.
func canLookUp(n *plan.Node, column, key arrow.DataType) bool {
	if rowkey.CommonType(column, key) != nil || (types.Is(column, types.UUID) && key.ID() == arrow.BINARY) {
		return true
	}
	// A table that is queried converts the keys itself, so a function can take a uuid or an enum as a string.
	_, whole := n.Impl.(connectors.WholeTable)
	return !whole && key.ID() == arrow.STRING && types.IsExtension(column) && !types.HasKeyForm(column)
}

// Bind implements Kind.
func (LookupKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	l, err := planLookup(n, in)
	if err != nil {
		return operator.RowType{}, err
	}
	if _, err := rowkey.NewEncoder(l.keys[0]); err != nil {
		return operator.RowType{}, err
	}
	if in[0].Changelog && l.spec.Version == "" {
		return operator.RowType{}, fmt.Errorf("the rows of %q may be retracted, "+
			"and its table may then have other rows for them: "+
			"look them up before %q, or in a table that is read whole", in[0].From, in[0].From)
	}
	out := operator.RowType{
		Columns: arrow.NewSchema(l.out.fields, nil),
		Timed:   in[0].Timed,
		Copies:  l.out.copies,
		Traits:  in[0].Project(l.out.namesOf(0)),
	}
	out.Unique = nil // the table may have several rows of a key
	for i := range in {
		out.Reads = append(out.Reads, slices.Concat(l.names.in[i].Key, l.uses[i], l.out.reads[i]))
	}
	return out, nil
}

// Open implements Kind.
func (LookupKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	return newLookup(n, lane)
}
