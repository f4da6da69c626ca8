package edit

import (
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
)

// This file is value numbering across plans. The rows of each node, and each of its columns, get a
// digest of how they are computed from the sources. Projections are inlined and filters are sorted, so
// the names and the order of stateless steps have no effect, and neither have the columns that are
// not read. Nodes that only store or move rows, such as views and backfills, have the digests of their
// input. Two columns with equal digests have equal values if the digests of their rows are equal, too.
//
// No other equivalences are recognized. Missing one costs a needless build, never a wrong view.
//
// Digests are not stored. Both plans get them from the same code, so a change of this file affects no
// existing job.

// digest identifies the rows of a node, or one of its columns.
type digest string

// digestOf returns the digest of an operation, which is any value with a JSON form.
func digestOf(operation any, operands ...digest) digest {
	text, _ := json.Marshal(operation) // plans always have a JSON form
	for _, o := range operands {
		text = append(text, o...)
	}
	sum := sha256.Sum256(text)
	return digest(sum[:])
}

// relation defines the rows of a node as the output of an operator, filtered by some conditions.
type relation struct {
	operator   digest
	conditions []digest
}

// digester computes the digests of one graph on demand.
type digester struct {
	*graph
	functions map[*plan.Node]function // of the nodes that run Go code
	// isRetyped reports whether a source adopts new types, in which even the labels of an enum count.
	isRetyped func(source *plan.Node) bool
	// isUnique reports whether the rows of a node must differ from every digest of another plan. It
	// may be nil.
	isUnique func(*plan.Node) bool
	// fromState makes the state of a node stand for its append-only input. Equal digests then mean that
	// one plan can retract the rows that the other has emitted.
	fromState bool
	// ignoresRows makes the digest of a column cover only its formula, and not the tables and conditions that
	// determine its rows. Equal digests then mean that two plans compute a key in the same way.
	ignoresRows bool
	// ignoresSides also omits the joins that a column has passed, so that reordering joins does not change it.
	ignoresSides bool
	// isCommonTable reports whether both plans read a table. Only ignoresRows needs it.
	isCommonTable func(name string) bool

	relations map[*plan.Node]relation
	rowsOf    map[*plan.Node]digest
	columns   map[nodeColumn]digest
	isLiteral map[digest]bool // the formulas that read no column
	// isTag has the formulas that depend on a literal which differs among the branches of a union.
	isTag map[digest]bool
}

type nodeColumn struct {
	node *plan.Node
	name string
}

// with returns a digester like d for another graph, or with other options.
func (d digester) with(g *graph, functions map[*plan.Node]function) *digester {
	d.graph, d.functions = g, functions
	d.relations = map[*plan.Node]relation{}
	d.rowsOf = map[*plan.Node]digest{}
	d.columns = map[nodeColumn]digest{}
	d.isLiteral = map[digest]bool{}
	d.isTag = map[digest]bool{}
	return &d
}

// rows identifies which rows a node emits.
func (d *digester) rows(n *plan.Node) digest {
	if known, ok := d.rowsOf[n]; ok {
		return known
	}
	r := d.relation(n)
	rows := r.operator
	if len(r.conditions) > 0 {
		conditions := slices.Compact(slices.Sorted(slices.Values(r.conditions)))
		rows = digestOf("where", slices.Insert(conditions, 0, r.operator)...)
	}
	d.rowsOf[n] = rows
	return rows
}

// passesRows reports whether a node emits the rows of its input, possibly filtered.
func passesRows(n *plan.Node) bool {
	switch n.Kind {
	case plan.KindFilter, plan.KindProject, plan.KindKeyBy, plan.KindTrim, plan.KindBackfill, plan.KindView,
		plan.KindNormalize, plan.KindArrival:
		return true
	}
	// A plain copy of a table omits the conversion of upserts to a changelog and back.
	return n.Changes != nil && n.Changes.Key != nil
}

