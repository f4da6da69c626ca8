package run

import (
	"context"
	"time"

	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/objstore"
)

const settingsTimeout = 10 * time.Second

// checkSettings fails if the bucket's lifecycle rules would delete the job's objects, and warns if
// versioning would retain garbage. It runs only on a job's first start. The check is best effort,
// because the store may lack the API or the credentials the permission.
func (r *jobProcess) checkSettings(ctx context.Context) error {
	store := objstore.InspectorOf(r.bucket)
	if store == nil {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	settings, err := store.Settings(limited)
	if err != nil {
		r.opt.Log.Info("could not read the bucket's lifecycle rules and versioning", "error", err)
		dryrun.Note(ctx, "not tested: lifecycle rules and versioning (%v)", err)
	}
	warnings, err := settings.Check(r.paths.Prefix(), r.paths.Prefix()+"dead/")
	for _, w := range warnings {
		r.opt.Notice("Warning: " + w + ".")
	}
	return err
}
