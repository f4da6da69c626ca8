package run

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/plan"
)

// Every start compares the connectors' identities with the recorded ones; see connectors.Identity.
// A source's record is part of its schema, and a sink's record is a pb.SinkRecord.

// follow continues a recorded identity with the one that the source has described.
func (s *sourceInfo) follow(recorded connectors.Identity) {
	s.recorded, s.found = recorded, connectors.IdentityOf(s.schema)
	if next := recorded.Update(s.found); !reflect.DeepEqual(next, s.found) {
		s.schema = connectors.WithIdentity(s.schema, next)
	}
}

// compareSources fails if a source has changed in a way that the job cannot follow. Otherwise it updates
// the records in manifest.
func (r *jobProcess) compareSources(graph *planner.Graph, manifest *pb.Manifest, now map[string]sourceInfo) error {
	if r.opt.Drain || manifest.Ended { // no more input is read
		return nil
	}
	var errs []error
	for _, n := range graph.Stages[0].Sources {
		name, caps := n.Spec.Name, connectors.OfSource(n.Spec.Impl)
		info := now[name]
		next := connectors.IdentityOf(info.schema)
		err := info.recorded.Compare(info.found, n.Out.Columns)
		// A changelog cannot skip, because its stored rows would stay.
		if isReplaced(err) && n.Spec.Source.SkipLost && !caps.IsChangelog() {
			r.opt.Notice(fmt.Sprintf("Source %q: %v. The job reads on from what is there now.", name, err))
			next, err = info.found, nil
		}
		if err == nil {
			err = r.recordSource(checkpoint.SourceOf(manifest, name), next)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("source %q (%s): %w", name, n.Spec.At, caps.Advise(err, name)))
		}
	}
	return errors.Join(errs...)
}

func isReplaced(err error) bool {
	change, ok := errors.AsType[*connectors.ChangeError](err)
	return ok && change.Kind == connectors.Replaced
}

func (r *jobProcess) recordSource(source *pb.Source, identity connectors.Identity) error {
	schema, err := pack.DecodeSchema(source.Schema)
	if err != nil || reflect.DeepEqual(connectors.IdentityOf(schema), identity) {
		return err
	}
	source.Schema, r.mustCommit = pack.EncodeSchema(connectors.WithIdentity(schema, identity)), true
	return nil
}

// inspection is the outcome of a successful check of a sink.
type inspection struct {
	record   connectors.Identity // to store in the manifest
	accepted bool                // the destination has changed, and the user has accepted that
}

// inspect checks the sink of a node, and compares its destination with the record of the resumed run.
func (r *jobProcess) inspect(ctx context.Context, p *plan.Plan, n *plan.Node, req connectors.CheckRequest) (
	inspection, error) {
	sink, caps := n.Impl.(connectors.Checker), connectors.OfSink(n.Impl)
	req.Sink, req.Identity = n.Name, worker.RecordedIdentity(r.resumed, n.Name, caps)
	// A sink may be checked twice in one start, and the first check may have changed its destination.
	earlier, again := r.inspected[n.Name]
	if again {
		req.Identity, req.Published = earlier.record, req.Published && !earlier.accepted
	}
	found, err := sink.Check(ctx, req)
	if err == nil {
		err = req.Identity.Compare(found, req.Schema)
	}
	change, changed := errors.AsType[*connectors.ChangeError](err)
	// A destination that has had no rows from this run has lost none.
	harmless := changed && change.Kind == connectors.Replaced && !req.Published
	accepted := changed && !harmless && r.acceptsChange(p, n)
	if accepted {
		r.noticeOnce(fmt.Sprintf("Sink %q: %v. The job continues with it.", n.Name, change))
	}
	if accepted || harmless {
		req.Identity, req.Published = connectors.Identity{}, false
		found, err = sink.Check(ctx, req)
	}
	if err == nil && found.LastOutput != nil {
		err = r.checkNotAhead(ctx, *found.LastOutput)
	}
	record := req.Identity.Update(found)
	// Later outputs raise the number, through the reports of their publishers.
	if record.LastOutput == nil && found.LastOutput != nil {
		record.LastOutput = new(uint64(0))
	}
	return inspection{record, accepted || earlier.accepted}, caps.Advise(err)
}

// acceptsChange reports whether the flags let a sink continue with a destination that has changed.
func (r *jobProcess) acceptsChange(p *plan.Plan, n *plan.Node) bool {
	switch {
	case r.opt.Existing == adoptExisting:
		return true
	case r.opt.Existing == replaceExisting && connectors.OfSink(n.Impl).Truncates:
		return checkpoint.ResultOf(r.resumed, n.Name).GetComplete()
	}
	return isUpsertSink(n) && r.resnapshots(p, n) // all of its rows are written again
}

// checkNotAhead fails if a destination has an output that the bucket does not know. The job would reuse
// its number for other rows, and the sink would skip them.
func (r *jobProcess) checkNotAhead(ctx context.Context, last uint64) error {
	if r.resumed == nil || last <= checkpoint.HighestOutput(r.resumed) {
		return nil
	}
	// Another process may be running the job, and have published since this one read the manifest.
	current, _, err := r.store.Find(ctx)
	if err != nil || current.Run != r.resumed.Run || last <= checkpoint.HighestOutput(current) {
		return err
	}
	return sabot.WithKind(sabot.Invalid, fmt.Errorf("its destination has the rows of checkpoint %d, but the bucket ends "+
		"at checkpoint %d, as if it had been restored from a copy: put back the newer bucket, or start over with "+
		"--fresh", last, current.Epoch))
}

// recordSinks stores the outcome of the checks in manifest. An unreachable sink keeps its record.
func (r *jobProcess) recordSinks(manifest *pb.Manifest) {
	var records []*pb.SinkRecord
	for _, n := range r.plan.Nodes {
		if !n.Publishes() {
			continue
		}
		location := connectors.OfSink(n.Impl).Location
		record := checkpoint.SinkRecordOf(manifest, n.Name, location)
		if found, ok := r.inspected[n.Name]; ok && !reflect.DeepEqual(found.record, connectors.Identity{}) {
			record = &pb.SinkRecord{Sink: n.Name, Run: manifest.Run, Location: location, LastOutput: found.record.LastOutput}
			found.record.LastOutput = nil
			record.Identity, _ = json.Marshal(found.record) // it has only strings
		} else if found.accepted {
			record = nil
		}
		if record != nil {
			records = append(records, record)
		}
	}
	if checkpoint.SetSinkRecords(manifest, records) {
		r.mustCommit = true
	}
}
