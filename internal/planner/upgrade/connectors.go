package upgrade

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// source decides on a source of the new plan. It resumes from its committed positions, or is read
// from the beginning.
func (d *decider) source(was, n *plan.Node) {
	now, old := sourceOf(d.now.Sources, n.Name), sourceOf(d.manifest.Sources, n.Name)
	if now == nil {
		d.report(n.Name, "", Refused, "its input is unknown")
		return
	}
	if s := d.resume(n.Name, n.Source.Identity); s.GetSource() != nil && was == nil {
		was, old = n, s.Source
		old.ListedUs = 0 // its notifications have been ignored since
		for _, sp := range old.Splits {
			sp.Group = checkpoint.FirstGroup(d.manifest)
		}
	}
	twin := slices.IndexFunc(d.was.Nodes, func(o *plan.Node) bool {
		return o.Source != nil && o.Source.Capture == nil && o.Source.Identity != "" && o.Source.Identity == n.Source.Identity
	})
	switch {
	case was == nil && d.skipsReadRows(n):
		d.report(n.Name, "", Dropped, "its table starts at the latest record, so the new results would lack all rows that "+
			"the job has read from it: give the table an earlier start, which its other results ignore, or build on a view of it")
	case was == nil && twin >= 0 && d.now.Gaps[d.was.Nodes[twin].Name] != "":
		d.report(n.Name, "", New, "it is read from the beginning, and may lack rows that %q has read: %s",
			d.was.Nodes[twin].Name, d.now.Gaps[d.was.Nodes[twin].Name])
	case was == nil || old == nil:
		d.report(n.Name, "", New, "it is read from the beginning")
	case was.Source.Identity != n.Source.Identity:
		d.report(n.Name, "", Dropped,
			"its input was %s and is %s: the old positions are dropped, and the new input is read from the beginning",
			was.Source.Identity, n.Source.Identity)
	case d.timeChanged(was, n) && was.Source.TimeCol != "" && was.Source.TimeCol != n.Source.TimeCol && n.Source.TimeExpr == nil:
		d.report(n.Name, "", Refused,
			"its event time was column %q and is %q, but the committed state used the old column: use --fresh to "+
				"start again from the beginning", was.Source.TimeCol, n.Source.TimeCol)
		return
	case d.timeChanged(was, n):
		d.report(n.Name, "", Refused, "its event time is computed differently, but the committed state used "+
			"the old expression: use --fresh to start again from the beginning")
		return
	default:
		// A position is valid only for the content that was read. Without discovery, nothing would
		// handle a split that has changed or disappeared.
		var differs []string
		if !d.now.Discovers[n.Name] {
			differs, _ = Splits(old, now)
		}
		for _, text := range differs {
			d.report(n.Name, "", Refused, "%s", text)
		}
		kept := proto.Clone(old).(*pb.Source)
		kept.Schema, kept.Unread = now.Schema, nil
		d.edit.Sources = append(d.edit.Sources, kept)
		switch {
		case was == n:
			d.report(n.Name, "", New, "it continues from the positions at which it was removed")
		case d.extended[n.Name] != nil:
			d.extend(n, kept.Splits[0])
		default:
			d.connector(was, n, was, n)
		}
		return
	}
	// A new or replaced source starts without positions.
	fresh := proto.Clone(now).(*pb.Source)
	for _, sp := range fresh.Splits {
		sp.Group = checkpoint.FirstGroup(d.manifest)
	}
	d.edit.Sources = append(d.edit.Sources, fresh)
}

// skipsReadRows reports whether a new source of a SQL table begins after rows that the job has read from that input.
func (d *decider) skipsReadRows(n *plan.Node) bool {
	hasRead := func(was *plan.Node) bool {
		return was.Source != nil && was.Source.Identity == n.Source.Identity && hasRows(sourceOf(d.manifest.Sources, was.Name))
	}
	return n.Source.Table != "" && connectors.OfSource(n.Impl).StartsAtEnd && slices.ContainsFunc(d.was.Nodes, hasRead)
}

