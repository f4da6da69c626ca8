package checkpoint

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// inlinedManifest returns the sample, with all its objects inline.
func inlinedManifest() *pb.Manifest {
	manifest := sampleManifest()
	for i, o := range manifest.Objects {
		for n := range o.Size {
			o.Inline = append(o.Inline, byte(7*i)+byte(n%251))
		}
	}
	checksum := func(object uint32, off, n int64) uint32 {
		return crc32.Checksum(manifest.Objects[object].Inline[off:off+n], castagnoli)
	}
	for r := range segments(manifest) {
		r.Crc = checksum(r.Object, r.Offset, r.Length)
	}
	for s := range Sections(manifest) {
		s.Crc = checksum(s.Object, s.Offset, s.Length)
	}
	return manifest
}

func wantIntact(t *testing.T, s Store, manifest *pb.Manifest) {
	t.Helper()
	check(t, Validate(manifest))
	if bad, err := NewVerifier(s, Unlimited).Check(t.Context(), manifest); len(bad) > 0 || err != nil {
		t.Fatalf("the manifest has the damage %v, %v", bad, err)
	}
}

// Inline objects are not in the bucket, so nothing may look for them there, hold them or delete them.
func TestInlineObjectsNeedNoBucket(t *testing.T) {
	s, manifest := storeOf(mem.New()), inlinedManifest()
	wantIntact(t, s, manifest)
	if bad := new(Inventory).compare(manifest); len(bad) > 0 {
		t.Errorf("an empty listing shows the damage %v", bad)
	}
	if keys := Garbage(manifest, &pb.Manifest{}); len(keys) > 0 {
		t.Errorf("%q are garbage", keys)
	}
	if pin, err := AddPin(manifest, pb.PinKind_RETAINED, "id", "", time.Time{}); err != nil || len(pin.Objects) > 0 {
		t.Errorf("got the pin %v, %v, want one without objects", pin, err)
	}
	manifest.Plan = []byte(emptyPlan)
	clone, err := Cloned(manifest, "twin", "run", time.Time{})
	check(t, err)
	wantIntact(t, s, clone)
	if keys := Foreign(clone); len(keys) > 0 {
		t.Errorf("the clone borrows %q", keys)
	}
	wantIntact(t, s, Project(manifest, FirstGroup(manifest)))
}

func TestMoveInline(t *testing.T) {
	s, manifest := storeOf(mem.New()), inlinedManifest()
	kept := manifest.Objects[0]
	want := InlineBytes(manifest) - kept.Size
	p := MoveInline(manifest, s.Paths.Pack(manifest.Term, manifest.Floor, "new"), func(o *pb.Object) bool {
		return o != kept
	})
	if len(manifest.Objects) != 2 || InlineBytes(manifest) != kept.Size || int64(len(p.Body)) != want || want == 0 {
		t.Fatalf("the pack has %d bytes, want %d; %d objects are left", len(p.Body), want, len(manifest.Objects))
	}
	check(t, s.WritePack(t.Context(), manifest, p))
	wantIntact(t, s, manifest)
}

func TestManifestWithInlineObjectsIsCompressed(t *testing.T) {
	manifest := inlinedManifest()
	segment := bytes.Repeat([]byte("schema"), 1000)
	manifest.Objects = append(manifest.Objects, &pb.Object{Key: "more", Size: int64(len(segment)), Inline: segment})
	b := encoded(t, manifest)
	got, err := DecodeManifest(b)
	if err != nil || !proto.Equal(got, manifest) || len(b) > proto.Size(manifest)-len(segment)/2 {
		t.Fatalf("a manifest of %d bytes takes %d, and decodes with the error %v", proto.Size(manifest), len(b), err)
	}
	for name, body := range map[string][]byte{
		"truncated": b[headerSize : len(b)-1],
		"empty":     {compressed},
		"enormous":  binary.AppendUvarint([]byte{compressed}, 1<<31),
	} {
		damaged := slices.Concat(b[:headerSize], body)
		binary.LittleEndian.PutUint64(damaged[12:], uint64(len(body)))
		if _, err := DecodeManifest(WithFormat(damaged, Format)); base.KindOf(err) != base.Corrupt {
			t.Errorf("%s: got the error %v, want a corrupt manifest", name, err)
		}
	}
	manifest.Objects[0].Size++
	if err := Validate(manifest); err == nil {
		t.Error("an inline object may be shorter than its size")
	}
}
