package checkpoint

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// stored returns a bucket that holds sampleManifest and its objects, with matching checksums.
func stored(t *testing.T) (objstore.Bucket, *pb.Manifest) {
	t.Helper()
	ctx, b, manifest := context.Background(), mem.New(), sampleManifest()
	bodies := make([][]byte, len(manifest.Objects))
	for i, o := range manifest.Objects {
		bodies[i] = bytes.Repeat([]byte{byte('a' + i)}, int(o.Size))
		if err := b.Put(ctx, o.Key, bodies[i]); err != nil {
			t.Fatal(err)
		}
	}
	sum := func(object uint32, off, n int64) uint32 { return crc32.Checksum(bodies[object][off:off+n], castagnoli) }
	for _, p := range manifest.Stages[0].Partitions {
		for _, r := range p.Refs {
			r.Crc = sum(r.Object, r.Offset, r.Length)
		}
	}
	for _, o := range manifest.Outputs {
		for _, s := range o.Sections {
			s.Crc = sum(s.Object, s.Offset, s.Length)
		}
	}
	for _, d := range manifest.DeadSections {
		d.Section.Crc = sum(d.Section.Object, d.Section.Offset, d.Section.Length)
	}
	if err := b.Put(ctx, "job/CURRENT", encoded(t, manifest)); err != nil {
		t.Fatal(err)
	}
	return b, manifest
}

func TestFsck(t *testing.T) {
	ctx := context.Background()
	b, manifest := stored(t)
	if err := b.Put(ctx, NewPaths("job").Pack(1, 1, "orphan"), make([]byte, 7)); err != nil {
		t.Fatal(err)
	}
	r, err := Fsck(ctx, b, "job")
	if err != nil || !r.OK() {
		t.Fatalf("%+v, %v", r, err)
	}
	if r.Objects != 4 || r.Ranges != 8 || r.LiveBytes != 85 || r.GarbageBytes != 7 || r.RetainedBytes != 0 ||
		r.Epoch != 4 {
		t.Errorf("%+v", r)
	}
	key := manifest.Objects[1].Key
	body, _, _ := b.Get(ctx, key)
	for what, c := range map[string]struct {
		want  string
		spoil func() error
	}{
		"bit flip":  {"checksum", func() error { x := bytes.Clone(body); x[3] ^= 1; return b.Put(ctx, key, x) }},
		"truncated": {"bytes, want 20", func() error { return b.Put(ctx, key, body[:19]) }},
		"deleted":   {"is missing", func() error { return b.Delete(ctx, key) }},
	} {
		if err := c.spoil(); err != nil {
			t.Fatal(err)
		}
		r, err := Fsck(ctx, b, "job")
		if err != nil || len(r.Bad) != 1 || r.Bad[0].Key != key || !strings.Contains(r.Bad[0].Reason, c.want) {
			t.Errorf("%s: %+v, %v", what, r, err)
		}
	}
}

func TestFsckIgnoresObjectsDroppedMeanwhile(t *testing.T) {
	ctx := context.Background()
	inner, manifest := stored(t)
	if err := inner.Delete(ctx, manifest.Objects[3].Key); err != nil {
		t.Fatal(err)
	}
	later := sampleManifest()
	later.Outputs, later.Objects = later.Outputs[:1], later.Objects[:3]
	b := &afterRead{Bucket: inner, f: func() { _ = inner.Put(ctx, "job/CURRENT", encoded(t, later)) }}
	if r, err := Fsck(ctx, b, "job"); err != nil || !r.OK() {
		t.Errorf("%+v, %v", r, err)
	}
}

// afterRead is a bucket that calls f after each Get of CURRENT.
type afterRead struct {
	objstore.Bucket
	f func()
}

func (b *afterRead) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	if key == "job/CURRENT" {
		defer b.f()
	}
	return b.Bucket.Get(ctx, key)
}

func TestGarbage(t *testing.T) {
	old, now := sampleManifest(), sampleManifest()
	now.Outputs = now.Outputs[:1]
	dropUnreferenced(now)
	if got := Garbage(old, now); !slices.Equal(got, []string{old.Objects[3].Key}) {
		t.Errorf("%q", got)
	}
	if got := Garbage(old, old); len(got) > 0 {
		t.Errorf("of one manifest: %q", got)
	}
}