func (d *digester) relation(n *plan.Node) relation {
	r, ok := d.relations[n]
	if ok {
		return r
	}
	switch {
	case n.Source != nil:
		r.operator = sourceDigest(n)
	case n.Kind == plan.KindUnion:
		var rows []digest
		for _, in := range d.branches(n) {
			rows = append(rows, d.rows(in))
		}
		r.operator = digestOf(n.Kind, rows...)
	case passesRows(n):
		r = d.relation(d.input(n, 0))
	default:
		r.operator = d.operator(n)
	}
	if conditions := d.conditions(n); conditions != nil {
		r.conditions = slices.Concat(r.conditions, conditions)
	}
	if d.isUnique != nil && d.isUnique(n) {
		r.operator = digestOf([]string{"unique", n.Name}, r.operator)
	}
	d.relations[n] = r
	return r
}

// sourceDigest is equal for twins. It includes the name of the table, because the identity of a source
// does not cover the options with which it parses its input.
func sourceDigest(n *plan.Node) digest {
	var key []string
	if n.Source.Capture != nil {
		key = n.Source.Capture.Key
	}
	return digestOf([]any{tableOf(n), n.Source.Identity, n.Source.Capture != nil, key})
}

// tableOf identifies the table of a source. A constant has a generated name, so its rows identify it.
func tableOf(source *plan.Node) string {
	if source.Source.Constant {
		return source.Source.Identity
	}
	return source.TableName()
}

// conditions returns the predicates that a row must satisfy to pass a node.
func (d *digester) conditions(n *plan.Node) (all []digest) {
	if n.Filter != nil {
		for todo := []plan.Expr{*n.Filter}; len(todo) > 0; todo = todo[1:] {
			if todo[0].Op == plan.OpAnd {
				todo = append(todo, todo[0].Args...)
			} else {
				all = append(all, d.expression(n, todo[0]))
			}
		}
	}
	if n.Others != nil && n.Others.Results && n.Changelog { // an expression that fails is null
		return all
	}
	// A row for which an expression fails is missing, even if nothing reads that column.
	for _, e := range selectionOf(n) {
		if d.mayFail(n, e) {
			all = append(all, digestOf("succeeds", d.expression(n, e)))
		}
	}
	// If the filter of one aggregate fails, the others miss the row too.
	for _, a := range n.Aggs() {
		if a.Filter != nil && !d.hides(n, 0) && d.mayFail(n, *a.Filter) {
			all = append(all, digestOf("succeeds", d.expression(n, *a.Filter)))
		}
	}
	return all
}

// selectionOf returns the expressions with which a node computes its columns, if it has any.
func selectionOf(n *plan.Node) []plan.Expr {
	switch {
	case n.Join != nil:
		return n.Join.Select
	case n.Lookup != nil:
		return n.Lookup.Select
	}
	return n.Project
}

// mayFail reports whether an expression over the input of n fails for ordinary values.
func (d *digester) mayFail(n *plan.Node, e plan.Expr) bool {
	if len(e.Args) == 0 {
		return false
	}
	checker := kernel.NewChecker(nil, func(name string) arrow.DataType {
		var columns []plan.Column
		side, name := d.resolve(n, name)
		if side >= 0 {
			columns = d.input(n, side).Columns
		} else if n.Lookup != nil {
			columns = n.Lookup.Columns
		}
		if i := slices.IndexFunc(columns, func(c plan.Column) bool { return c.Name == name }); i >= 0 {
			return types.Named(columns[i].Type)
		}
		return nil
	})
	for todo := []plan.Expr{e}; len(todo) > 0; todo = append(todo[1:], todo[0].Args...) {
		if checker.MayFail(todo[0]) {
			return true
		}
	}
	return false
}

// branches returns the inputs of a union in canonical order.
func (d *digester) branches(n *plan.Node) (branches []*plan.Node) {
	for i := range n.Inputs {
		branches = append(branches, d.input(n, i))
	}
	slices.SortStableFunc(branches, func(a, b *plan.Node) int {
		return strings.Compare(string(d.rows(a)), string(d.rows(b)))
	})
	return branches
}

