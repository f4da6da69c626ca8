package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// listPage is the number of objects that one request lists in S3 and similar stores.
const listPage = 1000

// Inventory is a listing that includes all packs, definitions and pinned manifests of a job.
type Inventory struct {
	sizes map[string]int64
	// Requests estimates the requests that the listing and any call of Store.FindDamage have made.
	Requests int64
}

// List returns the inventory of the job. For most jobs, it takes a single request.
func (s Store) List(ctx context.Context) (*Inventory, error) {
	inventory := &Inventory{sizes: map[string]int64{}}
	complete, err := inventory.add(ctx, s.Bucket, s.Paths.Prefix(), listPage)
	if complete || err != nil {
		return inventory, err
	}
	// The prefix may also hold any number of dead letters, or the user's own files.
	for _, prefix := range []string{s.Paths.Copies(), s.Paths.Packs(), s.Paths.Definitions()} {
		if _, err := inventory.add(ctx, s.Bucket, prefix, math.MaxInt); err != nil {
			return inventory, err
		}
	}
	return inventory, nil
}

// add lists a prefix, and reports whether it has fewer than limit objects. It stops at the limit.
func (v *Inventory) add(ctx context.Context, bucket objstore.Bucket, prefix string, limit int) (bool, error) {
	listed := 0
	v.Requests++
	for o, err := range bucket.List(ctx, prefix) {
		if err != nil {
			return false, fmt.Errorf("list %s: %w", prefix, err)
		}
		v.sizes[o.Key] = o.Size
		listed++
		if listed == limit {
			return false, nil
		}
		if listed%listPage == 0 {
			v.Requests++
		}
	}
	return true, nil
}

// FindDamage returns the objects of a job and its savepoints that are missing or have the wrong size.
// manifest must have been committed before the inventory was listed, so that none of its objects is
// too new to appear.
func (s Store) FindDamage(ctx context.Context, manifest *pb.Manifest, inventory *Inventory) ([]BadObject, error) {
	// A clone borrows the packs of other jobs.
	lenders := map[string]bool{}
	for _, key := range Foreign(manifest) {
		job, _, _ := strings.Cut(key, "/")
		lenders[job] = true
	}
	for _, job := range slices.Sorted(maps.Keys(lenders)) {
		if _, err := inventory.add(ctx, s.Bucket, NewPaths(job).Packs(), math.MaxInt); err != nil {
			return nil, err
		}
	}
	bad := inventory.compare(manifest)
	if _, listed := inventory.sizes[s.Paths.Current()]; listed && len(bad) == 0 {
		return nil, nil
	}
	// Only CURRENT can tell damage from garbage collection, possibly by a successor of this process.
	inventory.Requests++
	if len(bad) > 0 {
		bad, err := s.StillNeeded(ctx, bad)
		return s.orLostManifest(bad, err)
	}
	_, _, err := s.ReadBare(ctx)
	return s.orLostManifest(nil, err)
}

// orLostManifest converts an error of reading CURRENT to damage, if it is that.
func (s Store) orLostManifest(bad []BadObject, err error) ([]BadObject, error) {
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return []BadObject{{s.Paths.Current(), isMissing}}, nil
	case base.KindOf(err) == base.Corrupt:
		return []BadObject{{s.Paths.Current(), isCorrupt}}, nil
	}
	return bad, err
}

// compare returns the objects of a manifest that are not listed with their size. Objects that only
// a clone needs are left to that clone, since a recovery of this job could do nothing about them.
func (v *Inventory) compare(manifest *pb.Manifest) (bad []BadObject) {
	needed := make([]bool, len(manifest.Objects))
	eachLive(manifest, func(i uint32) { needed[i] = true })
	for _, p := range manifest.Pins {
		if !hasCopy(p) {
			continue
		}
		for _, i := range p.Objects {
			needed[i] = true
		}
		key := NewPaths(manifest.Job).Copy(p)
		if _, listed := v.sizes[key]; !listed {
			bad = append(bad, BadObject{key, isMissing})
		}
	}
	check := func(key string, want int64) {
		switch size, listed := v.sizes[key]; {
		case !listed:
			bad = append(bad, BadObject{key, isMissing})
		case size != want:
			bad = append(bad, BadObject{key, wrongSize(size, want)})
		}
	}
	for i, o := range manifest.Objects {
		if needed[i] && !IsInline(o) {
			check(o.Key, o.Size)
		}
	}
	for _, key := range manifest.Definition.GetKeys() {
		check(key, manifest.Definition.Size)
	}
	return bad
}

// SummarizeDamage returns the value of Manifest.Damage for a result of FindDamage.
func SummarizeDamage(bad []BadObject) *pb.Damage {
	if len(bad) == 0 {
		return nil
	}
	return &pb.Damage{Objects: int64(len(bad)), Example: bad[0].String()}
}

// DamageWarning returns a user-facing message about the damage that a manifest records, or "".
func DamageWarning(manifest *pb.Manifest) string {
	damage := manifest.GetDamage()
	if damage == nil {
		return ""
	}
	what := damage.Example
	if damage.Objects > 1 {
		what += fmt.Sprintf(" (and %d more)", damage.Objects-1)
	}
	return fmt.Sprintf("The job's bucket is damaged: %s. Restore the objects, or run sabot recover.", what)
}
