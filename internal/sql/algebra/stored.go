package algebra

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Stored is an optimized plan in a form that can be encoded as JSON. A job keeps it for as long as its
// statement has the same Identity, so that a change of the optimizer does not affect its state.
type Stored struct {
	Nodes []StoredNode      // in postorder
	Types map[string]string // of the columns, as types.ArrowName spells them
}

// StoredNode is a node of a Stored plan.
type StoredNode struct {
	Node
	From    []int  `json:",omitzero"` // the indexes of its inputs
	TableID string `json:",omitzero"`
}

// Store returns the stored form of an optimized plan. Its scans name the columns as Table.Source does.
func (c *Columns) Store(root *Node) Stored {
	s, index := Stored{Types: map[string]string{}}, map[*Node]int{}
	for i, n := range postorder(root) {
		stored := StoredNode{Node: *n.with()}
		for _, in := range n.Inputs {
			stored.From = append(stored.From, index[in])
		}
		if n.Table != nil {
			stored.Table, stored.TableID, stored.Exprs = nil, n.Table.ID, slices.Clone(n.Exprs)
			for k, e := range n.Exprs {
				stored.Exprs[k].Column = cmp.Or(n.Table.StoredNames[e.Column], e.Column)
			}
		}
		for _, name := range n.Columns() {
			s.Types[name] = types.ArrowName(c.Type(name))
		}
		s.Nodes, index[n] = append(s.Nodes, stored), i
	}
	return s
}

// Load returns the plan, over the tables with the given IDs, and its columns.
func (s Stored) Load(tables map[string]*Table) (root *Node, c *Columns, err error) {
	c = NewColumns()
	for _, name := range slices.Sorted(maps.Keys(s.Types)) {
		t := types.Named(s.Types[name])
		if t == nil {
			return nil, nil, fmt.Errorf("the stored plan has the unknown type %s", s.Types[name])
		}
		c.declare(name, t)
	}
	var nodes []*Node
	for _, stored := range s.Nodes {
		root = stored.with()
		for _, i := range stored.From {
			root.Inputs = append(root.Inputs, nodes[i])
		}
		root.Table = tables[stored.TableID]
		if root.Op == ScanOp && root.Table == nil {
			return nil, nil, fmt.Errorf("the stored plan reads the unknown table %s", stored.TableID)
		}
		nodes = append(nodes, root)
	}
	return root, c, nil
}

// UsesEventTime reports whether an operator of the plan may depend on the event times of its rows.
func (s Stored) UsesEventTime() bool {
	return slices.ContainsFunc(s.Nodes, func(n StoredNode) bool {
		return n.Window != nil || n.Within != nil || n.KeepFirst || n.Op == AsOfOp || n.Op == WindowOp ||
			n.Op == MatchOp || n.Retime != nil
	})
}

// InheritState gives the operators before the last filters, projections and lookups the names that they
// have in an earlier plan, and so their state, if they are all the same. prefix belongs to the earlier plan.
// The result must be append-only, because a retraction would not match the row that the earlier plan wrote.
func (s Stored) InheritState(earlier Stored, prefix string, tables map[string]*Table) {
	now, before := s.withoutLastSteps(), earlier.withoutLastSteps()
	// An edit replays the tables of lookups, and a captured table insists on rebuilding its readers.
	readsChanges := func(n StoredNode) bool { return tables[n.TableID] != nil && tables[n.TableID].Changing }
	if !now.UsesEventTime() || now.HasLookups() || slices.ContainsFunc(now.Nodes, readsChanges) {
		return
	}
	if now.digest() == before.digest() {
		for i, n := range before.Nodes {
			s.Nodes[i].Prefix = cmp.Or(n.Prefix, prefix)
		}
	}
}

// withoutLastSteps returns the plan of the stream that the last filters, projections and lookups read.
func (s Stored) withoutLastSteps() Stored {
	last := len(s.Nodes) - 1
	for slices.Contains([]Op{FilterOp, ProjectOp, LookupOp}, s.Nodes[last].Op) {
		last = s.Nodes[last].From[0]
	}
	s.Nodes = s.Nodes[:last+1] // postorder begins with the first inputs
	return s
}

// digest identifies the operators of a plan and their types, but not their names.
func (s Stored) digest() (sum string) {
	for _, n := range s.Nodes {
		n.Prefix = ""
		sum = Hash(sum, n)
		for _, e := range n.Exprs {
			sum = Hash(sum, s.Types[e.Name])
		}
	}
	return sum
}

// HasLookups reports whether the result depends on the rows that a table had when each row arrived.
func (s Stored) HasLookups() bool { return s.Has(LookupOp) }

// Has reports whether the plan has any of the given operators.
func (s Stored) Has(ops ...Op) bool {
	return slices.ContainsFunc(s.Nodes, func(n StoredNode) bool { return slices.Contains(ops, n.Op) })
}

// OnlyLooksUp reports whether all scans of a table lead to the right inputs of lookups.
func (s Stored) OnlyLooksUp(tableID string) bool {
	reaches := make([]bool, len(s.Nodes))
	for i, n := range s.Nodes {
		from := n.From
		if n.Op == LookupOp {
			from = from[:1]
		}
		reaches[i] = n.TableID == tableID || slices.ContainsFunc(from, func(in int) bool { return reaches[in] })
	}
	return !reaches[len(s.Nodes)-1]
}

// Arrangements returns the arrangements that the shared joins of the plan need.
func (s Stored) Arrangements() (all []*Arrangement) {
	for _, n := range s.Nodes {
		if n.Shared != nil {
			all = append(all, n.Shared.Arrangements()...)
		}
	}
	return all
}
