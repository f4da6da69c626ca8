package upgrade

import (
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
)

// results decides on the result tables of sinks. No operator reads them, so dropping one needs no
// permission. A table that starts empty is not marked complete, which a later restore reports.
func (d *decider) results() {
	for _, t := range d.now.Tables {
		if t.Kind != checkpoint.ResultKind {
			continue
		}
		t = proto.Clone(t).(*pb.Table)
		d.tables = append(d.tables, t)
		was := checkpoint.ResultOf(d.manifest, t.Name)
		if d.rebuilds(d.now.Plan.Node(t.Name)) {
			t.Complete = true
			continue
		}
		if was == nil || d.now.Lossy[t.Name] != "" {
			continue
		}
		if d.published(d.was.Node(t.Name), d.now.Plan.Node(t.Name)) != "" { // its rows will not be retracted, and would look like duplicates
			continue
		}
		n, reported := d.now.Plan.Node(t.Name), len(d.items)
		kept := d.key(was, t) == "" && d.evolveRows(d.was.Node(t.Name), n, was, t) == nil
		if d.items = d.items[:reported]; !kept {
			continue
		}
		if d.rehashed[t.Stage] && d.stored[t.Name] > 0 && !connectors.IsTransactional(n.Impl) {
			d.report(t.Name, "", Dropped, "its key was %s and is %s, so new messages may not replace the published ones",
				columnList(was.Key), columnList(t.Key))
		}
		d.kept[t.Name] = was
		t.Complete = was.Complete
		t.Exclusive = was.Exclusive && d.was.Node(t.Name).Sink.Identity == d.now.Plan.Node(t.Name).Sink.Identity
	}
}
