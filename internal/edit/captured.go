package edit

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
)

// A job stores only those columns of a captured table that it uses. If a new result needs more, they are
// appended to the layout of the stored rows, and the source sends every row again as an update. The other
// results ignore the new columns, so they stay exact. A backfill waits until all rows have them.

// StoredTables returns the captured tables whose rows a backfill can scan, by source. A table without a key
// is left out: its rows are stored by the columns in use, which any edit may change.
func StoredTables(manifest *pb.Manifest, p *plan.Plan) map[string]plan.StoredTable {
	g := newGraph(p, manifest.Tables)
	sources := sourcesByName(manifest.Sources)
	all := map[string]plan.StoredTable{}
	for _, n := range p.Nodes {
		if n.Normalize == nil || n.Normalize.Duplicates {
			continue
		}
		var fields []arrow.Field
		for _, c := range n.Columns {
			if t := types.Named(c.Type); t != nil {
				fields = append(fields, arrow.Field{Name: c.Name, Type: t, Nullable: true})
			}
		}
		stored := plan.StoredTable{Columns: arrow.NewSchema(fields, nil)}
		if isExtensible(g, n) {
			stored.Source, _ = schemacodec.Decode(sources[n.Normalize.Source].GetSchema()) // the start reports an error
		}
		all[n.Normalize.Source] = stored
	}
	return all
}

// isExtensible reports whether the source of a stored table can send its rows again without any effect on
// the results. Rows with an event time would be late, and some operators turn each change into an event.
func isExtensible(g *graph, table *plan.Node) bool {
	source := g.named[table.Normalize.Source]
	if _, isTimed := source.TimeSpec().EventTime(); !hasSnapshots(source) || table.Normalize.Duplicates || isTimed {
		return false
	}
	seen := map[*plan.Node]bool{}
	for queue := []*plan.Node{table}; len(queue) > 0; queue = queue[1:] {
		n := queue[0]
		logs := n.Changes != nil && n.Changes.Key == nil
		if logs || n.Kind == plan.KindInserts || n.Kind == plan.KindEventTime || n.Process != nil {
			return false
		}
		if !seen[n] {
			seen[n] = true
			queue = append(queue, g.consumers[n.ID]...)
		}
	}
	return true
}

// canExtend is like isExtensible, but also considers the next plan. A captured stream could not wait for a
// table that it looks up, while the change log of both is being read.
func (c *comparison) canExtend(s *plan.Node) bool {
	isCapturedStream := func(n *plan.Node) bool {
		_, isCaptured := connectors.AsCapture(n.Impl)
		return isCaptured && !capturesTable(n)
	}
	isTable := func(n *plan.Node) bool { return n.Normalize != nil && c.sameRows(n, s) }
	for _, n := range c.next.Nodes {
		if !n.JoinsCurrentRows() || c.stored.named[n.Name] != nil {
			continue
		}
		if c.next.upstream(c.next.input(n, 1), isTable) != nil && c.next.upstream(c.next.input(n, 0), isCapturedStream) != nil {
			return false
		}
	}
	return isExtensible(c.stored.graph, s)
}

// capturedTable places a stored table that has the rows of n, and has or can get its columns. It returns nil
// if there is none.
func (m *merger) capturedTable(n *plan.Node) *placed {
	if s := m.chooseTable(n); s != nil {
		return m.keepTable(n, s)
	}
	return nil
}

// chooseTable returns the stored node that capturedTable would place, or nil.
func (m *merger) chooseTable(n *plan.Node) (extensible *plan.Node) {
	for _, s := range m.scannersOf(n) {
		if s.Normalize == nil || !m.canKeep(s) {
			continue
		}
		if _, added := layoutOf(s, m.live(n)); added == nil {
			return s
		}
		if extensible == nil && !m.frozen[s] && m.canExtend(s) {
			extensible = s
		}
	}
	return extensible
}

// readsChosenTable reports whether a stored arrangement reads the stored table that the current result gets for the
// same arrangement of the next plan. A delta join needs the indexes of a table with a key to agree at each barrier,
// and twins of a source may be at different positions.
func (m *merger) readsChosenTable(n, s *plan.Node) bool {
	table := m.next.arrangedRows(n)
	if table.Normalize == nil || table.Normalize.Duplicates {
		return true
	}
	return m.chooseTable(table) == m.stored.arrangedRows(s)
}

