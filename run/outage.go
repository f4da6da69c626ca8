package run

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/coord"
)

// maxOutage is how long a run with UntilIdle waits for a bucket, source or sink. It covers a
// typical failover. The scheduler of such runs must learn of a longer outage, and can start another
// run.
const maxOutage = 45 * time.Second

// endsDuringOutage reports whether maxOutage applies. An invocation has a deadline of its own.
func (r *jobProcess) endsDuringOutage() bool { return r.opt.UntilIdle && r.opt.invocation == nil }

func outageError(subject, cause string) error {
	return sabot.WithKind(sabot.Retry, fmt.Errorf("%s has been failing for %s: %s; nothing is lost, and the next run "+
		"continues from the last checkpoint", subject, maxOutage, cause))
}

// longOutage returns an error if the bucket, a source or a sink has been failing for maxOutage.
func longOutage(driver *coord.Driver) error {
	status, err := statusOf(driver)
	if err != nil { // the driver has not started yet, or has ended
		return nil
	}
	if cause, lasts := status.Outage(); lasts >= maxOutage {
		return outageError("the bucket", cause)
	}
	for _, w := range status.Workers {
		for _, o := range w.Load.GetOutages() {
			if time.Duration(o.Us)*time.Microsecond >= maxOutage {
				return outageError(fmt.Sprintf("%q", o.Name), o.Error)
			}
		}
	}
	return nil
}