// hides reports whether the state of n stands for one of its inputs; see digester.fromState.
func (d *digester) hides(n *plan.Node, input int) bool {
	return d.fromState && d.isStateful(n) && !passesRows(n) && !d.input(n, input).Changelog
}

// operator identifies a node by its input rows, its options and the columns that these refer to.
// Options that only add columns are part of these columns.
func (d *digester) operator(n *plan.Node) digest {
	var operands []digest
	for i := range n.Inputs {
		if d.hides(n, i) {
			operands = append(operands, digestOf(n.Name))
			continue
		}
		in := d.input(n, i)
		operands = append(operands, d.rows(in))
		if n.GroupsByKey() || n.Kind == plan.KindArrange || n.Delta != nil {
			for _, name := range d.key(in) {
				operands = append(operands, d.column(in, name))
			}
		}
	}
	options, references := d.options(n)
	return digestOf(options, append(operands, references...)...)
}

// options returns the options that determine which rows a node emits, without the names of any columns. It also
// returns the digests of these columns.
func (d *digester) options(n *plan.Node) (_ *plan.Node, operands []digest) {
	options, refs := rowOptions(n).Editable()
	for _, e := range refs.Exprs {
		operands = append(operands, d.expression(n, *e))
		*e = plan.Expr{Name: e.Name}
	}
	for _, o := range refs.Orders {
		refs.Columns = append(refs.Columns, &o.Column)
	}
	for _, name := range refs.Columns {
		operands = append(operands, d.operand(n, *name))
		*name = ""
	}
	reads := d.functions[n].reads
	if n.Match != nil {
		reads = n.Match.Reads()
	}
	for _, name := range reads {
		operands = append(operands, d.operand(n, name))
	}
	options.Name = d.functions[n].name
	return options, operands
}

// rowOptions returns a copy of n with only the options that determine which rows it emits.
func rowOptions(n *plan.Node) *plan.Node {
	n, _ = plan.NewNode(n).Editable()
	n.Carry, n.Inexact = nil, false
	if n.KeysReturn { // the state is valid for a TTL of any length
		n.TTL = 0
	}
	switch {
	case n.Aggregate != nil:
		n.Aggregate.Aggs = nil
	case n.Window != nil:
		n.Window.Aggs, n.Window.ZoneRules = nil, 0
	case n.History != nil: // twins have the same history
		n.History = &plan.NormalizeSpec{As: n.History.As}
	case n.Over != nil:
		n.Over.Aggs = nil
	case n.Top != nil && n.Top.Rank != "":
		n.Top.Rank = "rank"
	case n.Delta != nil, n.Kind == plan.KindImport:
		n.Project = nil
	case n.Join != nil:
		n.Join.Names, n.Join.Select = [2]string{}, nil
	case n.Lookup != nil: // a change of its table never affects earlier rows
		n.Lookup.Names, n.Lookup.Select = [2]string{}, nil
		n.Lookup.Columns, n.Lookup.Version = nil, ""
	case n.Time != nil: // the other options tune watermarks
		e, _ := n.Time.EventTime()
		n.Time = &plan.TimeSpec{TimeExpr: &e}
	case n.Process != nil && n.Process.Call != nil: // see matchCall for the rest
		call := &plan.ProcessCall{Columns: n.Process.Call.Columns, SortsBy: n.Process.Call.SortsBy}
		n.Process = &plan.ProcessSpec{InTimeOrder: n.Process.InTimeOrder, Call: call}
	case n.Process != nil:
		byName := func(a, b plan.StateDecl) int { return strings.Compare(a.Name, b.Name) }
		state := slices.SortedFunc(slices.Values(n.Process.State), byName)
		n.Process = &plan.ProcessSpec{State: state, InTimeOrder: n.Process.InTimeOrder}
	}
	return n
}

