package checkpoint

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// compaction returns sampleReport with a compaction of the references at the given positions of the
// first partition of sampleManifest.
func compaction(manifest *pb.Manifest, at ...int) (*pb.Report, *pb.Compaction) {
	r := sampleReport()
	k := &pb.Compaction{Term: 2, Snapshot: 4, Stage: 1, Lo: 0, Hi: mid}
	for _, i := range at {
		in := proto.Clone(manifest.Stages[0].Partitions[0].Refs[i]).(*pb.Reference)
		in.Object += uint32(len(r.Objects))
		k.Inputs = append(k.Inputs, in)
	}
	r.Objects = append(r.Objects, manifest.Objects...)
	k.Outputs = []*pb.Reference{{
		Table:    "ignored",
		Object:   uint32(len(r.Objects)),
		Length:   9,
		Crc:      3,
		Rows:     1,
		Lo:       0,
		Hi:       1,
		Snapshot: 4,
	}}
	r.Objects = append(r.Objects, &pb.Object{Key: NewPaths("job").Pack(2, 4, "k"), Size: 9})
	r.Compactions = []*pb.Compaction{k}
	return r, k
}

// tile makes the outputs of a compaction cover the hash range of its inputs without gaps.
func tile(k *pb.Compaction) {
	if len(k.Inputs) == 0 || len(k.Outputs) == 0 {
		return
	}
	lo, hi := k.Inputs[0].Lo, k.Inputs[0].Hi
	for _, r := range k.Inputs {
		lo, hi = min(lo, r.Lo), max(hi, r.Hi)
	}
	n := uint64(len(k.Outputs))
	for i, o := range k.Outputs {
		o.Lo, o.Hi = lo+(hi-lo)*uint64(i)/n, lo+(hi-lo)*uint64(i+1)/n
	}
}

// another adds an output to a compaction.
func another(k *pb.Compaction) {
	k.Outputs = append(k.Outputs, proto.Clone(k.Outputs[0]).(*pb.Reference))
}

// inPeriod moves the references at the given positions, which k compacts, into a period that
// begins at lo. In sampleManifest, the first reference of table w has the period [0,100).
func inPeriod(manifest *pb.Manifest, k *pb.Compaction, lo int64, at ...int) {
	for i, n := range at {
		r := manifest.Stages[0].Partitions[0].Refs[n]
		r.PeriodLo, r.PeriodHi = lo, lo+20
		k.Inputs[i].PeriodLo, k.Inputs[i].PeriodHi = lo, lo+20
	}
}

