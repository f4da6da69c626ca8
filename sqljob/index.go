package sqljob

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// index is a CREATE INDEX statement.
type index struct {
	*source
	tree *parser.CreateIndex
	name string
}

// addIndexes gives the views their indexes. Those with names come first, so that no generated name takes
// one of theirs.
func (s *Script) addIndexes(src *source, statements []parser.Statement) {
	for _, named := range []bool{true, false} {
		for _, statement := range statements {
			c, ok := statement.(*parser.CreateIndex)
			if !ok || (c.Name != nil) != named {
				continue
			}
			if err := s.addIndex(src, c); err != nil {
				src.report(s.job, c.Start, err)
			}
		}
	}
}

func (s *Script) addIndex(src *source, c *parser.CreateIndex) error {
	r, err := s.lookup(c.Table)
	if err != nil {
		return err
	}
	if !r.isMaterialized() {
		return fmt.Errorf("%q is not a materialized view, so it cannot have an index: the job keeps its own indexes "+
			"for joins", r.name)
	}
	if err := declared.CheckIndex(src.text, c); err != nil {
		return err
	}
	x := &index{source: src, tree: c}
	if c.Name == nil {
		x.name = c.GenerateName(r.name, s.isTaken)
	} else {
		x.name = c.Name.Normalized()
	}
	if !s.isTaken(x.name) {
		r.indexes = append(r.indexes, x)
	} else if !c.IfNotExists {
		return fmt.Errorf("there is already a table, view or index %q", x.name)
	}
	return nil
}

// isTaken reports whether a table, a view or an index has a name.
func (s *Script) isTaken(name string) bool {
	return slices.ContainsFunc(s.relations, func(r *relation) bool {
		return r.name == name || slices.ContainsFunc(r.indexes, func(x *index) bool { return x.name == name })
	})
}

// buildIndexes adds the operators of a view's indexes. These are named after the stored columns, so an index
// keeps its state if it, its view or a column gets another name.
func (c *compiler) buildIndexes(v *view) error {
	key := plan.GlobalKey
	for c.TypeOf(v.computed).Columns.HasField(key) {
		key += "_"
	}
	copies := map[string]int{} // of each order
	byName := func(x, y *index) int { return strings.Compare(x.name, y.name) }
	for _, x := range slices.SortedFunc(slices.Values(v.indexes), byName) {
		by, err := declared.IndexOrder(x.text, x.tree, v.schema)
		if clause := c.TypeOf(v.stored).Forgets; clause != "" {
			err = fmt.Errorf("with state_ttl, %s forgets keys without retracting their rows, so an index would keep the old "+
				"row of a key that returns: remove the index, or turn the TTL off with state_ttl = 'off'", clause)
		}
		if err != nil {
			x.report(c, x.tree.Start, err)
			continue
		}
		var columns []string
		for i, o := range by {
			by[i].Column = v.published[v.schema.FieldIndices(o.Column)[0]].Name
			if !slices.Contains(columns, by[i].Column) {
				columns = append(columns, by[i].Column)
			}
		}
		order := plan.Hash(v.Prefix, by)
		if x.tree.Unique {
			order = plan.Hash(order, plan.KindUnique)
		}
		name := fmt.Sprintf("%.40s.index-%.6s", v.Prefix, plan.Hash(order, copies[order]))
		copies[order]++
		spec := plan.IndexSpec{Name: x.name, By: by, Key: int64(crc32.ChecksumIEEE([]byte(name)))}
		leave := c.Enter(planner.Scope{Prefix: name, Label: operatorName(x.name), At: x.place(x.tree.Start)})
		rows := c.target.Of(v.stored).Then(plan.Named{Name: name + ".backfill", Spec: plan.BackfillSpec{}})
		if x.tree.Unique {
			rows = rows.Then(plan.KeyBySpec{Columns: columns}, plan.Named{Name: name + ".unique", Spec: plan.UniqueSpec{}})
		}
		_, err = rows.Then(
			plan.AddColumns(plan.Lit(spec.Key).As(key)),
			plan.KeyBySpec{Columns: []string{key}},
			plan.Named{Name: name, Spec: spec},
		).Node()
		leave()
		if err != nil {
			return err
		}
	}
	return nil
}
