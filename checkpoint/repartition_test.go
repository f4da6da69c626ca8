package checkpoint

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// overlapping lists periods that overlap, as they may in a table after partitions were united.
var overlapping = [5][2]int64{{0, 40}, {5, 10}, {0, 10}, {0, 80}, {4, 6}}

// sharedManifest returns a manifest with a stage of n partitions, owned by three groups. All of
// them refer to the same few segments, which span the hash space.
func sharedManifest(r *rand.Rand, n int) *pb.Manifest {
	manifest := FreshManifest(nil, Start{Job: "job", Run: "run", Stages: []*pb.Stage{{Id: 1, Partitions: EvenPartitions(n)}}})
	manifest.Groups = append(manifest.Groups, &pb.Group{Id: 1}, &pb.Group{Id: 2})
	for s := range 5 {
		manifest.Objects = append(manifest.Objects, &pb.Object{Key: NewPaths("job").Pack(1, uint64(s+1), "x"), Size: 100})
	}
	manifest.Epoch = 9
	for i, p := range manifest.Stages[0].Partitions {
		p.Group, p.HasWatermark, p.WatermarkUs = uint32(i%3), true, 77
		for s := range 5 {
			if r.IntN(4) > 0 {
				p.Refs = append(p.Refs, &pb.Reference{
					Table:    fmt.Sprint("t", s%2),
					Object:   uint32(s),
					Length:   100,
					Lo:       p.Lo,
					Hi:       p.Hi,
					Rows:     10,
					Snapshot: uint64(s + 1),
					PeriodLo: overlapping[s][0],
					PeriodHi: overlapping[s][1],
				})
			}
		}
	}
	dropUnreferenced(manifest)
	return manifest
}

// shown returns the segments of a table that are visible for a hash, oldest first.
func shown(manifest *pb.Manifest, hash uint64, table string) (objects []string) {
	for _, p := range manifest.Stages[0].Partitions {
		for _, r := range p.Refs {
			if r.Table == table && r.Lo <= hash && hash < r.Hi {
				objects = append(objects, manifest.Objects[r.Object].Key)
			}
		}
	}
	return objects
}

// However a stage is divided, every hash sees the same segments in the same order.
func TestRepartition(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		manifest := sharedManifest(r, 1+r.IntN(12))
		was := proto.CloneOf(manifest)
		for range 4 {
			if err := Repartition(manifest, 1+r.IntN(20), 1+r.IntN(20)); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if err := Validate(manifest); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			for range 50 {
				hash, table := r.Uint64N(HashSpace), fmt.Sprint("t", r.IntN(2))
				if a, b := fmt.Sprint(shown(was, hash, table)), fmt.Sprint(shown(manifest, hash, table)); a != b {
					t.Fatalf("seed %d: hash %d sees %s of table %s, want %s", seed, hash, b, table, a)
				}
			}
		}
		if err := Repartition(manifest, len(was.Stages[0].Partitions), MaxPartitions); err != nil {
			t.Fatal(err)
		}
		for i, p := range manifest.Stages[0].Partitions {
			if len(p.Refs) != len(was.Stages[0].Partitions[i].Refs) {
				t.Errorf(
					"seed %d: partition %d has %d references after there and back, want %d",
					seed, i, len(p.Refs), len(was.Stages[0].Partitions[i].Refs))
			}
		}
	}
}

func TestRepartitionRefusals(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for name, spoil := range map[string]func(*pb.Manifest){
		"another watermark":  func(manifest *pb.Manifest) { manifest.Stages[0].Partitions[1].WatermarkUs = 78 },
		"no watermark there": func(manifest *pb.Manifest) { manifest.Stages[0].Partitions[1].HasWatermark = false },
	} {
		manifest := sharedManifest(r, 4)
		spoil(manifest)
		was := proto.Clone(manifest)
		if err := Repartition(manifest, 8, 8); err == nil || !proto.Equal(was, manifest) {
			t.Errorf("%s: %v; the manifest is changed: %v", name, err, !proto.Equal(was, manifest))
		}
	}
	for _, n := range []int{0, -1, MaxPartitions + 1} {
		if err := Repartition(sharedManifest(r, 4), n, 8); err == nil {
			t.Errorf("%d partitions are taken", n)
		}
	}
}