// column identifies an output column of a node.
func (d *digester) column(n *plan.Node, name string) digest {
	id := nodeColumn{n, name}
	if _, ok := d.columns[id]; !ok {
		d.columns[id] = d.deriveColumn(n, name)
	}
	return d.columns[id]
}

func (d *digester) deriveColumn(n *plan.Node, name string) digest {
	if name == connectors.OpColumn { // either the source or a later step provides it
		return digestOf(name)
	}
	for _, e := range selectionOf(n) {
		if e.Name == name || (e.Name == "" && strings.HasSuffix("."+e.Column, "."+name)) {
			return d.expression(n, e)
		}
	}
	for k, a := range n.Aggs() {
		if a.Name == name {
			result := plan.Agg{Quantile: a.Quantile, N: a.N, Exact: a.Exact}
			return digestOf(result, d.producer(n), d.accumulator(n, k))
		}
	}
	switch {
	case n.Source != nil && d.ignoresRows:
		return digestOf([]string{name})
	case n.Source != nil:
		return digestOf([]string{tableOf(n), name, d.typeClass(n, name)})
	case n.Kind == plan.KindUnion && d.ignoresRows:
		return d.formulaOfUnion(n, name)
	case n.Kind == plan.KindUnion:
		var columns []digest
		for _, in := range d.branches(n) {
			columns = append(columns, d.column(in, name))
		}
		return digestOf(n.Kind, columns...)
	case n.Delta != nil && (name == plan.CauseColumn || name == plan.CarriedColumn):
		return digestOf(name)
	case n.Kind == plan.KindDeltaJoin: // its own columns are in its selection
		return d.column(d.input(n, 1), name)
	case n.Kind == plan.KindLateRows:
		return d.column(d.input(d.input(n, 0), 0), name)
	case runsCode(n): // a filter passes the column on, and any other function computes it
		return digestOf(name, d.producer(n), d.operand(n, name))
	case n.Arrival != nil && n.Arrival.Time == name:
		return digestOf("processing time", d.producer(n))
	case n.Arrival != nil && n.Arrival.Position == name:
		return digestOf([]any{"position", n.Arrival.Reversed}, d.producer(n))
	case n.Top != nil && n.Top.Rank == name:
		return digestOf("rank", d.producer(n))
	case addsColumn(n, name), aggregates(n) && !slices.Contains(d.key(n), name):
		return digestOf(name, d.producer(n))
	}
	return d.operand(n, name)
}

