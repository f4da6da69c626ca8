package run

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/plan"
)

// checkResnapshot verifies that Options.Resnapshot names only CDC sources. It drops those that this start
// removes, as when an edited SQL query reads its table again under a new name.
func (r *jobProcess) checkResnapshot(old *pb.Manifest) error {
	r.opt.Resnapshot = slices.DeleteFunc(slices.Clone(r.opt.Resnapshot), func(name string) bool {
		return r.plan.Node(name) == nil && checkpoint.SourceOf(old, name) != nil
	})
	var names []string
	for _, n := range r.plan.Nodes {
		if _, ok := connectors.AsCapture(n.Impl); (ok || connectors.OfSource(n.Impl).Changes) && n.Source != nil {
			names = append(names, n.Name)
		}
	}
	for _, name := range r.opt.Resnapshot {
		if !slices.Contains(names, name) {
			return sabot.WithKind(sabot.Invalid, fmt.Errorf("--resnapshot %s: the job has no source of this name that "+
				"captures a database table; it has %s", name, cmp.Or(strings.Join(names, ", "), "none")))
		}
	}
	return nil
}

// resnapshot positions each source in Options.Resnapshot at a new table snapshot, with the table's
// current schema. The request is part of the manifest, so it survives a crash.
func (r *jobProcess) resnapshot(manifest *pb.Manifest, now map[string]sourceInfo) {
	for _, name := range r.opt.Resnapshot {
		impl, ok := connectors.AsCapture(r.plan.Node(name).Impl)
		if !ok {
			continue // upgradeJob has rewound it
		}
		source := checkpoint.SourceOf(manifest, name)
		source.Schema = pack.EncodeSchema(now[name].schema)
		split := source.Splits[0]
		if split.Position == "" { // the first snapshot has yet to begin
			continue
		}
		split.Position = string(impl.Resnapshot(connectors.Position(split.Position)))
		if c := impl.Capabilities().Capture; c.ChangesOnly || c.InsertsOnly {
			r.opt.Notice(fmt.Sprintf("Source %q continues with its table as it is now. "+
				"Changes missing from the log are skipped.", name))
		} else {
			r.opt.Notice(fmt.Sprintf("Taking a new snapshot of source %q.", name))
		}
	}
}

// rereads reports whether n is a source of change events that is read again from the beginning.
func (r *jobProcess) rereads(n *plan.Node) bool {
	return connectors.OfSource(n.Impl).Changes && slices.Contains(r.opt.Resnapshot, n.Name)
}

// resnapshots reports whether n is downstream of a table that is being resnapshotted.
func (r *jobProcess) resnapshots(p *plan.Plan, n *plan.Node) bool {
	return slices.ContainsFunc(p.SourcesOf(n), func(s *plan.Node) bool {
		c := s.Source.Capture
		return slices.Contains(r.opt.Resnapshot, s.Name) && c != nil && !c.ChangesOnly && !c.Events
	})
}

// rewrite makes an upsert sink republish all its rows. A resnapshot alone emits only the
// differences from the job's state, which would not repair a destination that has lost or rejected
// rows.
func (c *reconciler) rewrite(n *planner.Node) {
	name, schema := n.Spec.Name, pack.EncodeSchema(n.In[0].Columns)
	result := checkpoint.ResultOf(c.manifest, name)
	ownsAllRows := result.GetComplete() && result.GetExclusive()
	if c.copiesTable(n) || (ownsAllRows && c.truncateBlocker(n) == "") {
		checkpoint.Replace(c.manifest, name, schema)
	} else {
		checkpoint.Reconcile(c.manifest, name, schema, false)
	}
}
