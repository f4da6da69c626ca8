package checkpoint

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore/mem"
)

func TestArchivedNear(t *testing.T) {
	const files = 5*archiveBlock + 1
	name := func(i int) string { return fmt.Sprintf("in/%06d", i) }
	store := Store{Bucket: mem.New(), Paths: NewPaths("job"), Clock: clock.Real()}
	src := &pb.Source{Name: "src"}
	manifest := &pb.Manifest{Job: "job", Term: 1, Sources: []*pb.Source{src}}
	l := ListingOf(manifest, src)
	for i := range files {
		l.Now = append(l.Now, &pb.Split{Id: name(i), Version: "v" + name(i), Bounded: true, Ended: true})
	}
	var err error
	if l.Archive, err = store.WriteArchive(t.Context(), manifest, l, 1); err != nil {
		t.Fatal(err)
	}
	Discovered(manifest, l, func() uint32 { return 0 })
	seek := func(file, block int) {
		i := block * archiveBlock
		for s, err := range store.ArchivedNear(t.Context(), manifest, src)(name(file)) {
			if err != nil || s.Id != name(i) || s.Version != "v"+name(i) {
				t.Fatalf("near file %d: %v, %v, want file %d", file, s, err, i)
			}
			i++
		}
		if i != files {
			t.Errorf("near file %d: the archive ends at %d, want %d", file, i, files)
		}
	}
	for file, block := range map[int]int{-1: 0, 0: 0, 3*archiveBlock - 1: 1, 3 * archiveBlock: 2, files: 4} {
		seek(file, block)
	}
}

func FuzzArchiveIndex(f *testing.F) {
	w, _ := newArchiveWriter() // its options are valid
	for i := range archiveBlock + 1 {
		w.add(&pb.Split{Id: fmt.Sprintf("%05d", i)})
	}
	body, indexBytes, _ := w.close() // it writes to memory
	f.Add(body, indexBytes)
	f.Fuzz(func(t *testing.T, body []byte, indexBytes uint32) {
		store := Store{Bucket: mem.New()}
		if err := store.Bucket.Put(t.Context(), "a", body); err != nil {
			t.Fatal(err)
		}
		a := &pb.Archive{Ids: &pb.Section{Length: int64(len(body))}, IndexBytes: indexBytes}
		manifest := &pb.Manifest{Objects: []*pb.Object{{Key: "a"}}}
		for range store.ArchivedNear(t.Context(), manifest, &pb.Source{Archive: a})("z") {
		}
	})
}
