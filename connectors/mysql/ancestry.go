package mysql

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// InnoDB applies the actions of foreign keys below the binlog, which has only the statement's own rows. To derive
// the rest, a reader follows the tables from which a cascade can reach the captured one.

// ancestry is the part of the graph of foreign keys through which a cascade can reach a table.
type ancestry struct {
	nodes  []*ancestor // the table itself comes first
	keys   []ancestorKey
	absent []connectors.TableName // parents that do not exist
}

// ancestor is a table of an ancestry.
type ancestor struct {
	*server.Table
	columns      []string // whose values matter
	needsDeletes bool     // a child reacts to the deletion of its rows
	// isChild means that cascades change its rows in a way that matters, so the ledger must store them.
	isChild bool
}

// ancestorKey is a foreign key between two nodes of an ancestry.
type ancestorKey struct {
	*server.ForeignKey
	child, parent int
}

func updatesChildren(fk *server.ForeignKey) bool {
	return fk.OnUpdate != ledger.Restrict || fk.OnDelete == ledger.SetNull
}

// ancestryOf returns the ancestry of a table. Each foreign key that it includes may make further columns
// matter, so it repeats until it finds no more.
func ancestryOf(t *server.Table) *ancestry {
	a := &ancestry{nodes: []*ancestor{{Table: t}}}
	included := map[*server.ForeignKey]bool{}
	for grew := true; grew; {
		grew = false
		for child := 0; child < len(a.nodes); child++ {
			n := a.nodes[child]
			for _, fk := range n.ForeignKeys {
				if !included[fk] && (child == 0 || n.isAffectedBy(fk)) {
					included[fk], grew = true, true
					a.include(child, fk)
				}
			}
		}
	}
	return a
}

func (n *ancestor) isAffectedBy(fk *server.ForeignKey) bool {
	if fk.OnDelete == ledger.Cascade && (n.needsDeletes || n.isChild) {
		return true
	}
	return updatesChildren(fk) && overlap(fk.Columns, n.columns)
}

func overlap(a, b []string) bool {
	for _, name := range a {
		if slices.ContainsFunc(b, func(other string) bool { return sameColumn(name, other) }) {
			return true
		}
	}
	return false
}

func (a *ancestry) include(child int, fk *server.ForeignKey) {
	if fk.Parent == nil {
		a.absent = append(a.absent, fk.ParentName)
		return
	}
	parent := slices.IndexFunc(a.nodes, func(n *ancestor) bool { return n.Table == fk.Parent })
	if parent < 0 {
		parent = len(a.nodes)
		a.nodes = append(a.nodes, &ancestor{Table: fk.Parent})
	}
	a.keys = append(a.keys, ancestorKey{fk, child, parent})
	a.nodes[child].isChild = true
	a.nodes[child].use(a.nodes[child].Key)
	a.nodes[child].use(fk.Columns)
	a.nodes[parent].use(fk.References)
	a.nodes[parent].needsDeletes = a.nodes[parent].needsDeletes || fk.OnDelete != ledger.Restrict
}

func (n *ancestor) use(columns []string) {
	for _, name := range columns {
		if !overlap([]string{name}, n.columns) {
			n.columns = append(n.columns, name)
		}
	}
}

// problem is as for config.problem.
func (a *ancestry) problem() string {
	for i, n := range a.nodes {
		why := n.Problem
		for _, name := range n.columns {
			if c := findColumn(n.Table, name); why == "" && c == nil {
				why = fmt.Sprintf("it has no column %s: correct the foreign key that references it", name)
			} else if why == "" && c.Unreadable() != "" {
				why = fmt.Sprintf("a foreign key uses its column %s, and %s", name, c.Unreadable())
			}
		}
		if why != "" && i == 0 {
			return why
		} else if why != "" {
			return fmt.Sprintf("changes of table %s cascade to it, and that table cannot be read, because %s", n.Name, why)
		}
	}
	return ""
}

// copyOrder returns the nodes whose rows must be copied, with parents before their children. The table itself
// is last. If there is a cycle, no such order exists.
func (a *ancestry) copyOrder() (order []int, hasCycle bool) {
	var path []int
	var visit func(node int)
	visit = func(node int) {
		if slices.Contains(path, node) {
			hasCycle = true
			return
		}
		if slices.Contains(order, node) || (node > 0 && !a.nodes[node].isChild) {
			return
		}
		path = append(path, node)
		for _, fk := range a.keys {
			if fk.child == node {
				visit(fk.parent)
			}
		}
		path, order = path[:len(path)-1], append(order, node)
	}
	visit(0)
	return order, hasCycle
}

// movesKeys reports whether a cascade can change the key of a row.
func (a *ancestry) movesKeys() bool {
	return slices.ContainsFunc(a.keys, func(fk ancestorKey) bool {
		return fk.OnUpdate == ledger.Cascade && overlap(fk.Columns, a.nodes[fk.child].Key)
	})
}

// updatedColumns returns the columns of the table itself that a cascade can change.
func (a *ancestry) updatedColumns() (columns []string) {
	for _, fk := range a.keys {
		if fk.child == 0 && updatesChildren(fk.ForeignKey) {
			columns = append(columns, fk.Columns...)
		}
	}
	return columns
}

// hasKey reports whether one of the foreign keys has a name.
func (a *ancestry) hasKey(name string) bool {
	return slices.ContainsFunc(a.keys, func(fk ancestorKey) bool { return sameColumn(fk.Name, name) })
}

// racingKey returns a foreign key that sets a column to null on which another one depends, or nil. The result of
// a cascade may then depend on the order in which InnoDB visits its indexes and constraints.
func (a *ancestry) racingKey() *server.ForeignKey {
	for _, fk := range a.keys {
		if fk.OnDelete != ledger.SetNull && fk.OnUpdate != ledger.SetNull {
			continue
		}
		hasSibling, isReferenced := false, false
		for _, other := range a.keys {
			isSibling := other != fk && other.child == fk.child
			if isSibling && overlap(fk.Columns, other.Columns) {
				return fk.ForeignKey
			}
			hasSibling = hasSibling || isSibling
			isReferenced = isReferenced || (other.parent == fk.child && overlap(fk.Columns, other.References))
		}
		if hasSibling && isReferenced {
			return fk.ForeignKey
		}
	}
	return nil
}
