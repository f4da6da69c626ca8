package checkpoint

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// inbox is a model of a source whose files stay when they have been read.
type inbox struct {
	t        *testing.T
	store    Store
	manifest *pb.Manifest
	files    map[string]int // by name: how often the file has been created
	reads    map[string]int // by name and creation: how often it has been read
	packs    uint64
}

// list makes a listing of a source with an archive.
func (f *inbox) list(manifest *pb.Manifest) Listing {
	src := manifest.Sources[0]
	l := ListingOf(manifest, src)
	l.Archives = true
	known, old := byID(src.Splits), map[string]bool{}
	for split, err := range f.store.Archived(f.t.Context(), manifest, src) {
		id := split.GetId()
		if err != nil {
			f.t.Fatal(err)
		}
		old[id] = true
		if f.files[id] == 0 {
			l.Gone = append(l.Gone, id)
		}
	}
	for id, n := range f.files {
		if k := known[id]; k != nil {
			l.Now = append(l.Now, k)
		} else if !old[id] {
			l.Now = append(l.Now, &pb.Split{Id: id, Version: fmt.Sprint(n), Bounded: true})
		}
	}
	return l
}

// commit applies a listing to a copy of the manifest, as a coordinator does.
func (f *inbox) commit(l Listing) {
	f.t.Helper()
	old := f.manifest
	f.manifest = proto.CloneOf(old)
	Discovered(f.manifest, l, func() uint32 { return 0 })
	b, err := EncodeManifest(f.manifest)
	if err == nil {
		_, err = DecodeManifest(b)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	for _, k := range Garbage(old, f.manifest) {
		if err := f.store.Bucket.Delete(f.t.Context(), k); err != nil {
			f.t.Fatal(err)
		}
	}
}

// look discovers new files, and writes an archive if that is due.
func (f *inbox) look() Listing {
	f.t.Helper()
	l := f.list(f.manifest)
	if ArchiveDue(f.manifest, l) {
		f.packs++
		var err error
		if l.Archive, err = f.store.WriteArchive(f.t.Context(), f.manifest, l, f.packs); err != nil {
			f.t.Fatal(err)
		}
	}
	return l
}

// read reads all splits of the manifest to their end.
func (f *inbox) read() {
	for _, s := range f.manifest.Sources[0].Splits {
		if !s.Ended {
			f.reads[s.Id+" "+s.Version]++
			s.Ended, s.Rows = true, 1
		}
	}
}

// Files come, are deleted, and return under their old names. Each of them is read once, and the manifest
// stays small.
func TestArchive(t *testing.T) {
	tier.Integration(t)
	bucket := mem.New()
	f := &inbox{
		t:     t,
		store: Store{Bucket: bucket, Paths: NewPaths("job"), Clock: clock.Real()},
		manifest: &pb.Manifest{
			Job:     "job",
			Run:     "r",
			Term:    1,
			Groups:  []*pb.Group{{}},
			Sources: []*pb.Source{{Name: "src", Live: true}},
		},
		files: map[string]int{},
		reads: map[string]int{},
	}
	rng := rand.New(rand.NewPCG(7, 1))
	created := 0
	for range 60 {
		for range 100 {
			name := fmt.Sprintf("in/%06d.csv", rng.IntN(8000))
			if f.files[name] == 0 {
				created++
				f.files[name] = created
			}
		}
		f.commit(f.look())
		f.read()
		for name := range f.files {
			if rng.IntN(20) == 0 {
				delete(f.files, name)
			}
		}
		l, stale := f.look(), f.look() // the second one arrives when the first is committed
		f.commit(l)                    // a file that returns before this look would count as the same
		f.commit(stale)
		if n := len(f.manifest.Sources[0].Splits) + len(f.manifest.Sources[0].Archive.GetGone()); n > archiveAfter+100 {
			t.Fatalf("the manifest lists %d files", n)
		}
	}
	for of, n := range f.reads {
		if n != 1 {
			t.Errorf("file %s was read %d times", of, n)
		}
	}
	if len(f.reads) != created || RowsRead(f.manifest) != int64(created) {
		t.Errorf("%d files were read, and the manifest counts %d rows, want %d", len(f.reads), RowsRead(f.manifest), created)
	}
	if f.manifest.Format != Format || len(f.manifest.Objects) != 1 {
		t.Errorf("the manifest has format %d and %d objects, want %d and 1", f.manifest.Format, len(f.manifest.Objects),
			Format)
	}
	if _, err := f.store.Commit(t.Context(), f.manifest, ""); err != nil {
		t.Fatal(err)
	}
	if r, err := Fsck(t.Context(), bucket, "job"); err != nil || !r.OK() || r.LiveBytes == 0 {
		t.Errorf("fsck: %+v, %v", r, err)
	}
}

// A savepoint keeps the archive that its manifest names, and a clone replaces the archive that it
// inherited.
func TestArchiveIsPinned(t *testing.T) {
	manifest := liveManifest()
	key := NewPaths("job").Pack(2, 4, "e")
	manifest.Objects = append(manifest.Objects, &pb.Object{Key: key, Size: 9})
	manifest.Sources[0].Archive = &pb.Archive{Ids: &pb.Section{Object: 4, Length: 9, Rows: 1}}
	pin, err := AddPin(manifest, pb.PinKind_SAVEPOINT, "p", "s", clock.Real().Now())
	if err != nil || !slices.Contains(pin.Objects, 4) {
		t.Errorf("the savepoint keeps objects %v, %v; want 4 among them", pin.GetObjects(), err)
	}
	own := ListingOf(manifest, manifest.Sources[0])
	own.Archives = true
	if ArchiveDue(manifest, own) {
		t.Error("an archive without changes is due")
	}
	clone, err := Cloned(withPlan(manifest), "other", "r2", clock.Real().Now())
	if err != nil {
		t.Fatal(err)
	}
	l := ListingOf(clone, clone.Sources[0])
	l.Archives = true
	if !ArchiveDue(clone, l) {
		t.Error("the clone goes on with the archive of the other job, which can never be deleted")
	}
}

func withPlan(manifest *pb.Manifest) *pb.Manifest {
	manifest.Plan = []byte("{}")
	return manifest
}
