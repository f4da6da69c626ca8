package binder

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// HistoryCatalog is a Catalog that can follow the changes of its tables.
type HistoryCatalog interface {
	// History returns the changes of a table as an append-only table, or explains why it has none.
	// The result begins with the columns of t.
	History(t *algebra.Table, kind plan.HistoryKind) (*algebra.Table, error)
}

const changesFunction = "changes"

func (b *Binder) history(at node, t *algebra.Table, kind plan.HistoryKind) *algebra.Table {
	catalog, ok := b.env.Catalog.(HistoryCatalog)
	if !ok {
		b.fail(at, sqlstate.Unsupported, "only a job follows the %s of %q; a session sees just its current rows",
			kind, t.Name)
	}
	history, err := catalog.History(t, kind)
	b.check(at, sqlstate.Unsupported, err)
	return history
}

// changes binds changes(t) in FROM.
func (b *Binder) changes(f *parser.TableFunction) source {
	var name *parser.TableRef
	if len(f.Args) == 1 && f.Named == nil && !f.Ordinality {
		name, _ = f.Args[0].(*parser.TableRef)
	}
	if name == nil {
		b.fail(f, sqlstate.UndefinedFunction, "changes takes the name of a table, as in changes(orders)")
	}
	parts := name.Name
	entry, err := b.env.Catalog.Relation(parts)
	b.check(name, sqlstate.UndefinedTable, err)
	if entry.Table == nil {
		b.unsupported(name, "changes of a view")
	}
	alias := parts[len(parts)-1].Normalized()
	return b.scan(b.history(name, entry.Table, plan.Changes), alias, f.Alias)
}

// versions is the right side of FOR SYSTEM_TIME AS OF, as a selection from all versions of its
// rows. The selection must follow the join, because a version that it rejects still ends the
// previous one.
type versions struct {
	algebra.Selection
	name         string
	outputs      []string
	key          []string // columns of Input
	keyNames     []string // as the user knows them; nil for a view
	time, change string   // columns of Input
}

// versionsOf returns the versions of a table that changes, or of a view of the latest row of each
// key. It reports false for any other append-only input, each of whose rows is a version.
func (b *Binder) versionsOf(ref *parser.TableRef, right *algebra.Node) (v versions, ok bool) {
	v = versions{Selection: algebra.SelectionOf(right), outputs: right.Columns()}
	v.name = ref.Name[len(ref.Name)-1].Normalized()
	changes := slices.ContainsFunc(algebra.Scans(right), func(n *algebra.Node) bool { return n.Table.Changing })
	switch {
	case changes && v.Input.Op == algebra.ScanOp:
		b.scanVersions(ref, &v)
		return v, true
	case changes:
		b.fail(ref, sqlstate.Unsupported, "%q combines rows that change, so it has no versions by event time: join "+
			"each of its tables FOR SYSTEM_TIME AS OF that time instead", v.name)
	}
	return v, b.undoDeduplication(&v)
}

// scanVersions replaces the scan of a table by a scan of its history.
func (b *Binder) scanVersions(at node, v *versions) {
	current := v.Input
	v.Input = b.Scan(b.history(at, current.Table, plan.Versions))
	columns := map[string]string{}
	for _, e := range v.Input.Exprs {
		columns[e.Column] = e.Name
	}
	renamed := map[string]plan.Expr{}
	for _, e := range current.Exprs {
		renamed[e.Name] = plan.Col(columns[e.Column])
	}
	v.Replace(renamed)
	isClock := func(e plan.Expr) bool { return e.Column == current.Table.ProcTime } // the source lacks it
	v.Input.Exprs = slices.DeleteFunc(v.Input.Exprs, isClock)
	v.keyNames, v.time, v.change = current.Table.Key, columns[plan.ChangeTimeColumn], columns[plan.ChangeColumn]
	for _, name := range v.keyNames {
		v.key = append(v.key, columns[name])
	}
}

