package startup

import (
	"context"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/objstore"
)

const settingsTimeout = 10 * time.Second

// checkBucket verifies the settings of a new job's bucket, and that its conditional writes are atomic.
func checkBucket(ctx context.Context, env *Env) error {
	bucket := env.Store.Bucket
	if err := CheckSettings(ctx, env); err != nil || objstore.IsVerified(bucket) {
		return err
	}
	if err := objstore.Probe(ctx, bucket, env.Store.Paths.Prefix()+"probe", env.Clock); err != nil {
		return fmt.Errorf("bucket %s: %w", env.Bucket, err)
	}
	return nil
}

// CheckSettings fails if the bucket's lifecycle rules would delete the job's objects, and warns if
// versioning would retain garbage. It runs only on a job's first start. The check is best effort,
// because the store may lack the API or the credentials the permission.
func CheckSettings(ctx context.Context, env *Env) error {
	store := objstore.InspectorOf(env.Store.Bucket)
	if store == nil {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	settings, err := store.Settings(limited)
	if err != nil {
		env.Log.Info("could not read the bucket's lifecycle rules and versioning", "error", err)
		dryrun.Note(ctx, "not tested: lifecycle rules and versioning (%v)", err)
	}
	warnings, err := settings.Check(env.Store.Paths.Prefix(), env.Store.Paths.Prefix()+"dead/")
	for _, w := range warnings {
		env.Notice("Warning: " + w + ".")
	}
	return err
}
