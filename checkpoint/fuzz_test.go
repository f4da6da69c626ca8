package checkpoint

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// FuzzApply checks that any report is either refused, which leaves the manifest unchanged, or applied
// into a valid manifest.
func FuzzApply(f *testing.F) {
	add := func(r *pb.Report) {
		b, err := proto.Marshal(r)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	add(sampleReport())
	r, k := compaction(sampleManifest(), 2, 4)
	add(r)
	k.Bottom = true
	add(r)
	f.Fuzz(func(t *testing.T, b []byte) {
		r := &pb.Report{}
		if proto.Unmarshal(b, r) != nil {
			return
		}
		fences := sampleReport() // without these values, every report would fail checkFence
		r.Term, r.Generation, r.Run, r.Snapshot = fences.Term, fences.Generation, fences.Run, fences.Snapshot
		manifest := sampleManifest()
		out := Apply(manifest, r)
		if out.Reason != Applied {
			if !proto.Equal(manifest, sampleManifest()) {
				t.Fatalf("a refused report (%v) changed the manifest", out)
			}
			return
		}
		if err := Validate(manifest); err != nil {
			t.Fatalf("an applied report made the manifest invalid: %v", err)
		}
		enc, err := EncodeManifest(manifest)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := DecodeManifest(enc); err != nil {
			t.Fatalf("the manifest cannot be read: %v", err)
		}
	})
}
