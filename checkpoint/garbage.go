package checkpoint

import (
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// Garbage returns the keys of the objects that old names and next does not, in the order of old,
// and of the copies whose pins next has dropped.
func Garbage(old, next *pb.Manifest) []string {
	named := objectSet(next)
	var keys []string
	for _, o := range old.Objects {
		if !named[o.Key] {
			keys = append(keys, o.Key)
		}
	}
	paths := NewPaths(old.Job)
	for _, p := range old.Pins {
		if p.Kind != pb.PinKind_CLONE && PinOf(next, p.Id) == nil {
			keys = append(keys, paths.Copy(p))
		}
	}
	return keys
}

// Collectable returns the keys that may be deleted, given the committed manifest or an earlier one.
//
// A pack may be deleted if manifest does not name it and no later manifest can. That is so if its term is
// older than the manifest's, if its snapshot is below the floor, or if the run is finished, because only a
// new term can follow a finished run.
//
// A copy may be deleted if its term is not above the manifest's and manifest does not have its pin. The pin
// of such a copy was removed, or dropped before the copy was noted as written. The caller must make
// sure that no pin has been added since manifest was committed.
func Collectable(manifest *pb.Manifest, keys []string) []string {
	named := objectSet(manifest)
	paths := NewPaths(manifest.Job)
	for _, p := range manifest.Pins {
		if p.Kind != pb.PinKind_CLONE {
			named[paths.Copy(p)] = true
		}
	}
	var out []string
	for _, k := range keys {
		if term, ok := paths.ParseCopy(k); ok && !named[k] && term <= manifest.Term {
			out = append(out, k)
			continue
		}
		term, n, ok := paths.ParsePack(k)
		if ok && !named[k] && (term < manifest.Term || term == manifest.Term && (n < manifest.Floor || manifest.FinishedUs != 0)) {
			out = append(out, k)
		}
	}
	return out
}

func objectSet(manifest *pb.Manifest) map[string]bool {
	set := make(map[string]bool, len(manifest.Objects))
	for _, o := range manifest.Objects {
		set[o.Key] = true
	}
	return set
}

// Sweep lists the packs of a job and deletes the ones that Collectable allows, given a committed
// manifest: they were left behind by crashed processes. It continues after failures, and returns the
// deleted keys along with the errors.
func Sweep(ctx context.Context, bucket objstore.Bucket, manifest *pb.Manifest) ([]string, error) {
	var keys []string
	for o, err := range bucket.List(ctx, NewPaths(manifest.Job).Packs()) {
		if err != nil {
			return nil, fmt.Errorf("list packs of %s: %w", manifest.Job, err)
		}
		keys = append(keys, o.Key)
	}
	var deleted []string
	var errs []error
	for _, k := range Collectable(manifest, keys) {
		if err := bucket.Delete(ctx, k); err != nil {
			errs = append(errs, fmt.Errorf("delete %s: %w", k, err))
			if ctx.Err() != nil {
				break
			}
			continue
		}
		deleted = append(deleted, k)
	}
	return deleted, errors.Join(errs...)
}
