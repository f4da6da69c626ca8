package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// fsckChunk is the number of bytes that Fsck reads with one request.
const fsckChunk = 4 << 20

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

// BadObject is an object that is missing or damaged.
type BadObject struct {
	Key    string `json:"key"`
	Reason string `json:"reason"`
}

// OK reports whether all referenced data is intact.
func (r *FsckReport) OK() bool { return len(r.Bad) == 0 }

// Fsck verifies the checksum of every byte range that a job references. It is read-only and safe
// while the job runs. Damage goes into the report; an error means that the check itself failed.
func Fsck(ctx context.Context, bucket objstore.Bucket, job string) (*FsckReport, error) {
	store := Store{Bucket: bucket, Paths: NewPaths(job), Clock: clock.Real()}
	manifest, _, err := store.Read(ctx)
	if err != nil {
		return nil, err
	}
	f := fsck{
		store:    store,
		manifest: manifest,
		rep:      &FsckReport{Job: job, Epoch: manifest.Epoch, Objects: len(manifest.Objects), Bad: []BadObject{}},
		sizes:    map[string]int64{},
		bad:      map[string]bool{},
		named:    map[string]int64{},
		seen:     map[span]bool{},
	}
	// List after reading the manifest. Packs are uploaded before they are committed, so the listing
	// cannot miss a referenced pack for being too new.
	if err := f.list(ctx, store.Paths.Packs()); err != nil {
		return nil, err
	}
	// A range counts for the first manifest that references it. The current manifest must precede
	// the pins, or shared ranges would count as retained instead of live.
	if f.rep.LiveBytes, err = f.check(ctx, manifest); err != nil {
		return nil, err
	}
	f.rep.Ranges = len(f.seen)
	if err := f.pins(ctx); err != nil {
		return nil, err
	}
	referenced := objectSet(manifest)
	for key, size := range f.sizes {
		if !referenced[key] {
			f.rep.Unreferenced++
		}
		f.rep.GarbageBytes += max(0, size-f.named[key])
	}
	// A running job may have collected an object since the first read. That is not damage.
	if len(f.rep.Bad) > 0 {
		now, _, err := store.Read(ctx)
		if err != nil {
			return nil, err
		}
		named := referencedKeys(now)
		f.rep.Bad = slices.DeleteFunc(f.rep.Bad, func(b BadObject) bool { return !named[b.Key] })
	}
	return f.rep, nil
}

// fsck holds the state of one call of Fsck.
type fsck struct {
	store    Store
	manifest *pb.Manifest
	rep      *FsckReport
	sizes    map[string]int64 // all packs of the job
	bad      map[string]bool  // keys of damaged objects
	named    map[string]int64 // referenced bytes, by key
	seen     map[span]bool    // byte ranges checked so far
}

// span is a byte range of an object, and its checksum.
type span struct {
	key         string
	off, length int64
	crc         uint32
}

// list records the sizes of all objects with a prefix.
func (f *fsck) list(ctx context.Context, prefix string) error {
	for o, err := range f.store.Bucket.List(ctx, prefix) {
		if err != nil {
			return fmt.Errorf("list %s: %w", prefix, err)
		}
		f.sizes[o.Key] = o.Size
	}
	return nil
}