// timeChanged reports whether the committed watermarks of a source stem from event times that it no
// longer has.
func (d *decider) timeChanged(was, now *plan.Node) bool {
	if was == now { // it was suspended
		return false
	}
	before, after := d.was.WatermarksOf(was), d.now.Plan.WatermarksOf(now)
	return before.Timed() && !slices.ContainsFunc(before.Assigners, func(a *plan.Node) bool {
		return slices.ContainsFunc(after.Assigners, func(b *plan.Node) bool { return keepsTimes(a, b) })
	})
}

// keepsTimes reports whether now assigns the same event time to every row that was has accepted. It
// may add a fallback for null times.
func keepsTimes(was, now *plan.Node) bool {
	text := func(e plan.Expr) string {
		encoded, _ := json.Marshal(e) // plans always have a JSON form
		return string(encoded)
	}
	before, _ := was.TimeSpec().EventTime()
	after, _ := now.TimeSpec().EventTime()
	return text(before) == text(after) || (after.Op == plan.OpCoalesce && text(before) == text(after.Args[0]))
}

// connector reports a source or sink that continues. before and after are the nodes with its columns.
func (d *decider) connector(was, n *plan.Node, before, after *plan.Node) {
	if slices.Equal(before.Columns, after.Columns) {
		d.stateless(was, n)
		return
	}
	note := ""
	if n.Sink != nil {
		gained := func(c plan.Column) bool { return before.ColumnIndex(c.Name) < 0 }
		if slices.ContainsFunc(after.Columns, gained) {
			note = d.resend(n)
		}
		note = cmp.Or(note, "; earlier rows, published or waiting, keep the old columns")
	}
	d.report(n.Name, "", Changed, "its columns were (%s) and are (%s)%s", listColumns(before), listColumns(after), note)
}

func listColumns(n *plan.Node) string {
	all := make([]string, len(n.Columns))
	for i, c := range n.Columns {
		all[i] = c.Name + " " + types.NameOfStored(c.Type)
	}
	return strings.Join(all, ", ")
}

// resume removes and returns the progress of a source or sink that an earlier plan had, or nil.
func (d *decider) resume(name, identity string) *pb.Suspended {
	s := checkpoint.SuspendedOf(d.edit.Suspended, name, identity)
	d.edit.Suspended = slices.DeleteFunc(d.edit.Suspended, func(x *pb.Suspended) bool { return x == s })
	return s
}

// sourceRemoved keeps the positions of a source, so that adding it again repeats no rows.
func (d *decider) sourceRemoved(n *plan.Node) {
	old := sourceOf(d.manifest.Sources, n.Name)
	rows := old.GetPastRows()
	for _, sp := range old.GetSplits() {
		rows += sp.Rows
	}
	renamed := slices.ContainsFunc(d.now.Plan.Nodes, func(o *plan.Node) bool {
		return o.Source != nil && !o.IsMirrored() && d.was.Node(o.Name) == nil
	})
	switch {
	case rows == 0:
	case renamed || n.Source.Capture != nil:
		d.report(n.Name, "", Dropped, "its positions are dropped: %d rows have been read", rows)
	default:
		d.edit.Suspended = append(d.edit.Suspended,
			&pb.Suspended{Name: n.Name, Identity: n.Source.Identity, Source: proto.CloneOf(old)})
		d.report(n.Name, "", Removed, "its positions are kept in case it is added again")
	}
}

