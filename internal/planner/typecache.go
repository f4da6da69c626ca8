package planner

import (
	"reflect"
	"slices"
	"sync"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// TypeCache memoizes the types of projections. An edit derives the types of the whole job up to
// five times, although it changes few nodes. The zero value is empty, and a nil TypeCache remembers
// nothing. It is safe for concurrent use.
type TypeCache struct {
	mu            sync.Mutex
	recent, older map[string][]*derivation // by the name of the node
}

// derivation holds the arguments and the result of a call of operator.Kind.Bind.
type derivation struct {
	project    []plan.Expr
	others     *plan.OthersSpec
	isResolved bool
	in, out    operator.RowType
}

// fits is fast for an unchanged node, because DeepEqual skips the memory that two values share.
func (d *derivation) fits(n *plan.Node, in *operator.RowType) bool {
	if n.Others != nil && d.isResolved != n.Notes.IsResolved {
		return false
	}
	return plan.EqualExprs(d.project, n.Project) && reflect.DeepEqual(d.others, n.Others) && sameRows(d.in, *in)
}

// sameRows is reflect.DeepEqual, but avoids reflection for the parts that grow with the columns.
func sameRows(a, b operator.RowType) bool {
	if !slices.Equal(a.All, b.All) || a.Columns.NumFields() != b.Columns.NumFields() {
		return false
	}
	for i := 0; a.Columns != b.Columns && i < a.Columns.NumFields(); i++ {
		x, y := a.Columns.Field(i), b.Columns.Field(i)
		isSameType := x.Type == y.Type || reflect.DeepEqual(x.Type, y.Type) // arrow.TypeEqual omits details
		if x.Name != y.Name || x.Nullable != y.Nullable || !isSameType || !x.Metadata.Equal(y.Metadata) {
			return false
		}
	}
	if !slices.Equal(a.Copies, b.Copies) || !slices.EqualFunc(a.Reads, b.Reads, slices.Equal) {
		return false
	}
	a.Columns, a.All, a.Copies, a.Reads = b.Columns, b.All, b.Copies, b.Reads
	return reflect.DeepEqual(&a, &b)
}

// Age drops the entries that have not been used since the previous call.
func (c *TypeCache) Age() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.older, c.recent = c.recent, nil
}

// derive returns the type of a node, from the cache if possible.
func (c *TypeCache) derive(kind operator.Kind, n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	if c == nil || n.Kind != plan.KindProject {
		return kind.Bind(n, in)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	fits := func(d *derivation) bool { return d.fits(n, &in[0]) }
	if i := slices.IndexFunc(c.recent[n.Name], fits); i >= 0 {
		return c.recent[n.Name][i].out, nil
	}
	d := &derivation{project: n.Project, others: n.Others, isResolved: n.Notes.IsResolved, in: in[0]}
	var err error
	if i := slices.IndexFunc(c.older[n.Name], fits); i >= 0 {
		d.out = c.older[n.Name][i].out
	} else if d.out, err = kind.Bind(n, in); err != nil {
		return d.out, err
	}
	if c.recent == nil {
		c.recent = map[string][]*derivation{}
	}
	c.recent[n.Name] = append(c.recent[n.Name], d)
	return d.out, nil
}
