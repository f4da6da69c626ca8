// Package recovery implements the recover command. It explains a savepoint.Diagnosis to the user,
// and carries it out after confirmation. It needs only the bucket: steps that need the job's
// program, such as reconciling sinks, are left to the next start.
//
// The command thus works without the job's secrets, and a function or a cluster needs no one-time
// flag.
package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/cli/prompt"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
)

// Flags are the flags of the command, except for those that name the job, and --yes.
type Flags struct {
	FromStart bool `help:"Discard the state even if some is intact, and read all sources again. Unlike --fresh, this deletes no published files."`
}

// Run diagnoses a job, prints what a recovery would do, and does it if the user agrees.
func Run(ctx context.Context, job savepoint.Offline, f Flags, user prompt.User) error {
	d, err := job.Diagnose(ctx, f.FromStart)
	if err != nil {
		return err
	}
	if d.Intact() {
		return reportIntact(ctx, job, d, user.Out)
	}
	if err := explain(user.Out, d, job.Clock.Now()); err != nil {
		return err
	}
	if !user.Yes && !user.Terminal {
		return base.WithKind(base.Invalid, errors.New("nothing has been changed: add --yes to recover the job"))
	}
	if !user.Agrees(ctx, "Recover the job?") {
		return base.WithKind(base.Invalid, errors.New("nothing has been changed"))
	}
	if err := job.Recover(ctx, d); err != nil {
		return err
	}
	_, err = fmt.Fprintf(user.Out, "Recovered job %s. Start it as usual.\n", job.Job)
	return err
}

// reportIntact also clears the alarm about objects that the user has put back.
func reportIntact(ctx context.Context, job savepoint.Offline, d *savepoint.Diagnosis, w io.Writer) error {
	if d.Manifest.Damage != nil {
		// A running job clears the alarm itself.
		if err := job.Recover(ctx, d); err != nil && base.KindOf(err) != base.Fenced {
			return err
		}
	}
	_, err := fmt.Fprintf(w, "Job %s is intact at checkpoint %d. There is nothing to recover.\n", job.Job, d.Epoch)
	return err
}
