package algebra

import (
	"cmp"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// lifted describes a node as a filtered and renamed table, of which the job can have arrangements. Its conditions
// and the keys of columns use the names of that table.
type lifted struct {
	table      *Table
	conditions [][]plan.Expr     // lists of conjuncts; an earlier one may guard a later one
	total      []plan.Expr       // the conjuncts that cannot fail
	names      map[string]string // by column of the node
	columns    map[string]liftedColumn
}

type liftedColumn struct {
	plan.TableColumn
	typ      arrow.DataType
	computed bool // it is not Table.Plain
	// value defines a column that the table lacks. An arrangement computes it only if a join compares it.
	value *plan.Expr
}

// lift returns the description of n, or nil if it has none.
func (s *indexPlanner) lift(n *Node) *lifted {
	l, known := s.lifted[n]
	if known || !s.sharesIndexes() {
		return l
	}
	s.Spend(len(n.Columns()))
	switch n.Op {
	case ScanOp:
		l = s.liftScan(n)
	case ProjectOp, FilterOp:
		l = s.liftStep(n)
	}
	s.lifted[n] = l
	return l
}

func (s *indexPlanner) liftScan(n *Node) *lifted {
	t := n.Table
	// Constants are too small to matter.
	if !t.Shareable || t.ProcTime != "" || n.Lookup || t.Schema.HasField(plan.CarriedColumn) {
		return nil
	}
	l := &lifted{table: t, names: map[string]string{}, columns: map[string]liftedColumn{}}
	var checks []plan.Expr
	for _, e := range n.Exprs {
		name := cmp.Or(t.StoredNames[e.Column], e.Column)
		column := liftedColumn{TableColumn: t.identify(e.Column, s.Type(e.Name)), typ: s.Type(e.Name)}
		if t.Plain != nil {
			own, isPlain := t.Plain(e.Column)
			column.computed, checks = !isPlain, append(checks, own...)
		}
		l.names[e.Name], l.columns[name] = name, column
	}
	if t.RejectsRecords && !s.addColumnsOfOtherScans(l) {
		return nil
	}
	return l.where(checks)
}

// addColumnsOfOtherScans gives l all columns that the plan reads of its table, as in a self-join.
// It returns false if one of these is computed, which could fail, or may be read only in part.
func (s *indexPlanner) addColumnsOfOtherScans(l *lifted) bool {
	for _, scan := range Scans(s.root) {
		for _, e := range scan.Exprs {
			if _, isKnown := l.columns[e.Column]; isKnown || scan.Table.ID != l.table.ID {
				continue
			}
			if _, isPlain := l.table.Plain(e.Column); !isPlain || s.hasStructOfStream(scan) {
				return false
			}
			typ := s.Type(e.Name)
			l.columns[e.Column] = liftedColumn{TableColumn: l.table.identify(e.Column, typ), typ: typ}
		}
	}
	return true
}

func (s *indexPlanner) liftStep(n *Node) *lifted {
	in := s.lift(n.Inputs[0])
	if in == nil || slices.Contains(n.reads(), Now) {
		return nil
	}
	if n.Op == FilterOp && in.lacks(n.reads()) {
		return nil
	}
	if n.Op == FilterOp {
		total, _ := partition(n.Exprs, func(e plan.Expr) bool { return s.IsTotal(e) })
		l := in.where(renamed(n.Exprs, in.names))
		l.total = slices.Concat(l.total, renamed(total, in.names))
		return l
	}
	names := map[string]string{}
	for _, e := range n.Exprs {
		if !s.IsTotal(e) { // as a key, it would fail for rows that a later filter removes
			return nil
		}
		if in, names[e.Name] = in.define(e, s.Type(e.Name)); in == nil {
			return nil
		}
	}
	l := *in
	l.names = names
	return &l
}

// define returns l with a column for an expression over the columns of its node, and the name of that column. It
// returns nil if the expression reads another such column.
func (l *lifted) define(e plan.Expr, t arrow.DataType) (_ *lifted, name string) {
	if e.Op == plan.OpCol {
		return l, l.names[e.Column]
	}
	if l.lacks(e.Columns()) {
		return nil, ""
	}
	value := renamed([]plan.Expr{e}, l.names)[0].As("")
	name = "key_" + plan.Hash(value)
	out := *l
	out.columns = maps.Clone(l.columns)
	stored := plan.TableColumn{ID: name, Type: types.ArrowName(t)}
	out.columns[name] = liftedColumn{TableColumn: stored, typ: t, value: &value}
	return &out, name
}

// lacks reports whether one of some columns of the node stems from define.
func (l *lifted) lacks(columns []string) bool {
	return slices.ContainsFunc(columns, func(c string) bool { return l.columns[l.names[c]].value != nil })
}

// storedNames returns the names that some columns of the node have in an arrangement.
func (l *lifted) storedNames(columns []string) (names []string) {
	for _, column := range columns {
		names = append(names, l.names[column])
	}
	return names
}

// where returns l with another condition.
func (l *lifted) where(conjuncts []plan.Expr) *lifted {
	out := *l
	if len(conjuncts) > 0 {
		out.conditions = append(slices.Clip(l.conditions), conjuncts)
	}
	return &out
}

// renamed returns expressions with other names for their columns.
func renamed(exprs []plan.Expr, names map[string]string) []plan.Expr {
	definitions := map[string]plan.Expr{}
	for from, to := range names {
		definitions[from] = plan.Col(to)
	}
	return Substitute(exprs, definitions)
}

// indexWant describes an arrangement of a lifted table, by the names that its columns have there.
type indexWant struct {
	key     []string
	strict  []string // as in plan.Arrangement; they include the key
	columns []string // any others
	// If keepsFilter is set, the arrangement applies the conditions. Otherwise, if filterLater is set, it has
	// their columns.
	keepsFilter, filterLater bool
}

// arrangement returns the wanted arrangement.
func (l *lifted) arrangement(want indexWant) *plan.Arrangement {
	a := &plan.Arrangement{Table: l.table.ID, Key: want.key}
	a.Strict, a.Columns = map[string]plan.TableColumn{}, map[string]plan.TableColumn{}
	conditions := slices.Concat(l.conditions...)
	stored, strict := sortedSet(want.strict, want.columns), slices.Clone(want.strict)
	switch {
	case want.keepsFilter:
		a.Filter, strict = conditions, append(strict, ColumnsOf(conditions...)...)
	case want.filterLater:
		stored = sortedSet(stored, ColumnsOf(conditions...))
	}
	a.IsTable = l.table.IsStoredByKey && slices.Equal(want.key, l.table.Key) && a.Filter == nil
	for _, name := range stored {
		column := l.columns[name]
		a.Columns[name] = column.TableColumn
		if column.value != nil {
			a.Computed, strict = append(a.Computed, column.value.As(name)), append(strict, column.value.Columns()...)
		}
		if column.value != nil || column.computed {
			a.IsTable, strict = false, append(strict, name)
		}
	}
	for name, column := range l.columns {
		if l.table.RejectsRecords && column.value == nil {
			strict = append(strict, name)
		}
	}
	for _, name := range strict {
		a.Strict[name] = l.columns[name].TableColumn
	}
	return a
}
