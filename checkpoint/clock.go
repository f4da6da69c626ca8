package checkpoint

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// ClockTolerance is how far two clocks may differ before one of them counts as wrong.
const ClockTolerance = time.Minute

// ClockWarning returns a user-facing message if a clock that was ahead still affects the results of
// a manifest, and otherwise "". The effect ends by itself when the true time reaches that clock's.
func ClockWarning(manifest *pb.Manifest, now time.Time) string {
	isAhead := func(us int64) bool { return time.UnixMicro(us).Sub(now) > ClockTolerance }
	text := func(us int64) string { return time.UnixMicro(us).UTC().Format(time.RFC3339) }
	if isAhead(manifest.ClockUs) {
		return fmt.Sprintf("The job has run with a clock that was ahead. Its now() stays at %s until then, so results "+
			"that depend on it may lack rows. Restore a savepoint from before, or start the job with --fresh.",
			text(manifest.ClockUs))
	}
	last := lastLogTime(manifest)
	if !isAhead(last) {
		return ""
	}
	remedy := "The next commit with a correct clock repairs that."
	if isAhead(manifest.StartedUs) {
		remedy = "Start the job with --fresh."
	}
	return fmt.Sprintf("The job has run with a clock that was ahead. The history of its views has changes dated %s, "+
		"which AS OF misses until then. %s", text(last), remedy)
}

// lastLogTime returns the latest time in the histories of views, or 0.
func lastLogTime(manifest *pb.Manifest) (us int64) {
	for _, l := range manifest.ViewLogs {
		us = max(us, l.SinceUs)
		for _, p := range l.Pieces {
			us = max(us, p.LastUs)
		}
	}
	return us
}
