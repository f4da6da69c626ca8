package startup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/worker"
)

// inspection is the outcome of a successful check of a sink.
type inspection struct {
	record   connectors.Identity // to store in the manifest
	accepted bool                // the destination has changed, and the user has accepted that

	outgrown *connectors.InspectRequest // for connectors.Recreator; nil unless the start must replace the table
}

// judgeSink inspects the destination of a sink. If that succeeds, the error is the verdict on the facts.
func judgeSink(ctx context.Context, sink any, req connectors.InspectRequest) (connectors.Inspection, error) {
	found, err := connectors.Inspect(ctx, sink, req)
	if err != nil {
		return found, err
	}
	return found, req.Judge(found)
}

// inspect checks the sink of a node, and compares its destination with the record of the resumed run.
func (c *sinkChecker) inspect(ctx context.Context, p *plan.Plan, n *plan.Node, req connectors.InspectRequest) (
	inspection, error) {
	caps := connectors.OfSink(n.Impl)
	req.Sink, req.Identity = n.Name, worker.RecordedIdentity(c.resumed, n.Name, caps)
	if outgrown, err := c.findOutgrown(ctx, p, n, req); outgrown != nil || err != nil {
		return inspection{outgrown: outgrown}, err
	}
	// A sink may be checked twice in one start, and the first check may have changed its destination.
	c.mu.Lock()
	earlier, again := c.inspected[n.Name]
	c.mu.Unlock()
	if again {
		req.Identity, req.Published = earlier.record, req.Published && !earlier.accepted
	}
	facts, err := judgeSink(ctx, n.Impl, req)
	change, changed := errors.AsType[*connectors.ChangeError](err)
	// A destination that has had no rows from this run has lost none.
	harmless := changed && change.Kind == connectors.Replaced && !req.Published
	accepted := changed && !harmless && c.acceptsChange(p, n)
	if accepted {
		c.env.noticeOnce(fmt.Sprintf("Sink %q: %v. The job continues with it.", n.Name, change))
	}
	if accepted || harmless {
		req.Identity, req.Published = connectors.Identity{}, false
		facts, err = judgeSink(ctx, n.Impl, req)
	}
	found := facts.Identity
	if err == nil && found.LastOutput != nil {
		err = c.env.checkNotAhead(ctx, c.resumed, *found.LastOutput, "empty the destination and start over with --fresh")
	}
	record := req.Identity.Update(found)
	// Later outputs raise the number, through the reports of their publishers.
	if record.LastOutput == nil && found.LastOutput != nil {
		record.LastOutput = new(uint64(0))
	}
	return inspection{record: record, accepted: accepted || earlier.accepted}, caps.Advise(err)
}

// acceptsChange reports whether the flags let a sink continue with a destination that has changed.
func (c *sinkChecker) acceptsChange(p *plan.Plan, n *plan.Node) bool {
	switch {
	case c.intent.Existing == AdoptExisting:
		return true
	case c.intent.Existing == ReplaceExisting && connectors.OfSink(n.Impl).Truncates:
		return checkpoint.ResultOf(c.resumed, n.Name).GetComplete()
	case c.intent.remedied != nil: // the user has not asked for this snapshot
		return false
	}
	return isUpsertSink(n) && c.intent.resnapshots(p, n) // all of its rows are written again
}

// checkNotAhead fails if a destination has an output that the bucket does not know. The job would reuse
// its number for other rows, and the sink would skip them.
func (e *Env) checkNotAhead(ctx context.Context, resumed *pb.Manifest, last uint64, remedy string) error {
	if resumed == nil || last <= checkpoint.HighestOutput(resumed) {
		return nil
	}
	// Another process may be running the job, and have published since this one read the manifest.
	current, _, err := e.Store.Find(ctx)
	if err != nil || current.Run != resumed.Run || last <= checkpoint.HighestOutput(current) {
		return err
	}
	return base.WithKind(base.Invalid, fmt.Errorf("its destination has the rows of checkpoint %d, but the bucket "+
		"ends at checkpoint %d, as if it had been restored from a copy: put back the newer bucket, or %s",
		last, current.Epoch, remedy))
}

// record stores the outcome of the checks in the manifest, and reports whether that has changed it. An
// unreachable sink keeps its record.
func (c *sinkChecker) record() bool {
	manifest := c.manifest
	var records []*pb.SinkRecord
	for _, n := range c.input.Plan.Nodes {
		if !n.Publishes() {
			continue
		}
		location := connectors.OfSink(n.Impl).Location
		record := checkpoint.SinkRecordOf(manifest, n.Name, location)
		if found, ok := c.inspected[n.Name]; ok && !reflect.DeepEqual(found.record, connectors.Identity{}) {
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
	return checkpoint.SetSinkRecords(manifest, records)
}