// arrangedRows returns the table, view or source whose rows an arrangement stores.
func (g *graph) arrangedRows(arrangement *plan.Node) *plan.Node {
	n := g.skipSteps(g.input(arrangement, 0))
	if n.Kind == plan.KindBackfill {
		return g.input(n, 0)
	}
	return n
}

// keepTable places a stored table. It emits whichever columns are read, so its definition does not matter.
func (m *merger) keepTable(n, s *plan.Node) *placed {
	if p := m.newFollower(s, false).claim(n, s); p != nil {
		return p
	}
	return m.keep(s)
}

// layoutOf returns the layout in which a stored table holds some columns, and those columns that it lacks
// so far. The field of a column that is no longer read stays, and is empty from then on.
func layoutOf(s *plan.Node, columns []plan.Column) (layout []plan.StoredField, added []string) {
	layout = slices.Clone(s.Normalize.Stored)
	for i := 0; s.Normalize.Stored == nil && i < len(s.Columns); i++ {
		layout = append(layout, fieldOf(s.Columns[i]))
	}
	filled := map[string]int{}
	for i, f := range layout {
		filled[f.Column] = i
		layout[i].Column = ""
	}
	for _, c := range columns {
		if i, ok := filled[c.Name]; ok && operator.ContainsNamed(layout[i].Type, c.Type) {
			layout[i].Column, layout[i].Type = c.Name, c.Type
			continue
		}
		f := fieldOf(c)
		if slices.ContainsFunc(layout, func(other plan.StoredField) bool { return other.Name == f.Name }) {
			f.Name = fmt.Sprint(c.Name, ".", len(layout))
		}
		layout, added = append(layout, f), append(added, c.Name)
	}
	return layout, added
}

// unprunableFields returns the fields of a stored table that it must keep filling, although the merged plan may
// not read all of them. n is the table in the next plan, or nil.
func unprunableFields(s, n *plan.Node) []plan.StoredField {
	layout, _ := layoutOf(s, s.Columns)
	if s.Normalize.Duplicates { // all stored columns form its key
		if n != nil && isDefaultLayout(layout, n.Columns) {
			return nil
		}
		return layout
	}
	var wider []plan.StoredField // a nested value is stored as a whole
	for _, f := range layout {
		if n == nil || n.ColumnIndex(f.Column) < 0 {
			continue
		}
		if now := n.Columns[n.ColumnIndex(f.Column)].Type; hasFields(f.Type, now) && !sameValues(f.Type, now) {
			wider = append(wider, f)
		}
	}
	return wider
}

func fieldOf(c plan.Column) plan.StoredField {
	return plan.StoredField{Name: c.Name, Type: c.Type, Column: c.Name}
}

// isDefaultLayout reports whether a layout has exactly some columns, so that a plan need not record it.
func isDefaultLayout(layout []plan.StoredField, columns []plan.Column) bool {
	return slices.EqualFunc(layout, columns, func(f plan.StoredField, c plan.Column) bool { return f == fieldOf(c) })
}

// sameValues reports whether two stored type names have the same values, apart from the width of integers
// and the labels that an enum has gained.
func sameValues(was, now string) bool {
	return operator.ContainsNamed(was, now) || operator.ContainsNamed(now, was)
}

// hasFields reports whether a stored nested type has all fields of another. Pruning removes the fields
// that a plan does not read, so they may differ for the same column.
func hasFields(was, now string) bool {
	var has func(was, now arrow.DataType) bool
	has = func(was, now arrow.DataType) bool {
		stored, isStruct := was.(*arrow.StructType)
		switch {
		case was.ID() != now.ID() || !types.IsNested(was):
			return operator.Contains(was, now)
		case !isStruct:
			return slices.EqualFunc(types.Children(was), types.Children(now), has)
		}
		return !slices.ContainsFunc(now.(*arrow.StructType).Fields(), func(f arrow.Field) bool {
			own, ok := stored.FieldByName(f.Name)
			return !ok || !has(own.Type, f.Type)
		})
	}
	a, errWas := types.FromArrowName(was)
	b, errNow := types.FromArrowName(now)
	return errWas == nil && errNow == nil && has(a, b)
}