// Fit preserves the references and the watermark of every hash.
func TestFit(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 2))
		manifest := sharedManifest(r, 1+r.IntN(12))
		st := manifest.Stages[0]
		if err := Repartition(manifest, 1+r.IntN(200), 1+r.IntN(20)); err != nil {
			t.Fatal(err)
		}
		count, far := CountOf(st), map[string]bool{}
		for _, p := range st.Partitions {
			p.WatermarkUs += int64(r.IntN(2))
			far[watermarkOf(p)] = true
		}
		was := proto.CloneOf(manifest)
		for range 4 {
			listed := 1 + r.IntN(40)
			changed := Fit(manifest, listed)
			if err := Validate(manifest); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			have := len(st.Partitions)
			if CountOf(st) != count || (!changed && !Fits(manifest, listed) && len(far) == 1) {
				t.Fatalf("seed %d: %d entries, %d partitions; want %d and %d", seed, have, CountOf(st), listed, count)
			}
			next := 0
			for _, p := range st.Partitions {
				first, n := IndexOf(st, p)
				if first != next || n < 1 {
					t.Fatalf("seed %d: an entry stands for %d partitions from %d on, behind %d", seed, n, first, next)
				}
				next += n
			}
			if next != count {
				t.Fatalf("seed %d: the entries stand for %d of %d partitions", seed, next, count)
			}
			for range 50 {
				hash, table := r.Uint64N(HashSpace), fmt.Sprint("t", r.IntN(2))
				want := fmt.Sprint(watermarkOf(ownerOf(was, hash)), shown(was, hash, table))
				if got := fmt.Sprint(watermarkOf(ownerOf(manifest, hash)), shown(manifest, hash, table)); got != want {
					t.Fatalf("seed %d: hash %d of table %s has %s, want %s", seed, hash, table, got, want)
				}
			}
		}
	}
}

func watermarkOf(p *pb.Partition) string { return fmt.Sprint(p.WatermarkUs, p.HasWatermark) }

func ownerOf(manifest *pb.Manifest, hash uint64) *pb.Partition {
	for _, p := range manifest.Stages[0].Partitions {
		if p.Lo <= hash && hash < p.Hi {
			return p
		}
	}
	return nil
}

// The maximum number of partitions takes no more entries than the lanes need, and dividing a stage
// and uniting it again restores the manifest.
func TestRepartitionMaximum(t *testing.T) {
	manifest := sharedManifest(rand.New(rand.NewPCG(1, 3)), 8)
	was := proto.CloneOf(manifest)
	if err := Repartition(manifest, MaxPartitions, TargetEntries(6)); err != nil {
		t.Fatal(err)
	}
	if st := manifest.Stages[0]; CountOf(st) != MaxPartitions || len(st.Partitions) != TargetEntries(6) {
		t.Errorf("%d partitions in %d entries", CountOf(st), len(st.Partitions))
	}
	if err := Repartition(manifest, 8, TargetEntries(6)); err != nil {
		t.Fatal(err)
	}
	for _, p := range was.Stages[0].Partitions { // an entry goes to the owner of its first hash
		p.Group = ownerOf(manifest, p.Lo).Group
	}
	if !proto.Equal(was, manifest) {
		t.Errorf("got %v, want %v", manifest, was)
	}
}

// Fit shrinks a manifest with an entry for every partition to the size that the lanes need, because
// adjacent hash ranges of a segment become one.
func TestFitOfManyEntries(t *testing.T) {
	manifest := sharedManifest(rand.New(rand.NewPCG(1, 4)), 4096)
	for _, p := range manifest.Stages[0].Partitions {
		p.Refs = nil
		for i := range 50 { // snapshots that have rows for every partition
			p.Refs = append(p.Refs, &pb.Reference{
				Table:    "t",
				Offset:   int64(i),
				Length:   1,
				Lo:       p.Lo,
				Hi:       p.Hi,
				Rows:     9,
				Snapshot: 9,
			})
		}
	}
	dropUnreferenced(manifest)
	if !Fit(manifest, 2) {
		t.Fatal("nothing has changed")
	}
	st := manifest.Stages[0]
	if len(st.Partitions) != 32 || CountOf(st) != 4096 {
		t.Errorf("%d entries for %d partitions, want 32 for 4096", len(st.Partitions), CountOf(st))
	}
	for _, p := range st.Partitions {
		if len(p.Refs) != 50 {
			t.Fatalf("an entry has %d references, want 50", len(p.Refs))
		}
	}
	if err := Validate(manifest); err != nil {
		t.Error(err)
	}
}
