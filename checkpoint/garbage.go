package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Garbage returns the keys of the packs, manifest copies and definitions that old references and
// next does not.
func Garbage(old, next *pb.Manifest) []string {
	named := objectSet(next)
	var keys []string
	for _, o := range StoredObjects(old) {
		if !named[o.Key] {
			keys = append(keys, o.Key)
		}
	}
	for _, key := range old.Definition.GetKeys() {
		if !named[key] {
			keys = append(keys, key)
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

// Collectable returns the keys that are safe to delete, given any committed manifest.
//
// An unreferenced pack is safe if no future manifest can reference it: its term is over, its number
// is below the floor, or the run has finished. The same goes for a definition. A shuffle object is safe
// once its generation is over.
//
// A copy without a pin is safe unless it is from a later term. The caller must ensure that no pin
// has been added since the manifest was committed.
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
		if !ok {
			term, n, ok = paths.ParseDefinition(k)
		}
		over := n < manifest.Floor
		if !ok {
			term, n, ok = paths.ParseShuffle(k)
			over = n < manifest.Generation
		}
		writerIsDone := term < manifest.Term || (term == manifest.Term && (over || manifest.FinishedUs != 0))
		if ok && !named[k] && writerIsDone {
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
	for _, key := range manifest.Definition.GetKeys() {
		set[key] = true
	}
	return set
}

// The limits of ConcurrentDeletes.
const (
	minDeletes  = 16
	maxDeletes  = 128 // as many connections as a bucket keeps open
	deleteTrips = 8
)

// ConcurrentDeletes returns how many of this many objects a process deletes at the same time. One
// coordinator deletes the garbage of all lanes, so the number grows with the backlog.
func ConcurrentDeletes(objects int) int { return min(max(minDeletes, objects/deleteTrips), maxDeletes) }

// Sweep lists a job's objects and deletes the orphans of crashed processes, if they are collectable.
// It continues after a failed delete, and returns the deleted keys along with all errors. The
// inventory is nil if the listing has failed.
//
// It calls committed for the latest manifest only after listing. A pin is committed before its copy
// is written, so a listed copy without a pin is garbage.
func (s Store) Sweep(ctx context.Context, committed func() *pb.Manifest) (*Inventory, []string, error) {
	inventory, err := s.List(ctx)
	if err != nil {
		return nil, nil, err
	}
	garbage := Collectable(committed(), slices.Sorted(maps.Keys(inventory.sizes)))
	failures := make([]error, len(garbage))
	var deletes errgroup.Group
	deletes.SetLimit(ConcurrentDeletes(len(garbage)))
	for i, key := range garbage {
		deletes.Go(func() error {
			if failures[i] = ctx.Err(); failures[i] == nil {
				failures[i] = s.Bucket.Delete(ctx, key)
			}
			return nil
		})
	}
	_ = deletes.Wait() // failures has the errors
	var deleted []string
	var errs []error
	for i, key := range garbage {
		if failures[i] == nil {
			deleted = append(deleted, key)
		} else if ctx.Err() == nil || errs == nil { // one error is enough to report a cancellation
			errs = append(errs, fmt.Errorf("delete %s: %w", key, failures[i]))
		}
	}
	return inventory, deleted, errors.Join(errs...)
}
