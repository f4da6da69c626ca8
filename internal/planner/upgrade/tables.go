package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/arrange"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/over"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// stateful decides on an operator of the new plan that keeps state, and on its tables.
func (d *decider) stateful(was, n *plan.Node) {
	if d.starts[n.Name] {
		d.report(n.Name, "", New, "it gets all rows of its input")
	} else if was == nil {
		d.report(n.Name, "", New, "it starts empty and sees only rows from now on")
	} else if more := moreLateness(was, n); more != "" {
		d.report(n.Name, "", Changed, "%s", more)
	} else {
		d.stateless(was, n)
	}
	for _, t := range d.now.Tables {
		if t.Operator == n.Name {
			d.table(t)
		}
	}
	for _, t := range d.manifest.Tables {
		removed := t.Operator == n.Name && tableOf(d.now.Tables, t.Name) == nil && was != nil
		if removed && t.Kind != over.MarksTable && (!isValueTable(t) || d.kept[t.Needs] == nil) {
			d.lost(t, "it was removed", false)
		}
	}
	d.retractsUnseen(n)
}

// moreLateness describes the effect of an increased lateness, or returns "" if there is none.
func moreLateness(was, n *plan.Node) string {
	if was.Window == nil || n.Window == nil || was.Window.Lateness >= n.Window.Lateness {
		return ""
	}
	return fmt.Sprintf("its lateness was %s and is %s: a late row starts its window again if the window's state has "+
		"been removed already", was.Window.Lateness, n.Window.Lateness)
}

func (d *decider) tablesRemoved(n *plan.Node) {
	label := d.labelOf(n.Name)
	why := "the operator was removed"
	// The operators of an edited SQL statement get new names, but keep their labels.
	isSuccessor := func(x *plan.Node) bool { return x.Kind == n.Kind && x.Label() == label && d.isNew(x) }
	if slices.ContainsFunc(d.now.Plan.Nodes, isSuccessor) {
		why = "the operator was replaced, because its definition has changed"
	}
	for _, t := range d.manifest.Tables {
		if t.Operator == n.Name && t.Kind != over.MarksTable && tableOf(d.now.Tables, t.Name) == nil {
			d.lost(t, why, false)
		}
	}
}

// table decides on a table of the new plan. It keeps the rows of the old table with the same name,
// or starts empty.
func (d *decider) table(t *pb.Table) {
	// The column check records dropped columns in t, and Decide must not modify its arguments.
	t = proto.Clone(t).(*pb.Table)
	d.tables = append(d.tables, t)
	was := tableOf(d.manifest.Tables, t.Name)
	if isValueTable(t) && d.rewrites[t.Name] != nil && d.kept[t.Needs] != nil { // planned with the accumulators
		d.kept[t.Name] = d.kept[t.Needs]
		return
	}
	if t.Kind == over.MarksTable {
		d.marks(was, t)
		return
	}
	if was == nil {
		if !d.backfillFinal(t) && d.was.Node(t.Operator) != nil && len(d.manifest.Tables) > 0 {
			d.report(t.Operator, t.Label, New, "it starts empty")
		}
		return
	}
	reported := len(d.items)
	why := d.incompatibility(was, t)
	if why == "" {
		d.kept[t.Name] = was
		return
	}
	d.items = d.items[:reported]
	if d.backfillFinal(t) {
		return
	}
	d.lost(was, why, true)
	if d.kept[t.Needs] != nil && d.stored[t.Name] > 0 { // the other table is meaningless without this one
		d.retry, d.now.Lossy[t.Operator] = true, why
	}
}

// marks decides on a table that an OVER derives from its rows. Emptying it loses nothing, so it is
// kept only if neither the rows nor the functions change.
func (d *decider) marks(was, t *pb.Table) {
	if d.kept[t.Needs] == nil {
		return
	}
	d.kept[t.Name] = d.kept[t.Needs]
	sameFunctions := sameJSON(d.was.Node(t.Operator).Over, d.now.Plan.Node(t.Operator).Over)
	if was == nil || !sameFunctions || d.rewrites[t.Needs] != nil || !sameColumns(was.Columns, t.Columns) {
		d.rewrites[t.Name] = &evolve.Rewrite{To: t}
	}
}