// Splits compares a source's current splits with the committed splits. It describes each split that
// has changed, or has disappeared before it was read to its end, and returns the ids of new splits.
// A split with a successor does not count as changed; the successor is new if it has rows or a
// warning.
func Splits(was, now *pb.Source) (differs, added []string) {
	next := checkpoint.Successors(now.Splits)
	for _, x := range was.Splits {
		i := slices.IndexFunc(now.Splits, func(s *pb.Split) bool { return s.Id == x.Id })
		switch {
		case i < 0 && x.Ended, next[x.Id] != "":
		case i < 0:
			differs = append(differs, fmt.Sprintf("input %s of source %q no longer exists", x.Id, was.Name))
		case now.Splits[i].Version != x.Version:
			how := "its content differs"
			if before, after := x.Bytes, now.Splits[i].Bytes; before != after {
				how = fmt.Sprintf("it had %d bytes and has %d", before, after)
			}
			differs = append(differs, fmt.Sprintf("input %s of source %q has changed since the job's first start: %s",
				x.Id, was.Name, how))
		}
	}
	for _, s := range now.Splits {
		known := next[s.Id] == "" && slices.ContainsFunc(was.Splits, func(x *pb.Split) bool { return x.Id == s.Id })
		if (!known && !s.Ended) || s.Warning != "" {
			added = append(added, s.Id)
		}
	}
	return differs, added
}

func sourceOf(sources []*pb.Source, name string) *pb.Source {
	i := slices.IndexFunc(sources, func(s *pb.Source) bool { return s.Name == name })
	if i < 0 {
		return nil
	}
	return sources[i]
}

// sink decides on a committed sink of the new plan. Waiting outputs must be published by the old
// program if the new one would publish them elsewhere.
func (d *decider) sink(was, n *plan.Node) {
	waiting := d.waiting(n.Name)
	for _, o := range d.resume(n.Name, n.Sink.Identity).GetOutputs() {
		o.Group = checkpoint.FirstGroup(d.manifest)
		d.edit.Outputs = append(d.edit.Outputs, o)
	}
	relocatable := connectors.OfSink(n.Impl).Relocatable
	switch moved := was != nil && was.Sink.Identity != n.Sink.Identity && !d.manifest.Cloned; {
	case was == nil && len(waiting) > 0:
		d.report(n.Name, "", Drain, "%s for an earlier sink of this name", pending(waiting, ""))
	case was == nil:
		d.checkDestination(n)
		d.newSink(n)
	case moved && ((len(waiting) > 0 && !relocatable) || checkpoint.Unswept(d.manifest)):
		d.report(n.Name, "", Drain, "%s before it publishes to %s", pending(waiting, was.Sink.Identity),
			n.Sink.Identity)
	case slices.ContainsFunc(waiting, func(o *pb.Output) bool { return !canPublish(n, o) }):
		d.report(n.Name, "", Drain, "%s with the old columns", pending(waiting, ""))
	case moved:
		d.checkDestination(n)
		note := d.resend(n)
		if !d.upserts(n) && d.readsChanges(n) {
			note = "; the log continues there: rename the sink to start it with the current rows"
		}
		d.report(n.Name, "", Changed, "it published to %s and publishes to %s%s", was.Sink.Identity, n.Sink.Identity, note)
	default:
		if changed := d.published(was, n); changed != "" {
			d.report(n.Name, "", Dropped, "rows that %q returned before may stay where they are published, and deletes may not "+
				"match them: it has changed, and can no longer retract them", d.labelOf(changed))
			return
		}
		before, after := d.input(was, n, 0)
		d.connector(was, n, before, after)
	}
}

func (d *decider) sinkRemoved(n *plan.Node) {
	waiting := d.waiting(n.Name)
	switch reopens := d.reopens(n.Sink.Identity); {
	case checkpoint.Unswept(d.manifest), slices.ContainsFunc(waiting, checkpoint.Reconciles),
		len(waiting) > 0 && !reopens && slices.ContainsFunc(d.now.Plan.Nodes, func(o *plan.Node) bool {
			return o.Sink != nil && o.Sink.Identity == n.Sink.Identity && d.was.Node(o.Name) == nil // renamed
		}):
		d.report(n.Name, "", Drain, "it was removed, but %s", pending(waiting, ""))
	case len(waiting) == 0:
	case reopens:
		d.report(n.Name, "", Removed, "its waiting rows are still published to %s", n.Sink.Identity)
	default:
		d.report(n.Name, "", Removed, "its waiting rows stay in the bucket until the job has this sink again")
	}
}

