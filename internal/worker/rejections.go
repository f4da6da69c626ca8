package worker

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// A destination that rejects some rows of an output shows that these rows are bad. One that rejects
// them all is more likely misconfigured, and would turn the job's whole result into dead letters.
// The sink therefore fails, and the output stays unpublished.

// rejectedError reports an output of which the destination has accepted no row.
type rejectedError struct {
	sink  string
	rows  int64
	first connectors.Refusal

	earlier int64 // rows that the destination has rejected just before, which are dead letters
}

func (e *rejectedError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "the destination of %q accepts no rows: it has rejected %s in a row, and its answer was: %s\n",
		e.sink, english.Plural(int(e.rows+e.earlier), "row", ""), e.first.Reason)
	if e.first.Remedy != "" {
		fmt.Fprintf(&b, "To have them accepted, %s.\n", e.first.Remedy)
	}
	b.WriteString("Correct the destination or the options of the sink, and start the job again: it sends the rows " +
		"that wait in the bucket. ")
	if e.earlier > 0 {
		fmt.Fprintf(&b, "It has made dead letters of the first %d: run sabot dead-letters replay as well. ", e.earlier)
	}
	b.WriteString("If the rows themselves are at fault, run once with --max-bad 100% (SABOT_MAX_BAD=100%), " +
		"which keeps them as dead letters.")
	return b.String()
}

// sinkHealth is what a group knows about the rows that a destination accepts.
type sinkHealth struct {
	inARow   *int64 // as in pb.OperatorCounts.RejectedInARow
	accepted uint64 // the highest number of an output with accepted rows; 0: none in this group
	running  int    // publications that have begun and not ended
	suspects map[*pb.Output]*rejectedError

	failed    map[outputKey]int // the outputs that await another attempt, with their attempts.progress
	isWaiting bool              // that attempt is scheduled
	wait      time.Duration     // before the last such attempt; 0 after a success

	hangsAt time.Time // when the publication of a mirrored table counts as stuck; zero until it has begun
}

// healthOf returns the health of a sink. The caller holds the lock.
func (p *publisher) healthOf(sink string) *sinkHealth {
	if p.health[sink] == nil {
		p.health[sink] = &sinkHealth{suspects: map[*pb.Output]*rejectedError{}, failed: map[outputKey]int{}}
	}
	h := p.health[sink]
	if c := checkpoint.OperatorOf(p.manifest, sink); c != nil { // another group may have had the first success
		h.inARow = cmp.Or(h.inARow, c.RejectedInARow)
	}
	return h
}

// tolerance returns how many rows an output may have and still be rejected entirely. The caller
// holds the lock.
func (p *publisher) tolerance(o *pb.Output) int64 {
	switch h := p.healthOf(o.Sink); {
	case p.toleratesAll, o.Resent: // a replay of rows that are still bad must not stop the job
		return math.MaxInt64
	case h.accepted >= o.Number: // it takes the rows of another lane that are at least as new
		return math.MaxInt64
	case h.inARow == nil:
		return 0
	default:
		return max(0, checkpoint.MaxRejectedInARow-*h.inARow)
	}
}

// notePublished updates the health of a sink. The caller holds the lock.
func (p *publisher) notePublished(k *pb.OutputKey) {
	h := p.healthOf(k.Sink)
	h.inARow = checkpoint.RejectedAfter(h.inARow, k)
	if len(h.failed) == 0 {
		h.wait = 0
	}
	if k.Accepted {
		h.accepted = max(h.accepted, k.Number)
	}
}

// judge decides on the outputs that a destination has rejected entirely. A bad row may be alone in
// the output of its lane, so the sink fails only after the other lanes have had no success either.
// The caller holds the lock.
func (p *publisher) judge(ctx context.Context, sink string) {
	h, acquitted := p.healthOf(sink), false
	for o, rejected := range h.suspects {
		if rejected.rows <= p.tolerance(o) {
			delete(h.suspects, o)
			delete(p.known, keyOf(o))
			acquitted = true
		}
	}
	if acquitted {
		p.next(ctx)
	}
	if h.running > 0 {
		return
	}
	var all *rejectedError
	for _, rejected := range h.suspects {
		if all == nil {
			all = &rejectedError{sink: sink, first: rejected.first, earlier: *cmp.Or(h.inARow, new(int64))}
		}
		all.rows += rejected.rows
	}
	for o := range h.suspects {
		p.postpone(ctx, o, 0, all, base.WithKind(base.Invalid, all)) // the rejected rows must be sent again
	}
	clear(h.suspects)
}
