package algebra

import (
	"cmp"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// joinTree describes a node as a join of inputs that equalities connect to a tree, followed by filters. It does not
// depend on the order in which the node joins them. Its values are immutable.
type joinTree struct {
	inputs []treeInput
	edges  []joinEdge // the last edge belongs to the outermost join
	// The remaining fields use the columns of the inputs, whose names are distinct.
	equal      equivalence       // the columns that inner joins equate
	conditions [][]plan.Expr     // lists of conjuncts; an earlier one may guard a later one
	names      map[string]string // by column of the node

	order []placement // the inputs, as a delta join reads them
}

type treeInput struct {
	node       *Node
	keys       []plan.Expr // define the columns of its edges that the node lacks
	keyMayFail bool
	isOptional bool // it is the right input of a left, semi or anti join
}

// joinEdge equates columns of two inputs. Unless it is an inner join, the second input is the optional one.
type joinEdge struct {
	kind    plan.JoinKind
	ends    [2]int
	columns [2][]string
}

// treeOf returns the description of a node, or nil if it has none. It describes the inputs first.
func (s *indexPlanner) treeOf(n *Node) *joinTree {
	t, known := s.trees[n]
	if known {
		return t
	}
	s.Spend(len(n.Columns()))
	switch {
	case s.timed[n] || slices.Contains(n.reads(), Now):
		// Indexes have no event times, and the clock must be read in place.
	case n.Op == JoinOp:
		t = s.treeOfJoin(n)
	case n.Op == FilterOp && s.treeBelow(n.Inputs[0]) != nil:
		t = new(*s.treeBelow(n.Inputs[0]))
		t.conditions = append(slices.Clip(t.conditions), renamed(n.Exprs, t.names))
	case n.Op == ProjectOp && every(n.Exprs, isColumn) && s.treeBelow(n.Inputs[0]) != nil:
		below := s.treeBelow(n.Inputs[0])
		t = new(*below)
		t.names = map[string]string{}
		for _, e := range n.Exprs {
			t.names[e.Name] = below.names[e.Column]
		}
	}
	s.trees[n] = t
	return t
}

func isColumn(e plan.Expr) bool { return e.Op == plan.OpCol }

// treeBelow is treeOf for an input. A join with several parents is computed once, so it is not merged into the tree.
func (s *indexPlanner) treeBelow(in *Node) *joinTree {
	if s.parents[in] > 1 {
		return nil
	}
	return s.treeOf(in)
}

// leafOf returns a tree with a single input, or nil if the rows of n cannot be indexed.
func (s *indexPlanner) leafOf(n *Node) *joinTree {
	// A private join uses such times to discard rows, or passes them on.
	if s.lift(n) == nil && (hasEventTime(n) || Contains(n, ArrivalOp)) {
		return nil
	}
	// An index would store the whole struct, and so lose records because of fields that are unused.
	if s.hasStructOfStream(n) {
		return nil
	}
	t := &joinTree{inputs: []treeInput{{node: n}}, equal: equivalence{}, names: map[string]string{}}
	for _, column := range n.Columns() {
		t.names[column] = column
	}
	return t
}

// hasStructOfStream reports whether n may read structs from a table with RejectsRecords.
func (s *indexPlanner) hasStructOfStream(n *Node) bool {
	isStruct := func(t arrow.DataType) bool { return t.ID() == arrow.STRUCT }
	for _, scan := range Scans(n) {
		for _, column := range scan.Columns() {
			if scan.Table.RejectsRecords && types.Contains(s.Type(column), isStruct) {
				return true
			}
		}
	}
	return false
}

// treeOfJoin returns the largest tree for a join that a delta join can compute.
func (s *indexPlanner) treeOfJoin(n *Node) *joinTree {
	if n.Kind == plan.FullJoin || s.readsRanges(n) {
		return nil
	}
	var choices [2][]*joinTree
	for i, in := range n.Inputs {
		// A private join checks the key of an append-only input, and drops the rows that have found their match.
		if !mayChange(in) && s.estimates.joinsOnKeyOf(n, i) {
			return nil
		}
		if i == 0 || n.Kind == plan.InnerJoin {
			choices[i] = append(choices[i], s.treeBelow(in))
		}
		choices[i] = append(choices[i], s.leafOf(in))
	}
	for _, left := range choices[0] {
		for _, right := range choices[1] {
			if left == nil || right == nil {
				continue
			}
			if t := s.connect(n, [2]*joinTree{left, right}); t != nil && s.chooseRoot(t) {
				return t
			}
		}
	}
	return nil
}

// readsRanges reports whether a private join would sort its inputs, and so need not test all pairs of a key.
func (s *indexPlanner) readsRanges(n *Node) bool {
	isDynamicFilter := s.applies(plan.DynamicFilterRule) && onlyCompares(n) && slices.ContainsFunc(n.Inputs, isScalar)
	return isDynamicFilter || (s.hasManyPairs(n) && rangeBounds(n) != nil)
}

// mayChange reports whether rows of n may be retracted for a reason other than an outer join.
func mayChange(n *Node) bool {
	return Contains(n, AggregateOp, TopOp) || slices.ContainsFunc(Scans(n), func(n *Node) bool { return n.Table.Changing })
}

// keyOperand is one way to compute a side of an equality.
type keyOperand struct {
	input int // of the side's tree
	value plan.Expr
}

// treeEquality is an equality of a join of two trees.
type treeEquality struct {
	condition plan.Expr       // over the columns of the join's inputs
	operands  [2][]keyOperand // by side; the one that the condition has comes first
}

// operandIn returns how an input of a side can compute that side of the equality.
func (e treeEquality) operandIn(side, input int) (value plan.Expr, ok bool) {
	for _, o := range e.operands[side] {
		if o.input == input {
			return o.value, true
		}
	}
	return value, false
}

// connect returns the tree for a join, given trees for its inputs. It returns nil unless an edge between two of
// their inputs can stand for the join.
func (s *indexPlanner) connect(n *Node, sides [2]*joinTree) *joinTree {
	for _, in := range sides[1].inputs { // both sides may read the same node
		if slices.ContainsFunc(in.node.Columns(), func(c string) bool { return sides[0].inputWith(c) >= 0 }) {
			return nil
		}
	}
	keys, residual := joinKeys(n)
	var equalities []treeEquality
	for _, k := range keys {
		values, ok := s.keyValues(k)
		if !ok || rowkey.CommonType(s.MustTypeOf(values[0]), s.MustTypeOf(values[1])) == nil {
			return nil // as a residual, it would make the join read more rows
		}
		e := treeEquality{condition: k.condition}
		for i, value := range values {
			e.operands[i] = s.operandsOf(sides[i], value)
		}
		equalities = append(equalities, e)
	}
	ends, used := s.chooseEnds(n.Kind, sides, equalities)
	for _, e := range equalities {
		if !slices.ContainsFunc(used, func(u treeEquality) bool { return Equal(u.condition, e.condition) }) {
			residual = append(residual, e.condition)
		}
	}
	if used == nil || (residual != nil && n.Kind != plan.InnerJoin) {
		return nil
	}

	t := concatTrees(sides, n.Kind)
	edge := joinEdge{kind: n.Kind, ends: [2]int{ends[0], len(sides[0].inputs) + ends[1]}}
	for _, e := range used {
		for side, end := range edge.ends {
			value, _ := e.operandIn(side, ends[side])
			edge.columns[side] = append(edge.columns[side], s.keyColumn(&t.inputs[end], value))
		}
	}
	t.edges = append(t.edges, edge)
	if residual != nil {
		t.conditions = append(t.conditions, renamed(residual, t.names))
	}
	for _, k := range keys {
		if n.Kind != plan.InnerJoin || !equatesColumns(k.condition) {
			continue
		}
		if hasSameEquality(s.Type(k.sides[0].Column), s.Type(k.sides[1].Column)) {
			t.equal.add(renamed([]plan.Expr{k.condition}, t.names)[0])
		}
	}
	return t
}

// concatTrees returns the inputs, edges and conditions of both sides of a join.
func concatTrees(sides [2]*joinTree, kind plan.JoinKind) *joinTree {
	left, right := sides[0], sides[1]
	t := &joinTree{
		inputs:     slices.Concat(left.inputs, right.inputs),
		edges:      slices.Clone(left.edges),
		equal:      maps.Clone(left.equal),
		conditions: slices.Concat(left.conditions, right.conditions),
		names:      maps.Clone(left.names),
	}
	maps.Copy(t.equal, right.equal)
	maps.Copy(t.names, right.names)
	for _, e := range right.edges {
		e.ends = [2]int{len(left.inputs) + e.ends[0], len(left.inputs) + e.ends[1]}
		t.edges = append(t.edges, e)
	}
	if kind != plan.InnerJoin {
		t.inputs[len(left.inputs)].isOptional = true
	}
	return t
}

// inputWith returns the index of the input that has some columns, or -1.
func (t *joinTree) inputWith(columns ...string) int {
	return slices.IndexFunc(t.inputs, func(in treeInput) bool { return in.node.Has(columns...) })
}

// operandsOf returns the ways in which single inputs of a tree can compute a value over the columns of its node.
func (s *indexPlanner) operandsOf(t *joinTree, written plan.Expr) (operands []keyOperand) {
	value := renamed([]plan.Expr{written}, t.names)[0]
	own := t.inputWith(value.Columns()...)
	switch {
	case own < 0:
		return nil
	case isColumn(value):
		// Other columns may stand for it.
	case t.inputs[own].isOptional: // it need not be null for a padded row
		return nil
	case len(t.inputs) > 1 && !s.IsTotal(written): // an index would compute it for rows that the earlier joins drop
		return nil
	default:
		return []keyOperand{{own, value}}
	}
	operands = []keyOperand{{own, value}}
	for i, in := range t.inputs {
		for _, column := range in.node.Columns() {
			isEqual := column != value.Column && t.equal.class(column) == t.equal.class(value.Column)
			if isEqual && rowkey.CommonType(s.Type(column), s.Type(value.Column)) != nil {
				operands = append(operands, keyOperand{i, plan.Col(column)})
			}
		}
	}
	return operands
}

// chooseEnds returns an input of each side, and the equalities by which one of them is looked up in the other, in
// the order of the key. It returns no equalities if every choice would make the join read more rows.
func (s *indexPlanner) chooseEnds(kind plan.JoinKind, sides [2]*joinTree, all []treeEquality) (
	best [2]int, bestUsed []treeEquality) {
	candidates := func(side int) (inputs []int) {
		for _, e := range all {
			for _, o := range e.operands[side] {
				// An inner join on a padded input has a direction, which the edges of a tree lack.
				isFree := kind != plan.InnerJoin || !sides[side].inputs[o.input].isOptional
				if isFree && !slices.Contains(inputs, o.input) {
					inputs = append(inputs, o.input)
				}
			}
		}
		return inputs
	}
	for _, a := range candidates(0) {
		for _, b := range candidates(1) {
			s.Spend(1)
			pair := endPair{[2]int{a, b}, [2]*Node{sides[0].inputs[a].node, sides[1].inputs[b].node}}
			used := pair.equalitiesAmong(all)
			if len(used) > len(bestUsed) && (len(used) == len(all) || s.coversKey(pair, used)) {
				best, bestUsed = pair.inputs, used
			}
		}
	}
	if bestUsed == nil {
		return best, nil
	}
	pair := endPair{best, [2]*Node{sides[0].inputs[best[0]].node, sides[1].inputs[best[1]].node}}
	return best, s.sortKey(kind, pair, bestUsed)
}

// endPair is an input of each side of a join.
type endPair struct {
	inputs [2]int
	nodes  [2]*Node
}

// value returns a side of an equality that the pair can compute.
func (p endPair) value(e treeEquality, side int) plan.Expr {
	value, _ := e.operandIn(side, p.inputs[side])
	return value
}

// equalitiesAmong returns the equalities that the pair can compute. A key cannot repeat a column, so it omits those
// that would.
func (p endPair) equalitiesAmong(all []treeEquality) (used []treeEquality) {
	for _, e := range all {
		isUsable := true
		for side := range 2 {
			value, ok := e.operandIn(side, p.inputs[side])
			repeats := func(earlier treeEquality) bool { return Equal(p.value(earlier, side), value) }
			isUsable = isUsable && ok && !slices.ContainsFunc(used, repeats)
		}
		if isUsable {
			used = append(used, e)
		}
	}
	return used
}

// coversKey reports whether some equalities contain a unique key of either input of a pair.
func (s *indexPlanner) coversKey(p endPair, used []treeEquality) bool {
	for side, n := range p.nodes {
		var columns []string
		for _, e := range used {
			columns = append(columns, p.value(e, side).Column)
		}
		if slices.ContainsFunc(s.estimates.uniqueKeys(n), func(key []string) bool { return isSubset(key, columns) }) {
			return true
		}
	}
	return false
}

func isSubset(some, all []string) bool {
	return every(some, func(c string) bool { return slices.Contains(all, c) })
}

// sortKey puts equalities into an order that does not depend on the text of the query, so that joins need the same
// indexes. A table's primary key keeps its order. An inner join then needs no other equalities in its key.
func (s *indexPlanner) sortKey(kind plan.JoinKind, p endPair, used []treeEquality) []treeEquality {
	sides := []int{1, 0}
	if kind == plan.InnerJoin && s.identityOf(p.nodes[0]) < s.identityOf(p.nodes[1]) {
		sides = []int{0, 1}
	}
	nameIn := func(side int, e treeEquality) string { return s.storedName(p.nodes[side], p.value(e, side)) }
	for _, side := range sides {
		l := s.lift(p.nodes[side])
		if l == nil || l.table.Key == nil {
			continue
		}
		var key []treeEquality
		for _, column := range l.table.Key {
			if i := slices.IndexFunc(used, func(e treeEquality) bool { return nameIn(side, e) == column }); i >= 0 {
				key = append(key, used[i])
			}
		}
		if len(key) == len(l.table.Key) && (len(key) == len(used) || kind == plan.InnerJoin) {
			return key
		}
	}
	slices.SortStableFunc(used, func(a, b treeEquality) int { return cmp.Compare(nameIn(sides[0], a), nameIn(sides[0], b)) })
	return used
}

// identityOf returns the ID of the table that n filters, or "".
func (s *indexPlanner) identityOf(n *Node) string {
	if l := s.lift(n); l != nil {
		return l.table.ID
	}
	return ""
}

// storedName returns the name that a value over the columns of n has in an arrangement of its table. It returns ""
// if the job has no such arrangements.
func (s *indexPlanner) storedName(n *Node, value plan.Expr) (name string) {
	if l := s.lift(n); l != nil {
		_, name = l.define(value, s.MustTypeOf(value))
	}
	return name
}

// keyColumn returns the column of an input that has a value, and adds it if there is none.
func (s *indexPlanner) keyColumn(in *treeInput, value plan.Expr) string {
	if isColumn(value) {
		return value.Column
	}
	key := s.Define("key", value)
	in.keys, in.keyMayFail = append(slices.Clip(in.keys), key), in.keyMayFail || !s.IsTotal(value)
	return key.Name
}