// reopens reports whether the new plan can publish to the destination of a removed sink.
func (d *decider) reopens(identity string) bool {
	return slices.ContainsFunc(d.now.Plan.Nodes, func(n *plan.Node) bool {
		reopen := connectors.OfSink(n.Impl).Reopen
		return n.Publishes() && reopen != nil && reopen(identity) != nil
	})
}

// waiting returns the outputs of a sink that are open, or closed but not published.
func (d *decider) waiting(sink string) (out []*pb.Output) {
	for _, o := range d.manifest.Outputs {
		if o.Sink == sink && o.Destination == "" && !d.abandons(o) {
			out = append(out, o)
		}
	}
	return out
}

// outputs keeps all unpublished outputs. It closes an open output if the sink's schema has changed
// at all, even in nullability, because new rows could not be appended to it.
func (d *decider) outputs() {
	for _, o := range d.manifest.Outputs {
		if d.abandons(o) {
			continue
		}
		o = proto.Clone(o).(*pb.Output)
		o.Closed = o.Closed || !bytes.Equal(o.Schema, d.now.Sinks[o.Sink])
		if was := d.was.Node(o.Sink); d.now.Sinks[o.Sink] == nil && o.Destination == "" && was != nil && was.Sink != nil {
			o.Destination = was.Sink.Identity
			if !d.reopens(o.Destination) {
				d.suspend(o, was.Sink.Identity)
				continue
			}
		} else if o.Destination != "" && !d.reopens(o.Destination) {
			d.suspend(o, o.Destination)
			continue
		}
		d.edit.Outputs = append(d.edit.Outputs, o)
	}
}

func (d *decider) suspend(o *pb.Output, identity string) {
	s := cmp.Or(d.resume(o.Sink, identity), &pb.Suspended{Name: o.Sink, Identity: identity})
	o.Destination, s.Outputs = "", append(s.Outputs, o)
	d.edit.Suspended = append(d.edit.Suspended, s)
}

// canPublish reports whether an output has the key columns of a sink.
func canPublish(n *plan.Node, o *pb.Output) bool {
	was := schemaOf(o.Schema)
	if was == nil {
		return false
	}
	return !slices.ContainsFunc(connectors.OfSink(n.Impl).Key, func(c string) bool { return !was.HasField(c) })
}

// schemaOf decodes a schema. It returns nil if that fails.
func schemaOf(b []byte) *arrow.Schema {
	r, err := ipc.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil
	}
	defer r.Release()
	return r.Schema()
}

// pending describes the work that the old program must finish for a sink. place is the sink's
// identity, or empty.
func pending(waiting []*pb.Output, place string) string {
	if len(waiting) == 0 {
		if place != "" {
			place = " from " + place
		}
		return "outputs of an earlier run must be removed" + place
	}
	if place != "" {
		place = " to " + place
	}
	if len(waiting) == 1 {
		return "1 output must be published" + place
	}
	return fmt.Sprintf("%d outputs must be published%s", len(waiting), place)
}

// ChangedColumns returns the columns that a sink did not have in manifest, or had with another type.
// It returns nil for a new sink, and if manifest is nil.
func ChangedColumns(manifest *pb.Manifest, sink string, columns *arrow.Schema) (changed []string) {
	var was plan.Plan
	if json.Unmarshal(manifest.GetPlan(), &was) != nil || was.Node(sink) == nil || was.Node(sink).Sink == nil {
		return nil
	}
	before := was.Nodes[was.Node(sink).Inputs[0]].Columns
	for _, f := range columns.Fields() {
		if !slices.Contains(before, plan.Column{Name: f.Name, Type: types.ArrowName(f.Type)}) {
			changed = append(changed, f.Name)
		}
	}
	return changed
}