// check verifies the byte ranges of a manifest that have not been checked before, and returns their
// total size. After the first damaged range, the rest of an object is not read.
func (f *fsck) check(ctx context.Context, manifest *pb.Manifest) (bytes int64, err error) {
	want := make(map[string]int64, len(manifest.Objects))
	for _, o := range manifest.Objects {
		want[o.Key] = o.Size
	}
	for _, s := range spansOf(manifest) {
		if f.seen[s] {
			continue
		}
		// Count the range even if its object is damaged, or Fsck would report it as garbage.
		f.seen[s] = true
		bytes += s.length
		f.named[s.key] += s.length
		if f.bad[s.key] {
			continue
		}
		// An unlisted object is not necessarily missing: a clone references another job's packs.
		if size, ok := f.sizes[s.key]; ok && size != want[s.key] {
			f.markBad(s.key, "has %d bytes, want %d", size, want[s.key])
			continue
		}
		got, err := f.checksum(ctx, s)
		// Test for cancellation before other read errors, so that it is not reported as damage.
		switch {
		case errors.Is(err, objstore.ErrNotFound):
			f.markBad(s.key, "is missing")
		case ctx.Err() != nil:
			return bytes, context.Cause(ctx)
		case err != nil:
			f.markBad(s.key, "cannot be read: %v", err)
		case got != s.crc:
			f.markBad(s.key, "checksum of bytes %d-%d is %08x, want %08x", s.off, s.off+s.length-1, got, s.crc)
		}
	}
	return bytes, nil
}

func (f *fsck) markBad(key, format string, args ...any) {
	f.bad[key] = true
	f.rep.Bad = append(f.rep.Bad, BadObject{key, fmt.Sprintf(format, args...)})
}

// pins checks the pinned manifests. A clone has no copy, so its objects are only accounted for.
func (f *fsck) pins(ctx context.Context) error {
	for _, p := range f.manifest.Pins {
		if p.Kind == pb.PinKind_CLONE {
			f.keep(p)
			continue
		}
		if !p.Written {
			continue
		}
		f.rep.Pins++
		copied, err := f.store.ReadCopy(ctx, p)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			f.markBad(f.store.Paths.Copy(p), "%v", err)
			continue
		}
		bytes, err := f.check(ctx, copied)
		if err != nil {
			return err
		}
		f.rep.RetainedBytes += bytes
	}
	return nil
}

// keep counts the objects of a clone's pin as retained.
func (f *fsck) keep(p *pb.Pin) {
	for _, i := range p.Objects {
		o := f.manifest.Objects[i]
		if _, ok := f.sizes[o.Key]; !ok {
			f.markBad(o.Key, "is missing")
			continue
		}
		f.rep.RetainedBytes += max(0, o.Size-f.named[o.Key])
		f.named[o.Key] = max(o.Size, f.named[o.Key])
	}
}

// referencedKeys returns the keys of all objects that must exist while manifest is current.
func referencedKeys(manifest *pb.Manifest) map[string]bool {
	named := objectSet(manifest)
	for _, p := range manifest.Pins {
		if p.Written && p.Kind != pb.PinKind_CLONE {
			named[NewPaths(manifest.Job).Copy(p)] = true
		}
	}
	return named
}

// checksum reads a byte range and returns its CRC32C.
func (f *fsck) checksum(ctx context.Context, s span) (uint32, error) {
	crc := uint32(0)
	for at := int64(0); at < s.length; {
		n := min(fsckChunk, s.length-at)
		b, err := f.store.Bucket.GetRange(ctx, s.key, s.off+at, n)
		if err != nil {
			return 0, err
		}
		crc = crc32.Update(crc, castagnoli, b)
		at += n
	}
	return crc, nil
}

// spansOf returns the manifest's distinct byte ranges by object and offset, excluding pins.
func spansOf(manifest *pb.Manifest) []span {
	var all []span
	add := func(object uint32, off, length int64, crc uint32) {
		all = append(all, span{manifest.Objects[object].Key, off, length, crc})
	}
	for r := range segments(manifest) {
		add(r.Object, r.Offset, r.Length, r.Crc)
	}
	for s := range Sections(manifest) {
		add(s.Object, s.Offset, s.Length, s.Crc)
	}
	slices.SortFunc(all, func(a, b span) int {
		return cmp.Or(
			cmp.Compare(a.key, b.key), cmp.Compare(a.off, b.off), cmp.Compare(a.length, b.length),
			cmp.Compare(a.crc, b.crc))
	})
	return slices.Compact(all)
}
