package startup

import (
	"cmp"
	"context"
	"fmt"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// copiedTables returns the sinks of the mirrored tables to which this start begins a copy.
func (a *applier) copiedTables() (sinks []*plan.Node) {
	last := a.d.last.Manifest
	isNewRun := last.GetRun() != a.d.Manifest.Run || last.Cloned
	for _, n := range a.d.Plan.Nodes {
		if n.IsMirrorSink() && n.Mirror.Listing != nil && (n.Mirror.Listing.Copy || isNewRun) {
			sinks = append(sinks, n)
		}
	}
	return sinks
}

// replacedTables returns the rows that the copies of this start delete, although the user has not named their tables.
func (a *applier) replacedTables() (deletions []removal) {
	for _, n := range a.copiedTables() {
		if n.Mirror.Listing.IntoForeign {
			deletions = append(deletions, removal{place: placeOf(n), isMirrored: true})
		}
	}
	return deletions
}

// prepareTables creates and records the destinations to which this start begins a copy. If one fails, so
// does the publication of its first output, which then sets the table aside.
func (a *applier) prepareTables(ctx context.Context) error {
	sinks := a.copiedTables()
	records := make([]connectors.Identity, len(sinks))
	errs := make([]error, len(sinks))
	forEach(len(sinks), func(i int) {
		n := sinks[i]
		found, err := checkTable(ctx, a.env, a.d.Manifest.Run, n, 0)
		if base.KindOf(err) == base.Retry || ctx.Err() != nil { // without a record, a replacement would go unnoticed
			errs[i] = fmt.Errorf("sink %q: %w", n.Name, cmp.Or(err, context.Cause(ctx)))
			return
		}
		if err != nil {
			a.env.Log.Warn("cannot prepare the destination of a mirrored table", "sink", n.Name, "error", err)
		}
		records[i].Objects = found.Identity.Objects // its columns come and go
		if found.Identity.LastOutput != nil {
			records[i].LastOutput = new(uint64(0))
		}
	})
	for i, n := range sinks {
		a.sinks.inspected[n.Name] = inspection{record: records[i], accepted: true}
	}
	return cmp.Or(errs...)
}
