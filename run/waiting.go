package run

import (
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
)

// WaitingRows describes the rows of one sink that are durable in the bucket, but not yet published.
type WaitingRows struct {
	Sink    string
	Rows    int64
	Due     time.Time // when the first of them are due; zero if the next run publishes them in any case
	Removed bool      // the job no longer has the sink
}

// String returns a sentence for the summary of a run.
func (w WaitingRows) String() string {
	when := "the next run; --drain publishes them now"
	if w.Removed {
		when = "a version of the job that has this sink"
	} else if !w.Due.IsZero() {
		when = "a run after " + w.Due.Local().Format(time.DateTime) + "; --drain publishes them now"
	}
	return fmt.Sprintf("Sink %q has %s in the bucket, waiting for %s.", w.Sink, plural(w.Rows, "row"), when)
}

func waitingRows(manifest *pb.Manifest, policies map[string]connectors.RollPolicy,
	owners mirrors.Owners) (all []WaitingRows) {
	add := func(o *pb.Output, removed bool) {
		var due time.Time
		if p := policies[o.Sink]; p.Explicit && !o.Closed && !o.Merged {
			due = time.UnixMicro(o.OpenedUs).Add(p.Age)
		}
		sink := owners.Of(o.Sink)
		i := slices.IndexFunc(all, func(w WaitingRows) bool { return w.Sink == sink && w.Removed == removed })
		if i < 0 {
			i, all = len(all), append(all, WaitingRows{Sink: sink, Due: due, Removed: removed})
		}
		if due.Before(all[i].Due) {
			all[i].Due = due
		}
		for _, s := range o.Sections {
			all[i].Rows += s.Rows
		}
	}
	for _, o := range manifest.GetOutputs() {
		add(o, false)
	}
	for _, s := range manifest.GetSuspended() {
		for _, o := range s.Outputs {
			add(o, true)
		}
	}
	return all
}