func TestCollectable(t *testing.T) {
	manifest, p := sampleManifest(), NewPaths("job") // term 2, generation 5, floor 3
	for key, want := range map[string]bool{
		p.Pack(1, 99, "x"):                true,
		p.Pack(2, 2, "x"):                 true,
		p.Pack(2, 3, "x"):                 false, // may still be applied
		p.Pack(3, 1, "x"):                 false, // of a newer term
		manifest.Objects[0].Key:           false, // named
		p.Current():                       false,
		p.Dead("run1", 1, 0):              false,
		NewPaths("other").Pack(1, 1, "x"): false,

		p.Shuffle(1, 99, random):                true,
		p.Shuffle(2, 4, random):                 true,
		p.Shuffle(2, 5, random):                 false, // a reader may still need it
		p.Shuffle(2, 6, random):                 false,
		p.Shuffle(3, 1, random):                 false,
		NewPaths("other").Shuffle(1, 1, random): false,
	} {
		if got := len(Collectable(manifest, []string{key})) == 1; got != want {
			t.Errorf("%s: %v, want %v", key, got, want)
		}
	}
	manifest.FinishedUs = 1
	for key, want := range map[string]bool{
		p.Pack(2, 99, "x"): true, p.Pack(3, 1, "x"): false, manifest.Objects[0].Key: false,
		p.Shuffle(2, 5, random): true, p.Shuffle(3, 1, random): false,
	} {
		if got := len(Collectable(manifest, []string{key})) == 1; got != want {
			t.Errorf("of a finished run, %s: %v, want %v", key, got, want)
		}
	}
}

func TestSweep(t *testing.T) {
	ctx := context.Background()
	b, manifest := stored(t)
	p := NewPaths("job")
	gone, kept := []string{p.Pack(1, 9, "x"), p.Pack(2, 1, "y")}, p.Pack(2, 5, "z")
	for _, k := range append(slices.Clone(gone), kept) {
		if err := b.Put(ctx, k, nil); err != nil {
			t.Fatal(err)
		}
	}
	_, got, err := Store{Bucket: b, Paths: p}.Sweep(ctx, func() *pb.Manifest { return manifest })
	if err != nil || !slices.Equal(got, gone) {
		t.Errorf("deleted %q, %v; want %q", got, err, gone)
	}
	if _, _, err := b.Get(ctx, kept); err != nil {
		t.Error(err)
	}
	if _, _, err := b.Get(ctx, gone[0]); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("%s is still there: %v", gone[0], err)
	}
	if r, err := Fsck(ctx, b, "job"); err != nil || !r.OK() {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestSweepDeletesConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, manifest := stored(t)
		p := NewPaths("job")
		for n := range 2 * minDeletes {
			if err := b.Put(t.Context(), p.Pack(1, 9, fmt.Sprint("x", n)), nil); err != nil {
				t.Fatal(err)
			}
		}
		network := fault.NewNetwork(fault.Fixed(time.Second))
		_, got, err := Store{Bucket: network.Bucket(b), Paths: p}.Sweep(t.Context(), func() *pb.Manifest { return manifest })
		if trips := network.Stats().Trips; err != nil || len(got) != 2*minDeletes || trips != 3 {
			t.Errorf("deleted %d objects in %d trips, %v; want %d in a listing and two rounds", len(got), trips, err,
				2*minDeletes)
		}
	})
}

func TestInspect(t *testing.T) {
	ctx := context.Background()
	b, _ := stored(t)
	s, err := Inspect(ctx, b, "job")
	if err != nil {
		t.Fatal(err)
	}
	got, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"job":"job","run":"run1","term":2,"epoch":4,"floor":3,"rows_read":10,"rows_late":1,"rows_dead":2,"watermark":null,"ended":false,` +
		`"finished":false,"finished_at":null,"started_at":"1970-01-01T00:00:00.000001Z","committed_at":"1970-01-01T00:00:00.000002Z","partitions":2,` +
		`"references":6,"objects":4,"bytes":85,"outputs_open":1,"outputs_waiting":1,"dead_waiting":1,"splits":[` +
		`{"source":"src","id":"a","rows":10,"dead":0,"position":"10","watermark":"1970-01-01T00:00:00.0001Z","done":0,"ended":false},` +
		`{"source":"src","id":"b","rows":0,"dead":0,"position":"","watermark":null,"done":0,"ended":false}]}`
	if string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestSummarizeWatermark(t *testing.T) {
	manifest := sampleManifest()
	for _, p := range manifest.Stages[0].Partitions {
		p.HasWatermark, p.WatermarkUs = true, 1<<63-1
	}
	if w := Summarize(manifest).Watermark; w == nil || *w != EndOfInput {
		t.Errorf("at the end of input: %v", w)
	}
	manifest.Stages[0].Partitions[0].WatermarkUs = -1
	if w := Summarize(manifest).Watermark; w == nil || *w != "1969-12-31T23:59:59.999999Z" {
		t.Errorf("least of the partitions: %v", *w)
	}
	manifest.Stages = nil
	manifest.Sources[0].Splits[1].HasWatermark = true
	if w := Summarize(manifest).Watermark; w == nil || *w != "1970-01-01T00:00:00Z" {
		t.Errorf("least of the splits: %v", w)
	}
}
