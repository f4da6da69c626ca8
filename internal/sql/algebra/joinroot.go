package algebra

import (
	"cmp"
	"slices"
)

// A delta join finds the facts that a change of a dimension concerns by going up its tree, from key to key. It would
// find a fact twice if two rows on that way had the same key, so those keys must be enforced, and not just declared.

// placement is an input of a joinTree with its place in a delta join.
type placement struct {
	input int
	key   []string // of its index
	// isExact is set for facts without a unique key. Their key consists of all their references, and the indexes
	// that lead to it must have no other columns, so that their distinct rows have distinct keys.
	isExact bool

	// These describe a dimension.
	edge       int
	parent     int // its position
	references []string
}

// chooseRoot sets t.order, and reports whether some input can be the facts. It prefers an input from which lookups
// find at most one row, and then the largest.
func (s *indexPlanner) chooseRoot(t *joinTree) bool {
	t.order = nil
	fewest := 0
	for i, in := range t.inputs {
		if in.isOptional {
			continue
		}
		order, fanOuts := s.place(t, i)
		if order == nil {
			continue
		}
		if t.order != nil {
			best := t.inputs[t.order[0].input].node
			rank := cmp.Or(
				cmp.Compare(fanOuts, fewest),
				cmp.Compare(s.unfilteredRows(best), s.unfilteredRows(in.node)),
				cmp.Compare(s.identityOf(in.node), s.identityOf(best)))
			if rank >= 0 {
				continue
			}
		}
		t.order, fewest = order, fanOuts
	}
	return t.order != nil
}

// place returns the inputs of a tree in breadth-first order from a root, or nil if a delta join cannot begin there.
// It also counts the lookups that may find several rows.
func (s *indexPlanner) place(t *joinTree, root int) (order []placement, fanOuts int) {
	s.Spend(len(t.inputs))
	order = []placement{{input: root, edge: -1}}
	for position := 0; position < len(order); position++ {
		p, n := order[position], t.inputs[order[position].input].node
		var children []placement
		for i, e := range t.edges {
			if side := slices.Index(e.ends[:], p.input); side >= 0 && i != p.edge {
				children = append(children, placement{input: e.ends[1-side], key: e.columns[1-side], edge: i,
					parent: position, references: e.columns[side]})
			}
		}
		order = append(order, children...)
		if position == 0 {
			if order[0].key, order[0].isExact = s.keyOfFacts(n, children); order[0].key == nil {
				return nil, 0
			}
			continue
		}
		unique, isEnforced := enforcedKey(n)
		isIndirect := func(child placement) bool { return !slices.Equal(child.references, p.key) }
		if slices.ContainsFunc(children, isIndirect) && !(isEnforced && isSubset(unique, p.key)) {
			return nil, 0
		}
		if !slices.ContainsFunc(s.estimates.uniqueKeys(n), func(key []string) bool { return isSubset(key, p.key) }) {
			fanOuts++
		}
	}
	return order, fanOuts
}

// keyOfFacts returns placement.key and placement.isExact for the root of a tree. The key is nil if it has none.
func (s *indexPlanner) keyOfFacts(facts *Node, children []placement) (key []string, isExact bool) {
	for _, child := range children {
		key = append(key, child.references...)
	}
	first := children[0].references
	if every(children, func(child placement) bool { return slices.Equal(child.references, first) }) {
		return first, false
	}
	if unique, ok := enforcedKey(facts); ok && len(unique) > 0 {
		return unique, false
	}
	if !every(key, s.equalsByBytes) || slices.ContainsFunc(key, s.hasFloat) {
		return nil, false
	}
	return slices.Compact(slices.Sorted(slices.Values(key))), true
}

// enforcedKey returns columns in which no two rows of n can be equal at a checkpoint, even if the input is invalid.
func enforcedKey(n *Node) (key []string, ok bool) {
	switch n.Op {
	case ScanOp:
		key, ok = n.Table.Key, n.Table.IsStoredByKey
	case ProjectOp, FilterOp:
		key, ok = enforcedKey(n.Inputs[0])
	case AggregateOp:
		return n.Keys, true
	case TopOp:
		return n.Keys, n.Limit == 1 && !n.Ties
	}
	if !ok || n.Op == FilterOp {
		return key, ok
	}
	renamed := renameKeys([][]string{key}, n.Exprs)
	if renamed == nil {
		return nil, false
	}
	return renamed[0], true
}

// unfilteredRows returns the size of the largest table of a plan.
func (s *indexPlanner) unfilteredRows(n *Node) (rows float64) {
	for _, scan := range Scans(n) {
		rows = max(rows, s.estimates.rows(scan))
	}
	return rows
}
