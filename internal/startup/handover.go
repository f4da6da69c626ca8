package startup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/startup/ownership"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// handOver records, in the bucket from which a job was copied, that this bucket now owns its
// resources. The original would otherwise keep using them, and its removal would drop them. It
// counts as the copy from then on.
func (a *applier) handOver(ctx context.Context) {
	was := a.d.last.Manifest.GetInstance()
	if !a.d.Intent.Claim || !ownership.IsElsewhere(was, a.env.Home) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	err := a.disown(ctx, was)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, objstore.ErrNotFound) {
		a.env.Notice(fmt.Sprintf("Warning: bucket %s could not be told that the job has moved: %v. If it still has the "+
			"job, delete the job's folder there by hand. A start or sabot rm there would harm this job.", was.Home, err))
	}
}

func (a *applier) disown(ctx context.Context, was *pb.Instance) error {
	url := was.Home
	// A home has no options, but a store of the same kind most likely needs the same endpoint.
	scheme, _, isRemote := strings.Cut(url, "://")
	if _, options, ok := strings.Cut(a.env.Bucket, "?"); ok && isRemote && strings.HasPrefix(a.env.Bucket, scheme+":") {
		url += "?" + options
	}
	bucket, err := bucketurl.OpenExisting(ctx, url)
	if err != nil {
		return err
	}
	defer bucket.Close()
	store := checkpoint.Store{Bucket: bucket, Paths: a.env.Store.Paths, Clock: a.env.Clock}
	original, version, err := store.Read(ctx)
	if err != nil || original.Instance.GetId() != was.Id || original.Instance.GetHome() != was.Home {
		return err
	}
	disowned := checkpoint.TakeOver(original)
	disowned.Instance.Home = a.env.Home
	_, err = store.Commit(ctx, disowned, version)
	return err
}
