package upgrade

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/plan"
)

// source decides on a source of the new plan. It resumes from its committed positions, or is read
// from the beginning.
func (d *decider) source(was, n *plan.Node) {
	now, old := sourceOf(d.now.Sources, n.Name), sourceOf(d.manifest.Sources, n.Name)
	if now == nil {
		d.report(n.Name, "", Refused, "its input is unknown")
		return
	}
	switch {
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
		d.stateless(was, n)
		return
	}
	// A new or replaced source starts without positions.
	fresh := proto.Clone(now).(*pb.Source)
	for _, sp := range fresh.Splits {
		sp.Group = d.owner()
	}
	d.edit.Sources = append(d.edit.Sources, fresh)
}

// timeChanged reports whether the committed watermarks of a source stem from event times that it no
// longer has.
func (d *decider) timeChanged(was, now *plan.Node) bool {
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
	return text(before) == text(after) || after.Op == plan.OpCoalesce && text(before) == text(after.Args[0])
}

func (d *decider) sourceRemoved(n *plan.Node) {
	rows := int64(0)
	if old := sourceOf(d.manifest.Sources, n.Name); old != nil {
		for _, sp := range old.Splits {
			rows += sp.Rows
		}
	}
	if rows > 0 {
		d.report(n.Name, "", Dropped, "its positions are dropped: %d rows have been read", rows)
	}
}

// owner returns a group to which new splits and partitions are assigned until the coordinator
// balances the load. It prefers a group that owns something already.
func (d *decider) owner() uint32 {
	if owners := checkpoint.Owners(d.manifest); len(owners) > 0 {
		return owners[0]
	}
	return d.manifest.Groups[0].Id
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
		if !known && !s.Ended || s.Warning != "" {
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
// program if the new one would publish them elsewhere or with other columns.
func (d *decider) sink(was, n *plan.Node) {
	waiting := d.waiting(n.Name)
	_, relocatable := n.Impl.(connectors.Relocatable)
	switch moved := was != nil && was.Sink.Identity != n.Sink.Identity && !d.manifest.Cloned; {
	case was == nil && len(waiting) > 0:
		d.report(n.Name, "", Drain, "%s for an earlier sink of this name", pending(waiting, ""))
	case was == nil:
		d.report(n.Name, "", New, "")
	case moved && (len(waiting) > 0 && !relocatable || checkpoint.Unswept(d.manifest)):
		d.report(n.Name, "", Drain, "%s before it publishes to %s", pending(waiting, was.Sink.Identity),
			n.Sink.Identity)
	case slices.ContainsFunc(waiting, func(o *pb.Output) bool { return !sameSchema(o.Schema, d.now.Sinks[n.Name]) }):
		d.report(n.Name, "", Drain, "%s with the old columns", pending(waiting, ""))
	case moved:
		d.report(n.Name, "", Changed, "it published to %s and publishes to %s", was.Sink.Identity, n.Sink.Identity)
	default:
		if changed := d.published(was, n); changed != "" {
			d.report(n.Name, "", Dropped, "rows that %q returned before may stay where they are published, and deletes may not "+
				"match them: it has changed, and can no longer retract them", changed)
			return
		}
		d.stateless(was, n)
	}
}

func (d *decider) sinkRemoved(n *plan.Node) {
	if waiting := d.waiting(n.Name); len(waiting) > 0 || checkpoint.Unswept(d.manifest) {
		d.report(n.Name, "", Drain, "it was removed, but %s", pending(waiting, ""))
	}
}

// waiting returns the outputs of a sink that are open, or closed but not published.
func (d *decider) waiting(sink string) (out []*pb.Output) {
	for _, o := range d.manifest.Outputs {
		if o.Sink == sink {
			out = append(out, o)
		}
	}
	return out
}

// outputs keeps all unpublished outputs. It closes an open output if the sink's schema has changed
// at all, even in nullability, because new rows could not be appended to it.
func (d *decider) outputs() {
	for _, o := range d.manifest.Outputs {
		o = proto.Clone(o).(*pb.Output)
		o.Closed = o.Closed || !bytes.Equal(o.Schema, d.now.Sinks[o.Sink])
		d.edit.Outputs = append(d.edit.Outputs, o)
	}
}

// sameSchema reports whether two encoded schemas have the same column names and types.
func sameSchema(a, b []byte) bool {
	x, y := schemaOf(a), schemaOf(b)
	return x != nil && y != nil && slices.EqualFunc(x.Fields(), y.Fields(),
		func(f, g arrow.Field) bool { return f.Name == g.Name && arrow.TypeEqual(f.Type, g.Type) })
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
