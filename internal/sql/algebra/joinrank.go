package algebra

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// joinClass says how well the size of a join is bounded. A lower class is joined first, whatever the
// estimates say, because a guess cannot tell a join on a country from one on an id.
type joinClass int

const (
	// timeJoin may become an interval join. Any other join before it would lose the event times, and with
	// them the bound on its state.
	timeJoin      joinClass = iota
	keyJoin                 // has no more rows than one of its inputs
	prematureJoin           // a keyJoin after which another join could not be one; see keepsRoot
	equiJoin                // may be many-to-many
	multikeyJoin            // see hashMultikey
	nestedLoop              // compares all pairs
)

// joinRank orders the candidates for the next join.
type joinRank struct {
	class joinClass
	rows  float64
	// The next fields break ties between key joins, so that the order of FROM does not.
	isToParent bool // see joinsParent
	tables     []string
}

func (r joinRank) isBefore(other joinRank) bool {
	if order := cmp.Or(cmp.Compare(r.class, other.class), cmp.Compare(r.rows, other.rows)); order != 0 {
		return order < 0
	}
	if r.isToParent != other.isToParent {
		return r.isToParent
	}
	return slices.Compare(r.tables, other.tables) < 0
}

// operand is an input of a tree of inner joins, or a part of the tree that has been ordered.
type operand struct {
	*Node
	table     string   // the least name among its tables
	hasTime   bool     // see hasEventTime
	isGuessed bool     // the size of one of its tables is unknown
	weight    float64  // a factor for its estimated rows; see weigh
	equated   []string // its columns that equalities read
	isRoot    bool     // it contains the result of findRoot
}

func (g *joinGraph) newOperand(n *Node) operand {
	nodes := Postorder(n)
	g.Spend(len(nodes))
	in := operand{Node: n, hasTime: hasEventTime(n), weight: 1, equated: g.equatedColumns(n)}
	for _, scan := range nodes {
		if scan.Op == ScanOp {
			in.table = min(cmp.Or(in.table, scan.Table.Name), scan.Table.Name)
			in.isGuessed = in.isGuessed || g.estimates.size(scan.Table) == 0
		}
	}
	return in
}

// join returns the inner join of two operands.
func (a operand) join(b operand, on []plan.Expr) operand {
	return operand{
		Node:      a.Join(plan.InnerJoin, b.Node, on...),
		table:     min(a.table, b.table),
		hasTime:   a.hasTime || b.hasTime,
		isGuessed: a.isGuessed || b.isGuessed,
		weight:    max(a.weight, b.weight),
		equated:   slices.Concat(a.equated, b.equated),
		isRoot:    a.isRoot || b.isRoot,
	}
}

// rowsPerReference is the assumed number of rows that refer to each row of another table.
const rowsPerReference = 10

// weigh stands in for unknown sizes: a table that refers to the key of another is taken to be larger. In a
// chain such as items, orders and customers, the items are then joined last, and are stored only once.
func (g *joinGraph) weigh(inputs []operand, conditions []plan.Expr) {
	if !slices.ContainsFunc(inputs, func(in operand) bool { return in.isGuessed }) {
		return
	}
	referenced := make([][]int, len(inputs))
	for pair, on := range g.conditionsBetween(inputs, conditions) {
		join := inputs[pair[0]].join(inputs[pair[1]], on).Node
		for side, i := range pair {
			if g.estimates.joinsOnKeyOf(join, 1-side) && !g.estimates.joinsOnKeyOf(join, side) {
				referenced[i] = append(referenced[i], pair[1-side])
			}
		}
	}
	for range inputs { // no chain is longer, unless it is a cycle
		g.Spend(1)
		for i, targets := range referenced {
			for _, j := range targets {
				inputs[i].weight = max(inputs[i].weight, rowsPerReference*inputs[j].weight)
			}
		}
	}
}

func (o *optimizer) rankJoin(a, b operand, on []plan.Expr) joinRank {
	join := a.join(b, on)
	rank := joinRank{class: nestedLoop}
	if hasEquality(join.Node) {
		rank.class = equiJoin
	} else if o.isMultikey(join.Node) {
		rank.class = multikeyJoin
	}
	if !o.applies(plan.JoinOrderRule) {
		return rank
	}
	rank.rows = o.estimates.rows(join.Node)
	switch {
	case rank.class != equiJoin: // only the estimate can tell these apart
	case a.hasTime && b.hasTime && o.comparesTimes(on):
		rank.class = timeJoin
	case o.estimates.joinsOnKeyOf(join.Node, 0) || o.estimates.joinsOnKeyOf(join.Node, 1):
		rank.class, rank.rows = keyJoin, rank.rows*join.weight
		rank.isToParent = o.joinsParent(join.Node)
		rank.tables = []string{min(a.table, b.table), max(a.table, b.table)}
	}
	return rank
}

// joinsParent reports whether one input of a join refers to the other with a part of its own key,
// as the lines of an order do. Most reports on such a table need that join, so if all begin with
// it, they can share one arrangement.
func (o *optimizer) joinsParent(join *Node) bool {
	for parent := range join.Inputs {
		covering, _ := o.estimates.coveredKey(join, parent)
		for _, key := range o.estimates.uniqueKeys(join.Inputs[1-parent]) {
			isInKey := func(k joinKey) bool { return slices.Contains(key, k.sides[1-parent].Column) }
			if covering != nil && len(covering) < len(key) && every(covering, isInKey) {
				return true
			}
		}
	}
	return false
}
