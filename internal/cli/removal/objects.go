package removal

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/storage/lease"
)

// parallelDeletes limits the requests in flight.
const parallelDeletes = 32

// objects are those that a job has in its bucket.
type objects struct {
	keys    []string
	bytes   int64
	foreign int // the number of objects below the job's prefix that it has not written
}

func (c Command) listObjects(ctx context.Context) (found objects, err error) {
	for o, err := range c.Store.Bucket.List(ctx, c.Store.Paths.Prefix()) {
		switch {
		case err != nil:
			return found, fmt.Errorf("list the job's objects: %w", err)
		case c.Store.Paths.Owns(o.Key):
			found.keys = append(found.keys, o.Key)
			found.bytes += o.Size
		default:
			found.foreign++
		}
	}
	// A role that may not read this object belongs to a job without client views.
	if size, _, err := c.Store.Bucket.Stat(ctx, c.Store.Paths.Requests()); err == nil {
		found.keys = append(found.keys, c.Store.Paths.Requests())
		found.bytes += size
	}
	return found, nil
}

// jobExists reports whether some object proves that the prefix belongs to a job. Other programs
// also write files such as CURRENT, so these count only with the right content.
func (c Command) jobExists(ctx context.Context) (bool, error) {
	stored, err := c.listObjects(ctx)
	if err != nil {
		return false, err
	}
	paths := c.Store.Paths
	isAboutToStart := c.Deployed == deployedYes && len(stored.keys)+stored.foreign == 0
	if isAboutToStart || slices.ContainsFunc(stored.keys, paths.ProvesJob) {
		return true, nil
	}
	recognizers := map[string]func(body []byte) bool{
		paths.Current():  checkpoint.IsManifest,
		paths.Backup():   checkpoint.IsManifest,
		paths.Failures(): health.IsLog,  // the job has only ever failed to start
		paths.Lease():    lease.IsLease, // a removal was interrupted before its last step

		paths.Deployed():      func(body []byte) bool { return bytes.Contains(body, []byte("sabot rm")) },
		paths.OwnerRequests(): request.IsTombstone,
	}
	for _, key := range stored.keys {
		recognizes := recognizers[key]
		if recognizes == nil {
			continue
		}
		body, _, err := c.Store.Bucket.Get(ctx, key)
		if err != nil {
			return false, fmt.Errorf("read %s: %w", key, err)
		}
		if recognizes(body) {
			return true, nil
		}
	}
	return false, nil
}

// describeObjects summarizes the objects in one line. manifest may be nil.
func (c Command) describeObjects(stored objects, manifest *pb.Manifest) string {
	text := fmt.Sprintf("%s (%s) in bucket %s", english.Plural(len(stored.keys), "object", ""),
		humanize.Bytes(uint64(stored.bytes)), c.Home)
	if manifest == nil {
		return text
	}
	text += ": the state, views and dead letters"
	for _, pin := range manifest.Pins {
		if pin.Kind == pb.PinKind_SAVEPOINT {
			text += fmt.Sprintf(", savepoint %q", pin.Name)
		}
	}
	if n := len(manifest.Outputs); n > 0 {
		text += fmt.Sprintf(", and %s that the sinks have not published", english.Plural(n, "output", ""))
	}
	if stored.foreign > 0 {
		text += fmt.Sprintf(" (but not the %s that others have put below %s)", english.Plural(stored.foreign, "object", ""),
			c.Store.Paths.Prefix())
	}
	return text
}

// deleteObjects deletes all objects of the job except its lease and the spared keys. Until CURRENT
// is gone, it marks the job as being removed, and reading it needs the definition. Any other object
// would make a new job of the same name look damaged.
func (c Command) deleteObjects(ctx context.Context, spared ...string) error {
	stored, err := c.listObjects(ctx)
	if err != nil {
		return err
	}
	paths := c.Store.Paths
	var state, definitions []string
	for _, key := range stored.keys {
		if _, _, isDefinition := paths.ParseDefinition(key); isDefinition {
			definitions = append(definitions, key)
		} else if key != paths.Current() && key != paths.Lease() && !slices.Contains(spared, key) {
			state = append(state, key)
		}
	}
	for _, keys := range [][]string{state, {paths.Current()}, definitions} {
		deletes, ctx := errgroup.WithContext(ctx)
		deletes.SetLimit(parallelDeletes)
		for _, key := range keys {
			deletes.Go(func() error { return c.Store.Bucket.Delete(ctx, key) })
		}
		if err := deletes.Wait(); err != nil {
			return err
		}
	}
	return nil
}