// formulaOfUnion identifies the distinct formulas of a column among the branches of a union. It omits the branches
// over tables that an edit adds or removes, since these do not change how the other branches compute the column.
func (d *digester) formulaOfUnion(n *plan.Node, name string) digest {
	var formulas []digest
	var differs, hasLiteral, hasTag bool
	for _, in := range d.branches(n) {
		own := d.column(in, name)
		differs = differs || own != d.column(d.input(n, 0), name)
		hasLiteral = hasLiteral || d.isLiteral[own]
		hasTag = hasTag || d.isTag[own]
		if slices.ContainsFunc(slices.Collect(maps.Keys(d.tablesOf(in))), d.isCommonTable) {
			formulas = append(formulas, own)
		}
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

// producer identifies the operator that computes a column of n.
func (d *digester) producer(n *plan.Node) digest {
	if d.ignoresRows {
		return digestOf(n.Kind)
	}
	return d.relation(n).operator
}

func aggregates(n *plan.Node) bool { return n.Aggregate != nil || n.Window != nil || n.Match != nil }

// addsColumn reports whether the options of n name a column that it computes.
func addsColumn(n *plan.Node, name string) bool {
	if n.Call != nil {
		return n.Call.Column == name
	}
	if n.Unnest != nil {
		isElement := func(e plan.Expr) bool { return e.Name == name }
		return n.Unnest.Position == name || slices.ContainsFunc(n.Unnest.Lists, isElement)
	}
	return n.Changes != nil && n.Changes.Op == name
}

// typeClass returns a string that changes if a source would read other values for a column. Integers
// keep their values in another width, nested columns may gain fields, and enums may gain labels.
func (d *digester) typeClass(source *plan.Node, column string) string {
	i := source.ColumnIndex(column)
	if i < 0 {
		return ""
	}
	name := source.Columns[i].Type
	switch t := types.Named(name); {
	case t == nil:
		return name
	case types.IsInteger(t):
		return "integer"
	case types.Contains(t, types.IsEnum) && d.isRetyped(source):
		return name
	case types.IsNested(t):
		return "nested"
	case types.IsEnum(t):
		return "enum"
	}
	return name
}

// accumulator identifies the state of aggregate k of n, given the rows that it has seen.
func (d *digester) accumulator(n *plan.Node, k int) digest {
	if n.Over == nil && d.hides(n, 0) {
		return digestOf(n.StateOf(k))
	}
	a := n.Aggs()[k]
	call := d.expression(n, callOf(n, a))
	if a.Func == plan.CustomAgg { // a plan lacks the code, so the names stand for it
		return digestOf([]string{writtenName(n), a.Name}, call)
	}
	return call
}

// expression identifies an expression over the input of n.
func (d *digester) expression(n *plan.Node, e plan.Expr) digest {
	if e.Op == plan.OpCol {
		return d.operand(n, e.Column)
	}
	var operands []digest
	for _, arg := range e.Args {
		operands = append(operands, d.expression(n, arg))
	}
	e.Args, e.Name = nil, ""
	result := digestOf(e, operands...)
	if !d.ignoresRows {
		return result
	}
	d.isLiteral[result] = true
	for _, operand := range operands {
		d.isLiteral[result] = d.isLiteral[result] && d.isLiteral[operand]
		d.isTag[result] = d.isTag[result] || d.isTag[operand]
	}
	return result
}

// operand identifies a column of the input of n.
func (d *digester) operand(n *plan.Node, name string) digest {
	if d.isMergedKey(n, name) {
		return digestOf("using", d.operand(n, n.Join.Names[0]+"."+name), d.operand(n, n.Join.Names[1]+"."+name))
	}
	side, name := d.resolve(n, name)
	if side < 0 || name == "" {
		return digestOf(name)
	}
	if d.hides(n, side) {
		if i := slices.Index(d.key(d.input(n, side)), name); i >= 0 { // a stored key has no names
			return digestOf([]any{n.Name, side, i})
		}
		return digestOf([]any{n.Name, side, name})
	}
	column := d.column(d.input(n, side), name)
	if n.Join != nil && !d.ignoresSides { // both sides may read the same source
		return digestOf(side, column)
	}
	if n.Delta != nil && !d.ignoresSides {
		return digestOf(n.Delta.Position, column)
	}
	return column
}

// isMergedKey reports whether a name is a key of both inputs of a join, and so has a value even if the first
// input has no row.
func (d *digester) isMergedKey(n *plan.Node, name string) bool {
	if n.Join == nil || (n.Join.How != plan.RightJoin && n.Join.How != plan.FullJoin) {
		return false
	}
	return slices.Contains(d.key(d.input(n, 0)), name) && slices.Contains(d.key(d.input(n, 1)), name)
}

// resolve returns the input and the column that a name in the options of n refers to. The input is
// -1 for the columns of a lookup table, and for the bounds of a join's window.
func (d *digester) resolve(n *plan.Node, name string) (side int, column string) {
	var names [2]string
	switch {
	case n.Join != nil:
		names = n.Join.Names
	case n.Lookup != nil:
		names = n.Lookup.Names
	default:
		return 0, name
	}
	for _, separator := range []string{".", "", "_"} {
		for i := range n.Inputs {
			column, ok := name, true
			if separator != "" {
				column, ok = strings.CutPrefix(name, names[i]+separator)
			}
			if ok && d.input(n, i).ColumnIndex(column) >= 0 {
				return i, column
			}
		}
	}
	return -1, strings.TrimPrefix(name, names[1]+".")
}
