package checkpoint

import (
	"context"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// FsckReport is the result of Fsck.
type FsckReport struct {
	Job     string `json:"job"`
	Epoch   uint64 `json:"epoch"`
	Objects int    `json:"objects"` // referenced by the manifest
	Ranges  int    `json:"ranges"`  // referenced byte ranges
	Pins    int    `json:"pins"`    // pinned manifests that were also checked
	// Unreferenced counts the packs and shuffle objects that only await garbage collection.
	Unreferenced int `json:"unreferenced"`
	// LiveBytes are referenced by the manifest, and RetainedBytes only by pins. GarbageBytes are
	// the rest: unreferenced objects, and obsolete ranges of other packs, which await compaction.
	LiveBytes     int64       `json:"live_bytes"`
	RetainedBytes int64       `json:"retained_bytes"`
	GarbageBytes  int64       `json:"garbage_bytes"`
	Bad           []BadObject `json:"bad"`
}

// OK reports whether all referenced data is intact.
func (r *FsckReport) OK() bool { return len(r.Bad) == 0 }

// Fsck verifies the checksum of every byte range that a job references. It is read-only and safe
// while the job runs. Damage goes into the report; an error means that the check itself failed. If
// CURRENT is damaged, it checks the savepoints and retained checkpoints that can still be found.
func Fsck(ctx context.Context, bucket objstore.Bucket, job string) (*FsckReport, error) {
	store := Store{Bucket: bucket, Paths: NewPaths(job), Clock: clock.Real()}
	head, err := store.ReadHead(ctx)
	if err != nil {
		return nil, err
	}
	manifest := head.Manifest
	f := fsck{
		verifier: NewVerifier(store, Unlimited),
		rep:      &FsckReport{Job: job, Epoch: head.Epoch, Objects: len(StoredObjects(manifest)), Bad: []BadObject{}},
		named:    map[string]int64{},
		seen:     map[span]bool{},
	}
	// List after reading the manifest. Packs are uploaded before they are committed, so the listing
	// cannot miss a referenced pack for being too new.
	if f.inventory, err = store.List(ctx); err != nil {
		return nil, err
	}
	// A range counts for the first manifest that references it. The current manifest must precede
	// the pins, or shared ranges would count as retained instead of live.
	if head.Lost == nil {
		bad, err := f.verifier.Check(ctx, manifest)
		if err != nil {
			return nil, err
		}
		f.report(bad...)
		if bad, err = store.CheckDefinition(ctx, manifest); err != nil {
			return nil, err
		}
		f.report(bad...)
		f.rep.LiveBytes, f.rep.Ranges = f.count(manifest), len(f.seen)
	}
	if err := f.pins(ctx, manifest); err != nil {
		return nil, err
	}
	referenced := objectSet(manifest)
	for key, size := range f.inventory.sizes {
		if !strings.HasPrefix(key, store.Paths.Packs()) {
			continue
		}
		if !referenced[key] {
			f.rep.Unreferenced++
		}
		f.rep.GarbageBytes += max(0, size-f.named[key])
	}
	if head.Lost != nil {
		f.rep.Bad = slices.Insert(f.rep.Bad, 0, *head.Lost)
		return f.rep, nil
	}
	f.rep.Bad, err = store.StillNeeded(ctx, f.rep.Bad)
	return f.rep, err
}

// fsck holds the state of one call of Fsck.
type fsck struct {
	verifier  *Verifier
	inventory *Inventory
	rep       *FsckReport
	named     map[string]int64 // referenced bytes, by key
	seen      map[span]bool    // byte ranges counted so far
}

// count returns the total size of the byte ranges of a manifest that have not been counted before.
func (f *fsck) count(manifest *pb.Manifest) (bytes int64) {
	for _, s := range spansOf(manifest) {
		if !f.seen[s] {
			f.seen[s] = true
			f.named[s.key] += s.length
			bytes += s.length
		}
	}
	return bytes
}

// report adds objects to the report, each only once.
func (f *fsck) report(bad ...BadObject) {
	for _, b := range bad {
		if !slices.ContainsFunc(f.rep.Bad, func(x BadObject) bool { return x.Key == b.Key }) {
			f.rep.Bad = append(f.rep.Bad, b)
		}
	}
}

// pins checks the pinned manifests. A clone has no copy, so its objects are only accounted for.
func (f *fsck) pins(ctx context.Context, manifest *pb.Manifest) error {
	for _, p := range manifest.Pins {
		if p.Kind == pb.PinKind_CLONE {
			f.keep(manifest, p)
			continue
		}
		if !p.Written {
			continue
		}
		f.rep.Pins++
		copied, bad, err := f.verifier.CheckPin(ctx, p)
		if err != nil {
			return err
		}
		f.report(bad...)
		if copied != nil {
			f.rep.RetainedBytes += f.count(copied)
		}
	}
	return nil
}

// keep counts the objects of a clone's pin as retained.
func (f *fsck) keep(manifest *pb.Manifest, p *pb.Pin) {
	for _, i := range p.Objects {
		o := manifest.Objects[i]
		if _, ok := f.inventory.sizes[o.Key]; !ok {
			f.report(BadObject{o.Key, isMissing})
			continue
		}
		f.rep.RetainedBytes += max(0, o.Size-f.named[o.Key])
		f.named[o.Key] = max(o.Size, f.named[o.Key])
	}
}
