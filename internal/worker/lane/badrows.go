package lane

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
)

// A bad record of a mirrored table cannot become a dead letter, because the destination would then differ from the
// table. It ends the term, and the next plan sets the table aside. Bad rows tend to come together, as in a first
// copy, and each new plan pauses all tables. So the lane first reads ahead to find the others. It takes no snapshot
// meanwhile, so no position past a bad record is ever committed.

// The search ends when the reader has caught up, when it has found no further table for searchPatience, or after
// searchLimit.
const (
	searchPatience = 5 * time.Second
	searchLimit    = 20 * time.Second
)

// rejectBadRows fails the mirrored tables whose pending chunks have bad records, and those whose next chunks do.
func (l *sourceLane) rejectBadRows(ctx context.Context, c *changeLog) error {
	var all []*pb.Rejection
	var isRejected map[*activeSplit]bool
	note := func(chunks []connectors.Chunk) (isNew bool) {
		for i, s := range c.splits {
			if bad := chunks[i].Bad; len(bad) > 0 && s.in.isMirrored() && !isRejected[s] {
				if isRejected == nil {
					isRejected = map[*activeSplit]bool{}
				}
				text := strings.TrimSuffix(bad[0].Reason+": "+bad[0].Remedy, ": ")
				all = append(all, checkpoint.NewRejection(s.in.name, pb.Rejection_OPERATOR, text))
				isRejected[s], isNew = true, true
			}
		}
		return isNew
	}
	if !note(c.pending) {
		return nil
	}
	began := l.clock.Now()
	for found := began; len(all) < len(c.splits) && !l.mustHurry(ctx); {
		if now := l.clock.Now(); now.Sub(found) > searchPatience || now.Sub(began) > searchLimit {
			break
		}
		chunks, err := c.reader.Read(c.splits[0].monitored(ctx))
		if err != nil { // the next term meets it again
			break
		}
		if note(chunks) {
			found = l.clock.Now()
		}
		isIdle := recordsIn(chunks...) == 0
		for _, chunk := range chunks {
			if chunk.Rows != nil {
				chunk.Rows.Release()
			}
		}
		if isIdle && c.hasCaughtUp() {
			break
		} else if isIdle {
			l.pause(ctx, forInput, pollInterval, nil)
		}
	}
	return Rejected(fmt.Errorf("source %q: %s", all[0].Operator, all[0].Error), all...)
}

// mustHurry reports whether the run is stopping, or close to its deadline.
func (l *sourceLane) mustHurry(ctx context.Context) bool {
	return ctx.Err() != nil || (l.overdue != nil && l.overdue.Load())
}

func (c *changeLog) hasCaughtUp() bool {
	lag, _ := c.splits[0].lag()
	return lag.Empty()
}