// undoDeduplication recognizes row_number() OVER (PARTITION BY key ORDER BY event_time DESC) = 1,
// which Flink calls a versioned view. It replaces the latest rows by all rows, and reports whether
// it has.
func (b *Binder) undoDeduplication(v *versions) bool {
	w := v.Input
	if w.Op != algebra.WindowOp || len(w.Aggs) != 1 || w.Aggs[0].Func != plan.RowNumberFunc {
		return false
	}
	if len(w.Order) != 1 || !w.Order[0].Descending || !b.eventTimes[w.Order[0].Column] {
		return false
	}
	first := slices.IndexFunc(v.Conditions, func(e plan.Expr) bool {
		return (e.Op == plan.OpEq || e.Op == plan.OpLe) && e.Args[0].Column == w.Aggs[0].Name && e.Args[1].Lit.Int == 1
	})
	if first < 0 {
		return false
	}
	v.Conditions = slices.Delete(v.Conditions, first, first+1)
	v.Replace(map[string]plan.Expr{w.Aggs[0].Name: plan.Cast(1, types.Int64)})
	change := b.Define("change", plan.Lit(connectors.OpInsert))
	v.Input, v.key = w.Inputs[0].Extend(change), w.Keys
	v.time, v.change = w.Order[0].Column, change.Name
	return true
}

// joinVersions joins each row of left with the version that was valid at a time.
func (b *Binder) joinVersions(j *parser.Join, left *algebra.Node, at plan.Expr, v versions,
	on []plan.Expr) *algebra.Node {
	leftColumns := left.Columns()
	equalities, rest := b.splitKeyCondition(j, left, v, algebra.Substitute(on, v.Columns))
	isLeft, conditions := j.Kind == "left", slices.Concat(v.Conditions, rest)
	compare := at.Ge(plan.Col(v.time))
	var joined *algebra.Node
	if runsOnce := !b.env.Now.IsZero(); runsOnce {
		joined = b.asOf(j, [2]*algebra.Node{left, v.Input}, append(equalities, compare), isLeft)
	} else {
		if at.Op != plan.OpCol {
			column := b.define("time", at)
			left, compare.Args[0] = left.Extend(column), plan.Col(column.Name)
		}
		joined = algebra.VersionJoin(left, v.Input, compare, equalities, v.change, isLeft)
	}
	columns := algebra.Refs(leftColumns)
	matches := plan.Col(v.change).IsNull().Not()
	for _, e := range conditions {
		matches = plan.If(matches, e, false) // a condition may fail on the padding
	}
	for _, name := range v.outputs {
		value := v.Columns[name].As("")
		if isLeft && (len(conditions) > 0 || !v.Input.Has(value.Column)) {
			value = plan.If(matches, value, plan.Cast(nil, b.Type(name)))
		}
		columns = append(columns, value.As(name))
	}
	if !isLeft {
		joined = joined.Filter(conditions...)
	}
	return joined.Project(columns...)
}

// splitKeyCondition returns an equality with the left input for each column of the key, and the
// other conditions.
func (b *Binder) splitKeyCondition(at node, left *algebra.Node, v versions,
	on []plan.Expr) (equalities, rest []plan.Expr) {
	rest = on
	for k, key := range v.key {
		equatesKey := func(value, other plan.Expr) bool {
			if t := b.Type(key); value.Op == plan.OpCast && (types.IsInteger(t) || types.IsText(t)) {
				value = value.Args[0] // the comparison has widened it
			}
			return value.Column == key && left.Has(other.Columns()...)
		}
		i := slices.IndexFunc(rest, func(e plan.Expr) bool {
			return e.Op == plan.OpEq && (equatesKey(e.Args[0], e.Args[1]) || equatesKey(e.Args[1], e.Args[0]))
		})
		if i < 0 {
			missing := "each column of its PARTITION BY"
			if v.keyNames != nil {
				missing = `its key column "` + v.keyNames[k] + `"`
			}
			b.fail(at, sqlstate.Unsupported, "a join with the versions of %q must find one row by its key: "+
				"add an equality with %s to ON", v.name, missing)
		}
		equalities, rest = append(equalities, rest[i]), slices.Delete(rest, i, i+1)
	}
	return equalities, rest
}
