package upgrade

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/operators/join"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rank"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// holdsRows reports whether a table of n has the format of package rowstore.
func holdsRows(n *plan.Node, t *pb.Table) bool {
	return t.Evolution == pb.Evolution_FIXED && t.Kind != operator.TimersTable && n.Process == nil
}

// storedFields returns the rows of such a table, which follow the operator's own columns.
func storedFields(t *pb.Table) (*rowstore.Rows, error) {
	first := 0
	if t.Kind == checkpoint.ResultKind {
		first++
	}
	for first < len(t.Columns) && strings.HasPrefix(t.Columns[first].Name, ":") && t.Columns[first].Shape == "" {
		first++
	}
	return rowstore.FromColumns(t.Columns[first:], first)
}

// evolveRows plans the conversion of a table of stored rows.
func (d *decider) evolveRows(was, n *plan.Node, old, t *pb.Table) error {
	from, errFrom := storedFields(old)
	to, errTo := storedFields(t)
	if errFrom != nil || errTo != nil || !sameColumns(old.Columns[:from.First], t.Columns[:to.First]) {
		return fmt.Errorf("its values were %s and are %s", columnList(old.Columns), columnList(t.Columns))
	}
	input := 0
	if n.Join != nil && t.Name != n.Name+".left" {
		input = 1
	}
	before, in := d.input(was, n, input)
	c, rows := rowstore.Change{Was: from, Now: to}, d.now.Nodes[n.Name].In[input]
	if n.Top != nil || n.Over != nil || n.Kind == plan.KindFinal {
		c.Now = rowstore.NewColumnar(rows.Columns.Fields(), to.First)
		c.Hashed, c.Timed = rows.Changelog, rows.Timed && n.Kind != plan.KindFinal
		c.Order = sortedOrder(n, t, rows)
		c.Untied = d.tieBreakers(before, n, from.Fields)
	}
	if rowstore.IsFingerprinted(t) {
		c.Fingerprinted, c.Timed = true, d.now.Nodes[n.Name].Out.Timed
	}
	// The description of a table does not show how strings and numbers alternate, but hashes do.
	moved := !slices.IsSortedFunc(rows.Names(), func(a, b string) int {
		return before.ColumnIndex(a) - before.ColumnIndex(b)
	})
	dependsOnOrder := c.Hashed || c.Untied != nil
	gainsFingerprints := c.Fingerprinted && !rowstore.IsFingerprinted(old) // its input has become a changelog
	sameSuffixes := (!moved || !dependsOnOrder) && !gainsFingerprints && sortKeyOf(old) == sortKeyOf(t)
	if sameColumns(old.Columns, t.Columns) && sameSuffixes {
		return nil
	}
	if slices.ContainsFunc(t.Terms, func(term *pb.Term) bool { return term.Name == join.OrderTerm }) {
		return fmt.Errorf("its sorted values were %s and are %s", columnList(old.Columns), columnList(t.Columns))
	}
	for _, f := range c.Now.Fields {
		if declared, ok := rows.Columns.FieldsByName(f.Name); ok {
			f.Nullable = declared[0].Nullable
		}
		k := slices.IndexFunc(from.Fields, func(o arrow.Field) bool { return o.Name == f.Name })
		if k < 0 && n.Sink == nil { // it may have been renamed
			k = slices.IndexFunc(from.Fields, func(o arrow.Field) bool {
				a, b := plan.Col(o.Name), plan.Col(f.Name)
				return d.sameDefinition(before, in, a, b) && d.repeats(before, in, a, b, false)
			})
		}
		if k >= 0 {
			d.renamed[storedColumn{n.Name, input, f.Name}] = from.Fields[k].Name
		}
		c.From = append(c.From, k)
		if err := d.evolveField(n, input, t, f, from.Fields, k); err != nil {
			return err
		}
	}
	for i, f := range from.Fields {
		if !slices.Contains(c.From, i) {
			d.report(n.Name, t.Label, Removed, "column %s is no longer stored", f.Name)
		}
	}
	var extra []arrow.Field
	if d.now.Nodes[n.Name].Positioned && n.Top != nil {
		extra = append(extra, operator.PositionColumn)
	}
	var err error
	d.rewrites[t.Name], err = c.Rewrite(old, t, extra...)
	return err
}