// incompatibility returns the first reason why t cannot keep the rows of was. If there is none, it
// plans and reports their conversion.
func (d *decider) incompatibility(was, t *pb.Table) string {
	before, n := d.was.Node(t.Operator), d.now.Plan.Node(t.Operator)
	switch {
	case was.Operator != t.Operator || was.Kind != t.Kind:
		return "it belonged to another kind of operator"
	case t.Needs != "" && d.kept[t.Needs] == nil:
		return fmt.Sprintf("it belongs to the state %q, which is not kept", t.Needs)
	}
	if r := arrange.Narrow(was, t); r != nil && sameColumns(was.Key, t.Key) && d.cannotRetract(n) == "" {
		d.rewrites[t.Name] = r
		d.report(t.Operator, t.Label, Changed, "the columns that nothing reads are no longer stored")
		return ""
	}
	if why := cmp.Or(d.now.Lossy[t.Operator], d.key(was, t), termsDiffer(comparedTerms(was, t), comparedTerms(t, was)),
		timersDiffer(was.Timers, t.Timers), d.cannotRetract(n), joinWindowsDiffer(before, n)); why != "" {
		return why
	}
	if err := d.columns(before, n, was, t); err != nil {
		return err.Error()
	}
	return ""
}

// comparedTerms returns the terms of t that must equal the terms of other. The row type follows from
// the columns, evolveRows converts suffixes, and the kind of input matters only while an aggregation has value tables.
func comparedTerms(t, other *pb.Table) []*pb.Term {
	if t.Kind == aggfunc.GroupsTable && len(other.Terms) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.Terms), func(term *pb.Term) bool {
		return term.Name == "row type" || term.Name == rowstore.FingerprintTerm || term.Name == rowstore.SortKeyTerm
	})
}

// key plans the conversion of a table's keys, or returns the reason why there is none.
func (d *decider) key(was, t *pb.Table) string {
	if sameColumns(was.Key, t.Key) {
		return ""
	}
	change := fmt.Sprintf("its key was %s and is %s", columnList(was.Key), columnList(t.Key))
	keys, err := evolve.TableKeys(was, t)
	if err != nil || !slices.EqualFunc(was.Key, t.Key, func(a, b *pb.Column) bool { return a.Name == b.Name }) {
		return change
	}
	d.report(t.Operator, t.Label, Changed, "%s: stored keys are converted", change)
	if !keys.Unchanged {
		d.rewrites[t.Name] = &evolve.Rewrite{From: was, To: t}
	}
	if !keys.Rehashed {
		return ""
	}
	d.rehashed[t.Stage] = true
	for i, c := range t.Key {
		if c.Type != was.Key[i].Type {
			d.fates[storedColumn{t.Operator, 0, c.Name}] = converted
		}
	}
	// A key that moved to a partition with another watermark would fire twice, or never.
	parts := checkpoint.StageOf(d.manifest, was.Stage).GetPartitions()
	if slices.ContainsFunc(parts, func(p *pb.Partition) bool {
		return checkpoint.InputWatermark(p, was.Inputs...) != checkpoint.InputWatermark(parts[0], was.Inputs...)
	}) {
		d.report(t.Operator, t.Label, Drain, "its keys move between partitions, whose watermarks differ")
	}
	return ""
}

// lost reports that a table's rows are not kept. If replaced is true, the new plan has a table with
// the same name.
func (d *decider) lost(t *pb.Table, why string, replaced bool) {
	n := d.stored[t.Name]
	if n == 0 {
		d.report(t.Operator, t.Label, Removed, "%s; it holds nothing", why)
		return
	}
	if replaced {
		why += "; it starts empty"
		d.emptied[t.Operator] = true
	}
	d.report(t.Operator, t.Label, Dropped, "%s (up to %d rows)", why, n)
}

// termsDiffer describes the terms of a table that have changed, or returns "" if none has.
func termsDiffer(was, now []*pb.Term) string {
	var all []string
	for _, t := range now {
		i := slices.IndexFunc(was, func(o *pb.Term) bool { return o.Name == t.Name })
		switch {
		case i < 0:
			all = append(all, fmt.Sprintf("its %s is now %s", t.Name, t.Value))
		case was[i].Value != t.Value:
			all = append(all, fmt.Sprintf("its %s was %s and is %s", t.Name, was[i].Value, t.Value))
		}
	}
	for _, o := range was {
		if !slices.ContainsFunc(now, func(t *pb.Term) bool { return t.Name == o.Name }) {
			all = append(all, fmt.Sprintf("its %s was %s", o.Name, o.Value))
		}
	}
	return strings.Join(all, ", ")
}

// joinWindowsDiffer is termsDiffer for the windows of a join, which only its plan records. Stored
// rows carry the end of their window, so they would not match rows in other windows.
func joinWindowsDiffer(was, now *plan.Node) string {
	if was == nil || was.Join == nil || was.Join.Window == nil || now.Join == nil || now.Join.Window == nil {
		return ""
	}
	return termsDiffer(operator.WindowTerms(was.Join.Window), operator.WindowTerms(now.Join.Window))
}

// timersDiffer describes why stored timers cannot be matched with the new plan's, or returns "" if
// they can. Stored timers are identified by their numbers, so the new list must begin with the old
// one.
func timersDiffer(was, now []*pb.Timer) string {
	if len(now) >= len(was) && slices.EqualFunc(was, now[:len(was)], func(a, b *pb.Timer) bool {
		return a.Name == b.Name && a.ProcessingTime == b.ProcessingTime
	}) {
		return ""
	}
	return fmt.Sprintf("the timers were %s and are %s, and stored timers are identified by their order",
		timerList(was), timerList(now))
}