func TestApplyCompaction(t *testing.T) {
	all := []string{"t@a+0", "w@a+10", "t@b+0", "w@b+10", "t@c+0", "t@e+0"}
	for _, c := range []struct {
		name string
		at   []int
		with func(*pb.Manifest, *pb.Report, *pb.Compaction)
		want []string
	}{
		{"the newest references", []int{2, 4}, nil, []string{"t@a+0", "w@a+10", "t@k+0", "w@b+10", "t@e+0"}},
		{"all references, bottom", []int{0, 2, 4}, func(_ *pb.Manifest, _ *pb.Report, k *pb.Compaction) { k.Bottom = true },
			[]string{"t@k+0", "w@a+10", "w@b+10", "t@e+0"}},
		{"a single reference", []int{3}, nil, []string{"t@a+0", "w@a+10", "t@b+0", "w@k+0", "t@c+0", "t@e+0"}},
		{"no outputs", []int{0, 2}, func(_ *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			k.Outputs = nil
		}, []string{"w@a+10", "w@b+10", "t@c+0", "t@e+0"}},
		{"not contiguous", []int{0, 4}, nil, all},
		{"out of order", []int{2, 0}, nil, all},
		{"two periods", []int{1, 3}, nil, all},
		{"two tables", []int{0, 1}, nil, all},
		{"without inputs", nil, nil, all},
		{"another term", []int{2, 4}, func(_ *pb.Manifest, _ *pb.Report, k *pb.Compaction) { k.Term = 1 }, all},
		{"below the floor", []int{2, 4}, func(_ *pb.Manifest, _ *pb.Report, k *pb.Compaction) { k.Snapshot = 2 }, all},
		{"output of another term", []int{2, 4}, func(_ *pb.Manifest, r *pb.Report, k *pb.Compaction) {
			r.Objects[k.Outputs[0].Object].Key = NewPaths("job").Pack(1, 4, "k")
		}, all},
		{"output below the floor", []int{2, 4}, func(_ *pb.Manifest, r *pb.Report, k *pb.Compaction) {
			r.Objects[k.Outputs[0].Object].Key = NewPaths("job").Pack(2, 2, "k")
		}, all},
		{"output out of range", []int{2, 4}, func(_ *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			k.Outputs[0].Object = 99
		}, all},
		{"input out of range", []int{2, 4}, func(_ *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			k.Inputs[0].Object = 99
		}, all},
		{"two outputs", []int{2, 4}, func(_ *pb.Manifest, _ *pb.Report, k *pb.Compaction) { another(k) },
			[]string{"t@a+0", "w@a+10", "t@k+0", "t@k+0", "w@b+10", "t@e+0"}},
		{"hash range has changed", []int{2, 4}, func(o *pb.Manifest, _ *pb.Report, _ *pb.Compaction) {
			o.Stages[0].Partitions[0].Refs[2].Lo = 7
		}, all},
		{"input's offset differs", []int{2, 4}, func(_ *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			k.Inputs[0].Offset = 1
		}, all},
		{"another partition", []int{2, 4}, func(_ *pb.Manifest, _ *pb.Report, k *pb.Compaction) { k.Hi-- }, all},
		{"bottom, but an older reference overlaps", []int{2, 4}, func(_ *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			k.Bottom = true
		}, all},
		{"bottom, older hash range differs", []int{2, 4}, func(o *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			k.Bottom = true
			refs := o.Stages[0].Partitions[0].Refs
			refs[0].Hi, refs[2].Lo, refs[4].Lo = 50, 50, 60
			k.Inputs[0].Lo, k.Inputs[1].Lo = 50, 60
		}, []string{"t@a+0", "w@a+10", "t@k+0", "w@b+10", "t@e+0"}},
		{"past an overlapping period", []int{0, 2}, func(o *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			inPeriod(o, k, 5, 0, 2)
			o.Stages[0].Partitions[0].Refs[1].Table = "t"
		}, []string{"t@a+0", "t@a+10", "t@b+0", "w@b+10", "t@c+0", "t@e+0"}},
		{"a period contains the other", []int{0, 2}, func(o *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			inPeriod(o, k, 5, 0, 2)
			r := o.Stages[0].Partitions[0].Refs[2]
			r.PeriodHi, k.Inputs[1].PeriodHi = 15, 15
		}, []string{"t@k+0", "w@a+10", "w@b+10", "t@c+0", "t@e+0"}},
		{"periods overlap partly", []int{0, 2}, func(o *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			inPeriod(o, k, 5, 0, 2)
			r := o.Stages[0].Partitions[0].Refs[2]
			r.PeriodHi, k.Inputs[1].PeriodHi = 30, 30
			r.PeriodLo, k.Inputs[1].PeriodLo = 10, 10
		}, all},
		{"past another period", []int{0, 2}, func(o *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			inPeriod(o, k, 110, 0, 2)
			o.Stages[0].Partitions[0].Refs[1].Table = "t"
		}, []string{"t@k+0", "t@a+10", "w@b+10", "t@c+0", "t@e+0"}},
		{"past other keys", []int{0, 2}, func(o *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			inPeriod(o, k, 5, 0, 2)
			refs := o.Stages[0].Partitions[0].Refs
			refs[1].Table, refs[1].Hi, refs[2].Lo, k.Inputs[1].Lo = "t", 50, 50, 50
		}, []string{"t@k+0", "t@a+10", "w@b+10", "t@c+0", "t@e+0"}},
		{"bottom, but an older period overlaps", []int{2}, func(o *pb.Manifest, _ *pb.Report, k *pb.Compaction) {
			k.Bottom = true
			inPeriod(o, k, 5, 2)
			o.Stages[0].Partitions[0].Refs[1].Table = "t"
		}, []string{"t@a+0", "t@a+10", "t@b+0", "w@b+10", "t@c+0", "t@e+0"}},
		{"period expires in the same report", []int{1}, func(_ *pb.Manifest, r *pb.Report, _ *pb.Compaction) {
			r.Partitions[0].Expired = []*pb.Expiry{{Table: "w", BeforeUs: 100}}
		}, []string{"t@a+0", "t@b+0", "w@b+10", "t@c+0", "t@e+0"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			manifest := sampleManifest()
			r, k := compaction(manifest, c.at...)
			if c.with != nil {
				c.with(manifest, r, k)
			}
			tile(k)
			out := mustApply(t, manifest, r)
			wantRefs(t, manifest, 0, c.want...)
			wantRefs(t, manifest, 1, "t@a+0")
			lost := !objectSet(manifest)[r.Objects[len(r.Objects)-1].Key]
			if lost != (len(out.Dropped) > 0) {
				t.Errorf("dropped %q, lost %v", out.Dropped, lost)
			}
		})
	}
}

func TestCompactionOutputKeepsPositionAndBounds(t *testing.T) {
	manifest := sampleManifest()
	refs := manifest.Stages[0].Partitions[0].Refs
	refs[2].Lo, refs[2].Hi = 10, 50
	refs[4].Lo, refs[4].Hi = 40, 90
	r, k := compaction(manifest, 2, 4)
	tile(k)
	mustApply(t, manifest, r)
	got := manifest.Stages[0].Partitions[0].Refs[2]
	if got.Table != "t" || got.Lo != 10 || got.Hi != 90 || got.PeriodHi != 0 || got.Crc != 3 {
		t.Errorf("output %v, want table t and the union [10,90) of the inputs' hash ranges", got)
	}
}

