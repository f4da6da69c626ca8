package edit

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// The formula of a column is its digest without the conditions that select its rows; see
// digester.ignoresRows. Rule 4 lets an edit change these conditions, but no formula of a stored
// value: a window would add dollars to cents, and a join would pass cents to a step that expects
// dollars.

// whyNotValues explains why the values that s has stored of one input differ in meaning from those
// that n gets, or returns "".
func (c *comparison) whyNotValues(n, s *plan.Node, input int) string {
	in, was := c.next.input(n, input), c.stored.input(s, input)
	if !slices.Equal(c.formulas.next.shiftedTimes(in), c.formulas.stored.shiftedTimes(was)) {
		return "its event time is computed differently"
	}
	if !slices.Equal(c.formulas.next.unnestedLists(in), c.formulas.stored.unnestedLists(was)) {
		return "its input unnests other lists, so a row stands for something else"
	}
	if !c.storesInput(s, input) {
		return ""
	}
	for _, column := range was.Columns { // verify reports the columns that only one of them has
		name := column.Name
		if in.ColumnIndex(name) >= 0 && c.formulas.next.column(in, name) != c.formulas.stored.column(was, name) {
			return "its stored column " + listColumns(was, []string{name}) + " is computed differently"
		}
	}
	return ""
}

// storesInput reports whether the state of a stored node may contain any column of an input.
func (c *comparison) storesInput(s *plan.Node, input int) bool {
	switch {
	case hasAccumulators(s): // matchAggregates compares each of them
		return false
	case s.JoinsCurrentRows() && input == 0: // these rows wait only for the end of a source transaction
		return c.manifest.Transaction != nil
	case s.Top != nil && s.Top.ByArrival && !s.Changelog: // it emits the first row at once, and stores its key
		return false
	case s.Process != nil && s.Process.Call == nil: // only the Go code knows the meaning of its state
		return s.Process.InTimeOrder
	}
	return true
}

// shiftedTimes returns the formulas that have replaced the event times of the sources of a node.
func (d *digester) shiftedTimes(n *plan.Node) (formulas []digest) {
	for _, x := range d.mainInputs(n, func(x *plan.Node) bool { return x.Retime != nil && x.Retime.Column != "" }) {
		formulas = append(formulas, d.operand(x, x.Retime.Column))
	}
	slices.Sort(formulas)
	return slices.Compact(formulas)
}

// unnestedLists returns the formulas of the lists that repeat the rows of a node.
func (d *digester) unnestedLists(n *plan.Node) (formulas []digest) {
	for _, x := range d.mainInputs(n, func(x *plan.Node) bool { return x.Unnest != nil }) {
		lists := d.unnestedLists(d.input(x, 0))
		for _, list := range x.Unnest.Lists {
			lists = append(lists, d.expression(x, list))
		}
		formulas = append(formulas, digestOf(x.Kind, lists...))
	}
	slices.Sort(formulas)
	return slices.Compact(formulas)
}

// formulaOfOperator identifies how n computes the columns that it adds.
func (d *digester) formulaOfOperator(n *plan.Node) digest {
	switch {
	case hasAccumulators(n), n.Over != nil, n.Top != nil:
		// Their tables record the options that affect values, so changing one is already a loss.
		return digestOf(n.Kind)
	case n.Arrival != nil, n.Changes != nil: // their options only name the columns
		return digestOf(n.Kind)
	case runsCode(n) && n.FunctionID() == "": // a plan does not contain Go code
		return digestOf(n.Kind)
	}
	options, operands := d.options(n)
	return digestOf(options, operands...)
}

// formulaOfUnion identifies the formulas of a column in the branches of a union. It omits the
// branches over tables that an edit adds or removes, since these do not change how the other
// branches compute the column.
func (d *digester) formulaOfUnion(n *plan.Node, name string) digest {
	var common []*plan.Node
	var differs, hasLiteral, hasTag bool
	for _, in := range d.branches(n) {
		own := d.column(in, name)
		differs = differs || own != d.column(d.input(n, 0), name)
		hasLiteral = hasLiteral || d.isLiteral[own]
		hasTag = hasTag || d.isTag[own]
		if slices.ContainsFunc(slices.Collect(maps.Keys(d.tablesOf(in))), d.isCommonTable) {
			common = append(common, in)
		}
	}
	var formulas []digest
	for _, in := range common {
		formulas = append(formulas, d.formulaOfBranch(in, common, name))
	}
	slices.Sort(formulas)
	formulas = slices.Compact(formulas)
	formula := digestOf(n.Kind, formulas...)
	if len(formulas) == 1 {
		formula = formulas[0]
	}
	if hasTag || (differs && hasLiteral) {
		d.isTag[formula] = true
	}
	return formula
}

// formulaOfBranch ties the formula of a column to its branch, so that two branches cannot exchange
// their formulas, such as n and -n. The tables identify the branch if they suffice, and otherwise
// its rows.
func (d *digester) formulaOfBranch(branch *plan.Node, all []*plan.Node, name string) digest {
	own, tables := d.column(branch, name), d.tablesOf(branch)
	formula := own
	for _, other := range all {
		if d.column(other, name) == own {
			continue
		}
		if maps.Equal(d.tablesOf(other), tables) {
			return digestOf("of rows", own, d.rows(branch))
		}
		formula = digestOf(tables, own)
	}
	return formula
}
