package startup

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/control/repair"
	"github.com/sabot-stream/sabot/internal/plan"
)

// ReadStart is like ReadManifest, but also looks for a repair that has been requested through the
// bucket, and for the requests of clients. It returns the flags with these, and with the flags of a pending repair.
func ReadStart(ctx context.Context, env *Env, flags Flags) (checkpoint.Head, Flags, error) {
	var request *repair.Request
	var requestErr error
	var ofClients []clientview.Request
	var reading sync.WaitGroup
	if !flags.Drain { // a drain must finish the run as it is
		reading.Go(func() { request, requestErr = repair.Read(ctx, env.Store) })
		reading.Go(func() { ofClients = readRequests(ctx, env) })
	}
	head, err := ReadManifest(ctx, env, flags)
	reading.Wait()
	flags.Requests = ofClients
	if err == nil {
		err = requestErr
	}
	if request == nil || (flags.Fresh && request.HasOnlyRows()) {
		return head, flags, err
	}
	requested := flags.with(request)
	if err != nil && request.Fresh { // a fresh start can do without an intact manifest
		if standIn, freshErr := ReadManifest(ctx, env, requested); freshErr == nil && request.IsPending(standIn.Manifest) {
			head, err = standIn, nil
		}
	}
	if err != nil || !request.IsPending(head.Manifest) {
		return head, flags, err
	}
	env.noticeOnce(fmt.Sprintf("Carrying out the repair that was requested at %s: %s.",
		request.At.UTC().Format("2006-01-02 15:04:05 UTC"), request))
	return head, requested, nil
}

// CheckRepair returns the error with which a start of the committed job would refuse the sources and views that a
// request names. It needs neither the job's program nor its sources.
func CheckRepair(r repair.Request, last *pb.Manifest) error {
	if len(r.Resnapshot)+len(r.Rebuild) == 0 {
		return nil
	}
	committed, err := CommittedPlan(last)
	if err != nil {
		return err
	}
	if err := (Flags{Rebuild: r.Rebuild, AllowStateLoss: r.AllowStateLoss}).checkRebuild(committed, last); err != nil {
		return err
	}
	names, err := resolveResnapshots(r.Resnapshot, committed, last)
	if err != nil {
		return err
	}
	_, err = Flags{Resnapshot: sourcesOfTables(names, last)}.sourcesToResnapshot(committed, last)
	return err
}

// with returns the flags for a start that carries out a request.
func (f Flags) with(r *repair.Request) Flags {
	if r.HasOnlyRows() {
		f.Repair, f.rows = r.ID, r.Rows
		return f
	}
	if f.wasStandby() { // the previous leader has applied this process's own flags, but not the request
		f = f.Applied()
		f.StandbyOf = ""
	}
	f.Repair, f.Confirmed = r.ID, r.Confirmed
	f.Fresh = f.Fresh || r.Fresh
	f.AllowStateLoss = f.AllowStateLoss || r.AllowStateLoss
	f.Resnapshot = slices.Concat(f.Resnapshot, r.Resnapshot)
	f.Rebuild = slices.Concat(f.Rebuild, r.Rebuild)
	if r.Existing != "" {
		f.Existing = r.Existing
	}
	return f
}

// AwaitsRows reports whether a start from manifest would read some rows of a mirror again. It
// reports false if the request cannot be read, which need not disturb a running job.
func AwaitsRows(ctx context.Context, env *Env, manifest *pb.Manifest) bool {
	request, err := repair.Read(ctx, env.Store)
	return err == nil && request.IsPending(manifest) && request.HasOnlyRows()
}

// repairRows moves the sources of the requested tables to positions at which they read the
// requested rows again. That includes the sources of queries, which have missed the same changes.
// Unknown tables are ignored.
func (a *attempt) repairRows() {
	requests := map[string]repair.Rows{}
	for _, r := range repair.Normalize(a.flags.rows) {
		requests[r.Source] = r
	}
	for _, m := range a.Plan.Mirrors {
		for _, t := range m.Tables {
			r, ok := requests[t.Source]
			if !ok {
				continue
			}
			if !slices.Equal(r.Key, t.Key) || slices.Contains(t.Key, connectors.RowID) {
				r.Keys = nil
			}
			for _, n := range a.Plan.Nodes {
				if n.Name == t.Source || n.QueriesTable(m.Name, t) {
					a.readAgain(n, r.Keys)
				}
			}
		}
	}
}

// readAgain makes a source read the rows with the given keys again, or all rows if there are no
// keys.
func (a *attempt) readAgain(n *plan.Node, keys [][]string) {
	impl, isCaptured := connectors.AsCapture(n.Impl)
	splits := checkpoint.SourceOf(a.Manifest, n.Name).GetSplits()
	if !isCaptured || len(splits) == 0 || splits[0].Position == "" { // without a position, its copy has yet to begin
		return
	}
	at := connectors.Position(splits[0].Position)
	switch c := impl.Capabilities().Capture; {
	case c.ChangesOnly || c.InsertsOnly: // it would repeat rows, or skip changes
	case c.Repair != nil && len(keys) > 0:
		splits[0].Position = string(c.Repair(at, keys))
	default:
		splits[0].Position = string(connectors.DistrustRows(impl, at))
		if !n.IsMirrored() {
			a.Manifest.Copying = checkpoint.WithCopy(a.Manifest.Copying, n.Name)
		}
	}
}
