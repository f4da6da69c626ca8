package checkpoint

import (
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// withReaderState returns sampleManifest, in which both splits have state. The first has two segments.
func withReaderState() *pb.Manifest {
	manifest := sampleManifest()
	segment := func(table string, object uint32, length int64) *pb.Reference {
		return &pb.Reference{Table: table, Object: object, Length: length, Hi: HashSpace, Rows: 1, Snapshot: 1}
	}
	splits := manifest.Sources[0].Splits
	splits[0].State = []*pb.Reference{segment("a.reader", 1, 1), segment("a.reader", 2, 2)}
	splits[1].State = []*pb.Reference{segment("b.reader", 2, 3)}
	return manifest
}

// compactState adds a compaction of the first split's state to a report. Its output has the length 9.
func compactState(manifest *pb.Manifest, r *pb.Report) *pb.Compaction {
	k := &pb.Compaction{Term: 2, Snapshot: 4, Hi: HashSpace, Bottom: true}
	for _, segment := range manifest.Sources[0].Splits[0].State {
		in := CopyReference(segment)
		in.Object += uint32(len(r.Objects))
		k.Inputs = append(k.Inputs, in)
	}
	r.Objects = append(r.Objects, manifest.Objects...)
	k.Outputs = []*pb.Reference{{Object: uint32(len(r.Objects)), Length: 9, Hi: HashSpace, Rows: 1, Snapshot: 4}}
	r.Objects = append(r.Objects, &pb.Object{Key: NewPaths("job").Pack(2, 4, "k"), Size: 9})
	r.Compactions = append(r.Compactions, k)
	return k
}

func TestApplyReaderState(t *testing.T) {
	for _, c := range []struct {
		name                    string
		writes, clears, compact bool
		spoil                   func(*pb.Compaction)
		want                    []int64 // the lengths of the segments
	}{
		{name: "no writes", want: []int64{1, 2}},
		{name: "writes", writes: true, want: []int64{1, 2, 5}},
		{name: "cleared", clears: true},
		{name: "writes after a clear", writes: true, clears: true, want: []int64{5}},
		{name: "compaction", compact: true, want: []int64{9}},
		{name: "writes during a compaction", writes: true, compact: true, want: []int64{9, 5}},
		{name: "cleared during a compaction", writes: true, clears: true, compact: true, want: []int64{5}},
		{name: "only tombstones", compact: true, spoil: func(k *pb.Compaction) { k.Outputs = nil }},
		{name: "earlier term", compact: true, spoil: func(k *pb.Compaction) { k.Term-- }, want: []int64{1, 2}},
		{name: "missing input", compact: true, spoil: func(k *pb.Compaction) { k.Inputs[1].Offset++ },
			want: []int64{1, 2}},
	} {
		t.Run(c.name, func(t *testing.T) {
			committed, r := withReaderState(), sampleReport()
			r.Splits[0].ClearsState = c.clears
			if c.writes { // an edit has renamed the source
				r.Splits[0].State = &pb.Reference{Table: "renamed.reader", Length: 5, Hi: HashSpace, Snapshot: 5}
			}
			if c.compact {
				k := compactState(committed, r)
				if c.spoil != nil {
					c.spoil(k)
				}
			}
			manifest := Draft(committed)
			mustApply(t, manifest, r)
			splits := manifest.Sources[0].Splits
			var got []int64
			for _, segment := range splits[0].State {
				got = append(got, segment.Length)
				if table := splits[0].State[0].Table; segment.Table != table {
					t.Errorf("the segments belong to the tables %s and %s", table, segment.Table)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("the segments have the lengths %d, want %d", got, c.want)
			}
			other := splits[1].State
			if len(other) != 1 || manifest.Objects[other[0].Object].Key != committed.Objects[2].Key {
				t.Errorf("the other split has the state %v", other)
			}
			if !slices.Equal(encoded(t, committed), encoded(t, withReaderState())) {
				t.Error("the committed manifest has changed")
			}
		})
	}
}

func TestReaderStateOutsideItsObject(t *testing.T) {
	r := sampleReport()
	r.Splits[0].State = &pb.Reference{Table: "a.reader", Offset: 38, Length: 5, Hi: HashSpace, Rows: 1, Snapshot: 5}
	if out := Apply(withReaderState(), r); out.Reason == Applied {
		t.Error("the report was applied")
	}
}
