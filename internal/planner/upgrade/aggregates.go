package upgrade

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/plan"
)

func aggregateNamed(all []plan.Agg, name string) int {
	return slices.IndexFunc(all, func(a plan.Agg) bool { return a.Name == name })
}

// callOf returns everything that determines the state of an aggregate, as one expression.
func callOf(a plan.Agg) plan.Expr {
	e := plan.Expr{Part: fmt.Sprint(a.Func, a.Distinct, a.Shape)}
	for _, column := range []string{a.Column, a.By} {
		if column != "" {
			e.Args = append(e.Args, plan.Col(column))
		}
	}
	for _, o := range a.OrderBy {
		e.Part, e.Args = fmt.Sprint(e.Part, o.Descending, o.NullsFirst), append(e.Args, plan.Col(o.Column))
	}
	if a.Filter != nil {
		e.Part, e.Args = e.Part+" where", append(e.Args, *a.Filter)
	}
	return e
}

// matchAggregates pairs aggregates by their definitions, so that they may be renamed and reordered.
func (d *decider) matchAggregates(was, n *plan.Node, old, t *pb.Table) (aggfunc.Change, error) {
	c := aggfunc.Change{Was: aggfunc.Stored(was.Aggs(), old), Now: aggfunc.Stored(n.Aggs(), t)}
	before, in := d.input(was, n, 0)
	stateOf := func(a plan.Agg) plan.Expr {
		call := callOf(a)
		if n.Aggregate != nil && aggfunc.IsOrderedSet(a.Func) { // a group stores the result for its fraction
			call.Part += fmt.Sprint(" at ", a.Quantile)
		}
		return call
	}
	for k, a := range c.Now {
		same := func(o plan.Agg) bool { return d.sameDefinition(before, in, stateOf(o), stateOf(a)) }
		namesake, from := aggregateNamed(c.Was, a.Name), slices.IndexFunc(c.Was, same)
		if a.Func == plan.CustomAgg && (from != k || len(c.Was) != len(c.Now)) { // the plan lacks its code
			from = -1
		}
		// A changed projection upstream applies to new rows, and does not reset the aggregate.
		if namesake >= 0 && (same(c.Was[namesake]) || (from < 0 && sameJSON(stateOf(c.Was[namesake]), stateOf(a)))) {
			from = namesake
		}
		if from >= 0 && !d.repeats(before, in, callOf(c.Was[from]), callOf(a), false) {
			return c, fmt.Errorf("the input of aggregate %q has changed, and earlier rows could not be retracted", a.Name)
		}
		c.From = append(c.From, from)
	}
	for k, a := range c.Now {
		namesake := aggregateNamed(c.Was, a.Name)
		redefined := namesake >= 0 && !slices.Contains(c.From, namesake)
		noneKept := len(c.Was) > 0 && slices.Max(c.From) < 0
		if c.From[k] < 0 && (redefined || noneKept) {
			advice := "; to keep the others, give a changed aggregate a new name"
			if slices.Max(c.From) < 0 {
				advice = ", so none of them continues"
			}
			return c, fmt.Errorf("its aggregates were %s and are %s%s",
				aggregateList(accumulators(old.Columns)), aggregateList(accumulators(t.Columns)), advice)
		}
	}
	return c, nil
}

// evolveAggregates plans the conversion of a table of accumulators and of its value tables.
func (d *decider) evolveAggregates(was, n *plan.Node, old, t *pb.Table) error {
	c, err := d.matchAggregates(was, n, old, t)
	if err != nil {
		return err
	}
	d.aggregates[n.Name] = c
	if sameColumns(accumulators(old.Columns), accumulators(t.Columns)) && isIdentity(c.From) {
		return nil
	}
	if d.rewrites[t.Name], err = c.Accumulators(old, t); err != nil {
		return err
	}
	backfills, err := d.backfillAggregates(n, c)
	if err != nil {
		return err
	}
	committed := func(name string) *pb.Table { return tableOf(d.manifest.Tables, name) }
	for _, values := range d.now.Tables {
		if values.Needs != t.Name || !isValueTable(values) {
			continue
		}
		if backfills {
			d.rewrites[values.Name] = &evolve.Rewrite{To: values}
		} else if d.rewrites[values.Name], err = c.Values(committed, values); err != nil {
			return err
		}
	}
	d.reportAggregates(c, old, t, backfills)
	return nil
}

func isIdentity(from []int) bool {
	for i, k := range from {
		if i != k {
			return false
		}
	}
	return true
}

func isValueTable(t *pb.Table) bool {
	return t.Kind == aggfunc.RankedTable || t.Kind == aggfunc.DistinctTable || t.Kind == aggfunc.WindowValuesTable
}

// reportAggregates reports each changed aggregate, and records its fate.
func (d *decider) reportAggregates(c aggfunc.Change, old, t *pb.Table, backfills bool) {
	for k, a := range c.Now {
		part, result := "aggregate "+a.Name, storedColumn{t.Operator, 0, a.Name}
		was, now := aggfunc.Described(old, c.From[k]), aggfunc.Described(t, k)
		switch {
		case was == nil && backfills && !d.ignoresEarlierRows(d.now.Plan.Node(t.Operator), a):
			d.fates[result] = unknown
			d.report(t.Operator, part, New, "it counts all rows, from the stored input")
		case was == nil:
			d.fates[result] = emptyResult(a)
			d.report(t.Operator, part, New, "it counts rows from %s on; existing %s lack their earlier rows",
				d.since(), t.Label)
		case !sameType(was.Type, now.Type):
			d.fates[result] = converted
			if a.Func == plan.CollectAgg { // its text depends on the type
				d.fates[result] = unknown
			}
			d.report(t.Operator, part, Changed, "its input was %s and is %s: it keeps its values", types.NameOfStored(was.Type),
				types.NameOfStored(now.Type))
		case c.Was[c.From[k]].Name != a.Name:
			d.report(t.Operator, part, Changed, "it continues from the state of %q", c.Was[c.From[k]].Name)
		}
	}
	for i, a := range c.Was {
		if !slices.Contains(c.From, i) {
			d.report(t.Operator, "aggregate "+a.Name, Removed, "its values are discarded")
		}
	}
}

// sameType compares two stored type names. An enum remains the same type when it gains labels.
func sameType(was, now string) bool {
	a, b := types.Named(was), types.Named(now)
	return was == now || (a != nil && b != nil && types.Contains(a, types.IsEnum) && arrow.TypeEqual(a, b))
}

func emptyResult(a plan.Agg) fate {
	switch {
	case a.Func == plan.CustomAgg:
		return unknown
	case a.Counts():
		return zero
	}
	return null
}