func timerList(timers []*pb.Timer) string {
	all := make([]string, len(timers))
	for i, t := range timers {
		clock := "event time"
		if t.ProcessingTime {
			clock = "processing time"
		}
		all[i] = fmt.Sprintf("%s (%s)", t.Name, clock)
	}
	return strings.Join(all, ", ")
}

// columns decides on the value columns of a table. It returns the reason if the rows cannot be kept.
func (d *decider) columns(before, n *plan.Node, was, t *pb.Table) error {
	switch {
	case t.Evolution == pb.Evolution_FREE:
		if d.stored[t.Name] > 0 {
			d.values(was, t)
		}
	case isValueTable(t): // its aggregates are unchanged
	case t.Evolution == pb.Evolution_AGGREGATES:
		return d.evolveAggregates(before, n, was, t)
	case holdsRows(n, t):
		return d.evolveRows(before, n, was, t)
	case !sameColumns(was.Columns, t.Columns):
		return fmt.Errorf("its values were %s and are %s", columnList(was.Columns), columnList(t.Columns))
	}
	return nil
}

// values compares columns that are independent of each other. The stored rows are kept in any case:
// a dropped column is no longer read, and a new one is null. Segments may contain a dropped column
// for a long time, so its name is never used again.
func (d *decider) values(was, t *pb.Table) {
	t.Gone = slices.Clone(was.Gone)
	// Removed and retyped columns.
	for _, c := range was.Columns {
		is := columnOf(t.Columns, c.Name)
		switch {
		case is == nil && c.Role == pb.Role_LAST_USE: // the value has lost its TTL, or was dropped itself
			t.Gone = append(t.Gone, c.Name)
		case is == nil:
			t.Gone = append(t.Gone, c.Name)
			d.report(t.Operator, "value "+c.Name, Dropped, "it was removed")
		case is.Type != c.Type || is.Shape != c.Shape:
			d.report(t.Operator, "value "+c.Name, Refused,
				"it was %s and is %s: give the new value another name, and drop the old one", cmp.Or(c.Shape, types.NameOfStored(c.Type)),
				cmp.Or(is.Shape, types.NameOfStored(is.Type)))
		}
	}
	// Added columns.
	for _, c := range t.Columns {
		switch {
		case columnOf(was.Columns, c.Name) != nil:
		case c.Role == pb.Role_LAST_USE && columnOf(was.Columns, c.Of) != nil:
			d.report(t.Operator, "value "+c.Of, Refused,
				"it now has a TTL by a clock for which no last use is stored: give the new value another name, and "+
					"drop the old one")
		case c.Role == pb.Role_LAST_USE:
		case slices.Contains(was.Gone, c.Name):
			d.report(t.Operator, "value "+c.Name, Refused,
				"a dropped value had this name, and stored rows may still contain it: give the new value another name")
		default:
			d.report(t.Operator, "value "+c.Name, New, "it is empty for every key")
		}
	}
}

// accumulators returns the columns that belong to aggregates.
func accumulators(columns []*pb.Column) []*pb.Column {
	return slices.DeleteFunc(slices.Clone(columns), func(c *pb.Column) bool { return c.Aggregate == nil })
}

// aggregateList lists the aggregates of accumulators without duplicates.
func aggregateList(columns []*pb.Column) string {
	var all []string
	for _, c := range columns {
		text := c.Aggregate.GetFunction()
		if a := c.Aggregate; a.GetColumn() != "" {
			text += " of " + a.Column + " " + types.NameOfStored(a.Type)
		}
		if !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return strings.Join(all, ", ")
}

func tableOf(tables []*pb.Table, name string) *pb.Table {
	i := slices.IndexFunc(tables, func(t *pb.Table) bool { return t.Name == name })
	if i < 0 {
		return nil
	}
	return tables[i]
}

func columnOf(columns []*pb.Column, name string) *pb.Column {
	i := slices.IndexFunc(columns, func(c *pb.Column) bool { return c.Name == name })
	if i < 0 {
		return nil
	}
	return columns[i]
}

func sameColumns(a, b []*pb.Column) bool {
	return slices.EqualFunc(a, b, func(x, y *pb.Column) bool {
		return x.Name == y.Name && x.Type == y.Type && x.Shape == y.Shape && proto.Equal(x.Aggregate, y.Aggregate)
	})
}

func columnList(columns []*pb.Column) string {
	var all []string
	for _, c := range columns {
		if c.Name != plan.GlobalKey {
			all = append(all, c.Name+" "+types.NameOfStored(c.Type))
		}
	}
	return cmp.Or(strings.Join(all, ", "), "empty")
}