func TestApplyTwoCompactions(t *testing.T) {
	manifest := sampleManifest()
	r, k := compaction(manifest, 2, 4)
	tile(k)
	twice := proto.CloneOf(k)
	w := proto.CloneOf(k)
	w.Inputs = []*pb.Reference{proto.Clone(manifest.Stages[0].Partitions[0].Refs[1]).(*pb.Reference)}
	w.Inputs[0].Object++
	w.Outputs = nil
	r.Compactions = append(r.Compactions, twice, w)
	mustApply(t, manifest, r)
	wantRefs(t, manifest, 0, "t@a+0", "t@k+0", "w@b+10", "t@e+0")
}

// The outputs of a compaction are accepted only if they cover exactly the hash range of its inputs,
// in order and without gaps.
func TestCompactionOutputsCoverTheInputs(t *testing.T) {
	for _, c := range []struct {
		name  string
		with  func(outs []*pb.Reference)
		apply bool
	}{
		{"unchanged", func([]*pb.Reference) {}, true},
		{"a gap", func(o []*pb.Reference) { o[1].Lo++ }, false},
		{"an overlap", func(o []*pb.Reference) { o[1].Lo-- }, false},
		{"out of order", func(o []*pb.Reference) {
			o[0].Lo, o[0].Hi, o[1].Lo, o[1].Hi = o[1].Lo, o[1].Hi, o[0].Lo, o[0].Hi
		}, false},
		{"a key in two outputs", func(o []*pb.Reference) { o[1].Lo, o[1].Continues = o[1].Lo-1, true }, true},
		{"continues nothing", func(o []*pb.Reference) { o[0].Lo, o[0].Continues = o[0].Lo-1, true }, false},
		{"begins too late", func(o []*pb.Reference) { o[0].Lo++ }, false},
		{"begins too early", func(o []*pb.Reference) { o[0].Lo-- }, false},
		{"ends too early", func(o []*pb.Reference) { o[2].Hi-- }, false},
		{"ends too late", func(o []*pb.Reference) { o[2].Hi++ }, false},
		{"an empty output", func(o []*pb.Reference) { o[0].Hi, o[1].Lo = o[0].Lo, o[0].Lo }, false},
		{"an output beyond its object", func(o []*pb.Reference) { o[1].Length = 10 }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			manifest := sampleManifest()
			refs := manifest.Stages[0].Partitions[0].Refs
			refs[2].Lo, refs[2].Hi, refs[4].Lo, refs[4].Hi = 10, 50, 40, 90
			r, k := compaction(manifest, 2, 4)
			another(k)
			another(k)
			tile(k)
			c.with(k.Outputs)
			out := mustApply(t, manifest, r)
			want := []string{"t@a+0", "w@a+10", "t@k+0", "t@k+0", "t@k+0", "w@b+10", "t@e+0"}
			if !c.apply {
				want = []string{"t@a+0", "w@a+10", "t@b+0", "w@b+10", "t@c+0", "t@e+0"}
			}
			wantRefs(t, manifest, 0, want...)
			if dropped := len(out.Dropped) == 1; dropped == c.apply {
				t.Errorf("dropped %q", out.Dropped)
			}
		})
	}
}

// Where a compaction has inputs of several periods, its output takes the widest one.
func TestCompactionOutputTakesTheWidestPeriod(t *testing.T) {
	manifest := sampleManifest()
	r, k := compaction(manifest, 0, 2)
	inPeriod(manifest, k, 40, 0, 2)
	wide := manifest.Stages[0].Partitions[0].Refs[2]
	wide.PeriodLo, wide.PeriodHi, k.Inputs[1].PeriodLo, k.Inputs[1].PeriodHi = 0, 80, 0, 80
	tile(k)
	mustApply(t, manifest, r)
	if got := manifest.Stages[0].Partitions[0].Refs[0]; got.PeriodLo != 0 || got.PeriodHi != 80 || got.Crc != 3 {
		t.Errorf("output %v, want period [0,80)", got)
	}
}

func TestCompactionOfARangeLeavesTheRestOfItsInputs(t *testing.T) {
	manifest := sampleManifest()
	r, k := compaction(manifest, 2, 4)
	for _, in := range k.Inputs {
		in.Lo, in.Hi = 10, 50
	}
	tile(k)
	r.Compactions = append(r.Compactions, proto.CloneOf(k)) // the second finds its inputs gone
	mustApply(t, manifest, r)
	wantRefs(t, manifest, 0, "t@a+0", "w@a+10", "t@b+0", "t@k+0", "t@b+0", "w@b+10", "t@c+0", "t@c+0", "t@e+0")
	refs := manifest.Stages[0].Partitions[0].Refs
	if below, above := refs[2], refs[4]; below.Hi != 10 || above.Lo != 50 || above.Span != mid {
		t.Errorf("an input has left %v and %v, want all its hashes but [10,50)", below, above)
	}
}