// sortKeyOf describes the order of a rowstore.Sorted. It returns "" for any other table.
func sortKeyOf(t *pb.Table) string {
	for _, term := range t.Terms {
		if term.Name == rowstore.SortKeyTerm {
			return term.Value
		}
	}
	return ""
}

// sortedOrder returns rowstore.Change.Order for a table of n.
func sortedOrder(n *plan.Node, t *pb.Table, rows operator.RowType) *rowstore.Order {
	switch {
	case sortKeyOf(t) == "":
		return nil
	case n.Over != nil:
		return rowstore.SortedOrder(rows, n.Over.By, false)
	}
	return rank.SortedOrder(n.Top, rows)
}

// evolveField checks and reports how f is computed from old[k]. If k is negative, f is new.
func (d *decider) evolveField(n *plan.Node, input int, t *pb.Table, f arrow.Field, old []arrow.Field, k int) error {
	in, added := d.now.Plan.Nodes[n.Inputs[input]], [][]string{nil}
	if k >= 0 {
		was, ok := old[k].Type, false
		change := fmt.Sprintf("column %s was %s and is %s", f.Name, types.Name(was), types.Name(f.Type))
		if added, ok = evolve.Convertible(was, f.Type); !ok {
			return errors.New(change)
		}
		if !evolve.Contains(was, f.Type) {
			d.fates[storedColumn{n.Name, input, f.Name}] = converted
		}
		if added == nil && !arrow.TypeEqual(was, f.Type) {
			d.report(n.Name, t.Label, Changed, "%s: stored values are converted", change)
		}
	} else if types.LayoutOf(f.Type) == types.Null || (n.Normalize != nil && d.extended[n.Normalize.Source] != nil) {
		return nil // no result sees its placeholders
	}
	for _, fields := range added {
		path, fill, value := fieldPath(f.Name, fields), null, "null"
		if fields == nil && !f.Nullable {
			fill, value = zero, "0"
		}
		switch upstream := d.filler(in, plan.Col(f.Name), fields...); {
		case upstream == fill || d.stored[t.Name] == 0:
		case d.retracts(in):
			return fmt.Errorf("its stored rows lack column %s, so their retractions would not match them", path)
		case fill == zero:
			return fmt.Errorf("its stored rows lack column %s, which cannot be null; "+
				"make it nullable (a pointer in Go)", path)
		}
		d.fates[storedColumn{n.Name, input, path}] = fill
		d.report(n.Name, t.Label, New, "column %s is %s in rows stored up to %s", path, value, d.since())
	}
	return nil
}

// tieBreakers returns rowstore.Change.Untied. Ties are broken by comparing all columns, so dropping
// or moving one could change a rank that has been emitted, without a retraction.
func (d *decider) tieBreakers(before, n *plan.Node, stored []arrow.Field) []int {
	in := d.now.Nodes[n.Name].In[0]
	var by []plan.Order
	switch {
	case n.Over != nil:
		by = n.Over.By
	case n.Top != nil && d.retracts(n) && !n.Top.Ties && (in.Changelog || (n.Top.Rank != "" && n.Top.N > 1)):
		by = n.Top.By
	default:
		return nil
	}
	decisive := slices.Clone(in.Key)
	for _, o := range by {
		decisive = append(decisive, o.Column)
	}
	var old []string
	for _, f := range stored {
		if !slices.Contains(decisive, f.Name) {
			old = append(old, f.Name)
		}
	}
	slices.SortStableFunc(old, func(a, b string) int { return before.ColumnIndex(a) - before.ColumnIndex(b) })
	now := slices.DeleteFunc(in.Names(), func(c string) bool { return !slices.Contains(old, c) })
	for ; len(now) > 0 && now[0] == old[0]; old, now = old[1:], now[1:] {
		decisive = append(decisive, now[0])
	}
	if len(now) == 0 || in.IsUnique(decisive) {
		return nil
	}
	fields := []int{}
	for i, f := range stored {
		if slices.Contains(decisive, f.Name) {
			fields = append(fields, i)
		}
	}
	return fields
}
