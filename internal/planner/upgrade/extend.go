package upgrade

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A job stores only those columns of a captured table that it uses. If a result that starts over needs more,
// the stored rows get placeholders, and the source sends every row again as an update. The other results
// ignore the new columns, so they stay exact. The backfill waits until the placeholders are gone.

// StoredTables returns the captured tables whose rows a backfill can replay, by source. A table without a key
// is left out: its rows are stored by the columns in use, which any edit may change.
func StoredTables(manifest *pb.Manifest, p *plan.Plan) map[string]plan.StoredTable {
	all := map[string]plan.StoredTable{}
	for _, n := range p.Nodes {
		t := tableOf(manifest.Tables, n.Name)
		if n.Normalize == nil || n.Normalize.Duplicates || t == nil {
			continue
		}
		rows, err := storedFields(t)
		if err != nil {
			continue
		}
		source := p.Node(n.Normalize.Source)
		stored := plan.StoredTable{Columns: arrow.NewSchema(rows.Fields, nil)}
		if isExtensible(p, source) {
			stored.Source = schemaOf(sourceOf(manifest.Sources, source.Name).GetSchema())
		}
		all[source.Name] = stored
	}
	return all
}

// isExtensible reports whether a source can send its rows again without any effect on the results. Rows with an
// event time would be late, and some operators turn each change into an event.
func isExtensible(p *plan.Plan, source *plan.Node) bool {
	_, isTimed := source.TimeSpec().EventTime()
	if !mirrors(source) || source.Source.Capture.Events || source.Source.Capture.Key == nil || isTimed {
		return false
	}
	return !slices.ContainsFunc(p.Nodes, func(n *plan.Node) bool {
		logs := n.Changes != nil && n.Changes.Key == nil
		notices := logs || n.Kind == plan.KindInserts || n.Kind == plan.KindEventTime || n.Process != nil
		return notices && slices.Contains(p.SourcesOf(n), source)
	})
}

// planExtensions finds the captured tables that gain columns.
func (d *decider) planExtensions() {
	d.extended = map[string][]string{}
	for _, n := range d.now.Plan.Nodes {
		if !d.avoidRebuild || n.Normalize == nil || d.isNew(n) {
			continue
		}
		source := d.now.Plan.Node(n.Normalize.Source)
		was := d.was.Node(source.Name)
		if was == nil || !mirrors(source) || !isExtensible(&d.was, was) || !d.onlyStartsReaders(source) {
			continue
		}
		if d.capturedStreamAwaits(source) {
			continue
		}
		for _, f := range d.now.Nodes[source.Name].Out.Columns.Fields() {
			if was.ColumnIndex(f.Name) < 0 {
				d.extended[source.Name] = append(d.extended[source.Name], f.Name)
			}
		}
	}
}

// onlyStartsReaders reports whether each result of a source starts over, or reads it as before.
func (d *decider) onlyStartsReaders(source *plan.Node) bool {
	return !slices.ContainsFunc(d.now.Plan.Nodes, func(n *plan.Node) bool {
		if !n.IsResult() || d.starts[n.Name] || d.replaysAllOf(n, source) {
			return false
		}
		was := d.was.Node(n.Name)
		return was == nil || !was.IsResult() || !d.identical(d.input(was, n, 0))
	})
}

// extend positions a source so that it sends its rows again.
func (d *decider) extend(n *plan.Node, split *pb.Split) {
	impl := n.Impl.(connectors.CaptureSource)
	again := impl.Capabilities().Capture.Refresh
	if again == nil {
		again = impl.Resnapshot
	}
	if split.Position != "" { // otherwise its first snapshot has yet to begin
		split.Position = string(again(connectors.Position(split.Position)))
	}
	d.report(n.Name, "", Changed, "its table is read again, to store the columns (%s) too",
		strings.Join(d.extended[n.Name], ", "))
}
