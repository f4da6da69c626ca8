package algebra

import (
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// lifted describes a node as a filtered and renamed table or shared join. Its conditions and the keys of columns
// use the names of that table or join.
type lifted struct {
	table      *Table
	join       *plan.SharedJoin
	depth      int // as in Table.Depth
	changing   bool
	conditions [][]plan.Expr     // lists of conjuncts; an earlier one may guard a later one
	names      map[string]string // by column of the node
	columns    map[string]liftedColumn

	users [2]int // of the arrangements of the join, by input of its node
	// isTentative is set if the join is worth sharing only as the input of another shared join.
	isTentative bool
}

type liftedColumn struct {
	plan.TableColumn
	typ      arrow.DataType
	computed bool // it is not Table.Plain
	// value defines a column that the table or join lacks. Only the key of an arrangement can compute it.
	value *plan.Expr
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

// only returns l with some columns of its node. It returns nil if an arrangement by the key would lack one of them.
func (l *lifted) only(columns, key []string) *lifted {
	out := *l
	out.names = map[string]string{}
	for column, name := range l.names {
		if !slices.Contains(columns, column) {
			continue
		}
		if l.columns[name].value != nil && !slices.Contains(key, name) {
			return nil
		}
		out.names[column] = name
	}
	return &out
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

// unarranged returns an arrangement with only the input of l.
func (l *lifted) unarranged() *plan.Arrangement {
	if l.join != nil {
		return &plan.Arrangement{Join: l.join}
	}
	return &plan.Arrangement{Table: l.table.ID}
}

// identity identifies the rows of the input of l.
func (l *lifted) identity() string {
	if l.join == nil {
		return l.table.ID
	}
	return l.unarranged().Shape()
}

// arrangement returns the arrangement by a key that has the columns of l.
func (l *lifted) arrangement(key []string, level int, keepsFilter, isOptional bool) *plan.Arrangement {
	a := l.unarranged()
	a.Key, a.Level, a.Strict, a.Columns = key, level, map[string]plan.TableColumn{}, map[string]plan.TableColumn{}
	conditions := slices.Concat(l.conditions...)
	stored, strict := slices.Concat(key, slices.Collect(maps.Values(l.names))), slices.Clone(key)
	for _, name := range key {
		if value := l.columns[name].value; value != nil {
			a.Computed, strict = append(a.Computed, value.As(name)), append(strict, value.Columns()...)
		}
	}
	if keepsFilter {
		a.Filter, strict = conditions, append(strict, ColumnsOf(conditions...)...)
	} else {
		stored = append(stored, ColumnsOf(conditions...)...)
	}
	for _, name := range stored {
		a.Columns[name] = l.columns[name].TableColumn
		if isOptional || l.columns[name].computed {
			strict = append(strict, name)
		}
	}
	for _, name := range strict {
		a.Strict[name] = l.columns[name].TableColumn
	}
	return a
}

// add gives a join the columns of one side, and the conditions that its arrangement has not applied.
func (l *lifted) add(side int, in *lifted, keepsFilter bool) {
	joined := map[string]string{}
	for name, column := range in.columns {
		joined[name] = plan.JoinedName(side, name)
		column.computed, column.value = false, nil // the arrangement has stored it
		l.columns[joined[name]] = column
	}
	if side == 0 || (l.join.Kind != plan.SemiJoin && l.join.Kind != plan.AntiJoin) {
		for column, name := range in.names {
			l.names[column] = joined[name]
		}
	}
	for i := 0; !keepsFilter && i < len(in.conditions); i++ {
		l.conditions = append(l.conditions, renamed(in.conditions[i], joined))
	}
}
