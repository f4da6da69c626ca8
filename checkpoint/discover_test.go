package checkpoint

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// liveManifest returns sampleManifest with a live source of the given splits, owned by group 0.
func liveManifest(splits ...*pb.Split) *pb.Manifest {
	manifest := sampleManifest()
	manifest.Sources = []*pb.Source{{Name: "src", Live: true, Splits: splits}}
	return manifest
}

// discover applies a discovery that was shown the splits of manifest.
func discover(manifest *pb.Manifest, now ...*pb.Split) Found {
	known := proto.Clone(manifest.Sources[0]).(*pb.Source).Splits
	return Discovered(manifest, Listing{Source: "src", Known: known, Now: now}, func() uint32 { return 0 })
}

func ids(splits []*pb.Split) (ids []string) {
	for _, s := range splits {
		ids = append(ids, s.Id)
	}
	return ids
}

func split(id string) *pb.Split { return &pb.Split{Id: id} }

func wantSplits(t *testing.T, manifest *pb.Manifest, want ...string) {
	t.Helper()
	if got := ids(manifest.Sources[0].Splits); !slices.Equal(got, want) {
		t.Errorf("the manifest lists splits %q, want %q", got, want)
	}
}

func TestDiscovered(t *testing.T) {
	manifest := liveManifest(
		&pb.Split{Id: "read", Bounded: true, Ended: true, Rows: 7, Dead: 1, WatermarkUs: 50, HasWatermark: true},
		&pb.Split{Id: "kept", Bounded: true, Ended: true, Rows: 5},
		&pb.Split{Id: "open", Rows: 3, WatermarkUs: 40, HasWatermark: true},
	)
	rows, ofGroup := RowsRead(manifest), RowsOf(manifest)[0]
	recordWatermark(manifest.Sources[0])
	f := discover(manifest, split("kept"), split("open"), &pb.Split{Id: "new", Version: "v", Position: "9", Bytes: 4})
	wantSplits(t, manifest, "kept", "open", "new")
	if !f.Changed || len(f.Added) != 1 || len(f.Missing) != 0 {
		t.Errorf("Discovered returned %+v", f)
	}
	if n := f.Added[0]; n.WatermarkUs != 40 || !n.HasWatermark || n.Position != "9" || n.Version != "v" {
		t.Errorf("the new split is %v; want it to begin at its start, with the watermark of the source", n)
	}
	if RowsRead(manifest) != rows || RowsOf(manifest)[0] != ofGroup || manifest.Sources[0].PastDead != 1 {
		t.Errorf("rows are %d and %d of the group, want %d and %d as before", RowsRead(manifest), RowsOf(manifest)[0], rows, ofGroup)
	}
	if f := discover(manifest, split("kept"), split("open"), &pb.Split{Id: "new", Version: "v"}); f.Changed {
		t.Errorf("the same splits changed the manifest: %+v", f)
	}
}

func TestDiscoveredMissing(t *testing.T) {
	manifest := liveManifest(&pb.Split{Id: "a", Rows: 3}, &pb.Split{Id: "b", Version: "1"})
	f := discover(manifest, &pb.Split{Id: "b", Version: "2"})
	if f.Changed || !slices.Equal(ids(f.Missing), []string{"a", "b"}) {
		t.Errorf("Discovered returned %+v, want a and the old version of b missing", f)
	}
	generation := manifest.Generation
	Abandon(manifest, "src", "b")
	if manifest.Generation != generation+1 {
		t.Error("the job was not restarted, although a group reads the abandoned split")
	}
	discover(manifest, &pb.Split{Id: "b", Version: "2", FollowsGap: true})
	wantSplits(t, manifest, "a", "b")
	source := &plan.Node{Name: "src", Source: &plan.SourceSpec{}}
	if omitted, _ := OmissionsOf(manifest, &plan.Plan{Nodes: []*plan.Node{source}}).From(source); omitted.Gaps != 2 {
		t.Errorf("readers learn of %d gaps, want one for the abandoned split, and one for its successor", omitted.Gaps)
	}
	if b := manifest.Sources[0].Splits[1]; b.Version != "2" || b.Added == 0 {
		t.Errorf("the new version is %v, want an unread split", b)
	}
}

// The backlog of a stream continues in the children of a closed shard.
func TestSuccessorsInheritADeferredWatermark(t *testing.T) {
	parent := &pb.Split{Id: "p", Bounded: true, Ended: true, Rows: 3}
	parent.WatermarkUs, parent.HasWatermark, parent.DeferredUs = 60, true, new(int64(60))
	child := &pb.Split{Id: "child", After: []string{"p"}}
	src := liveManifest(parent, child).Sources[0]
	inheritWatermarks(src)
	if watermark := SourceWatermark(src); watermark != base.NoTime || child.GetDeferredUs() != 60 {
		t.Errorf("the watermark is %d and the child is %v, want only a deferred watermark of 60", watermark, child)
	}
	if !hasInheritedSince(child, &pb.ReportSplit{}) {
		t.Error("an earlier report would remove the deferred watermark")
	}
	if hasInheritedSince(child, &pb.ReportSplit{WatermarkUs: 60, HasWatermark: true}) {
		t.Error("the deferred watermark would outlast the backlog")
	}
}

// The children of a shard appear after the shard has ended, and continue where it ended.
func TestDiscoveredSuccessors(t *testing.T) {
	parent := &pb.Split{Id: "p", Rows: 3, WatermarkUs: 60, HasWatermark: true}
	other := &pb.Split{Id: "o", Rows: 9, WatermarkUs: 90, HasWatermark: true}
	manifest := liveManifest(parent, other)
	src := manifest.Sources[0]
	known := proto.CloneOf(src).Splits
	parent.Ended = true
	if watermark := SourceWatermark(src); watermark != 60 {
		t.Errorf("the watermark is %d, want 60 until the successors of the ended shard are known", watermark)
	}
	// A discovery that began before the shard ended does not settle it.
	Discovered(manifest, Listing{Source: "src", Known: known, Now: []*pb.Split{split("o")}}, func() uint32 { return 0 })
	wantSplits(t, manifest, "p", "o")

	discover(manifest, split("o"), &pb.Split{Id: "child", After: []string{"p", "long gone"}},
		&pb.Split{Id: "grandchild", After: []string{"child"}})
	wantSplits(t, manifest, "o", "child", "grandchild")
	child, grandchild := src.Splits[1], src.Splits[2]
	if len(child.After) != 0 || child.WatermarkUs != 60 || len(grandchild.After) != 1 {
		t.Errorf("child %v and grandchild %v; want the child open at 60, and the grandchild waiting", child, grandchild)
	}
	child.Rows, child.WatermarkUs, child.Ended = 1, 80, true
	inheritWatermarks(src)
	if len(grandchild.After) != 0 || grandchild.WatermarkUs != 80 {
		t.Errorf("the grandchild is %v, want it open at 80", grandchild)
	}
}

// A discovery may settle the last split that holds event time back. No snapshot follows it, so it has to let
// the windows fire itself.
func TestDiscoveryLetsWatermarkGo(t *testing.T) {
	for name, now := range map[string][]*pb.Split{
		"listed": {split("other"), split("last")},
		"gone":   {split("other")},
	} {
		manifest := liveManifest(&pb.Split{Id: "other", WatermarkUs: 90, HasWatermark: true},
			&pb.Split{Id: "last", Ended: true, WatermarkUs: 40, HasWatermark: true})
		src := manifest.Sources[0]
		src.WatermarkUs, src.HasWatermark = 40, true
		discover(manifest, now...)
		if watermark := SourceWatermark(src); watermark != 90 {
			t.Errorf("%s: the watermark is %d, want 90", name, watermark)
		}
	}
	manifest := liveManifest(&pb.Split{Id: "ended", Bounded: true, Ended: true, WatermarkUs: 90, HasWatermark: true},
		&pb.Split{Id: "lost", WatermarkUs: 50, HasWatermark: true})
	recordWatermark(manifest.Sources[0])
	Abandon(manifest, "src", "lost")
	if watermark := SourceWatermark(manifest.Sources[0]); watermark != 90 {
		t.Errorf("the watermark is %d after the loss of a split, want 90", watermark)
	}
}

// A hundred files end in any order, and a hundred partitions wait for the last of them. An empty
// file has no watermark, and must not keep them from adopting the other files' watermark.
func TestManyPredecessors(t *testing.T) {
	const n = 100
	seam := &pb.Split{Id: "seam", Bounded: true}
	manifest := liveManifest(seam)
	src := manifest.Sources[0]
	for i := range n {
		seam.After = append(seam.After, fmt.Sprint("file", i))
		src.Splits = append(src.Splits, &pb.Split{Id: fmt.Sprint("file", i), Bounded: true},
			&pb.Split{Id: fmt.Sprint("partition", i), After: []string{"seam"}})
	}
	for k, i := range rand.New(rand.NewPCG(1, 1)).Perm(n) {
		if len(seam.After) != n-k {
			t.Fatalf("the seam waits for %d files when %d are left", len(seam.After), n-k)
		}
		file := src.Splits[1+2*i]
		file.Ended = true
		if i%10 != 0 {
			file.Rows, file.WatermarkUs, file.HasWatermark = 1, int64(1000+i), true
		}
		inheritWatermarks(src)
	}
	if len(seam.After) != 0 || !seam.HasWatermark || seam.WatermarkUs < 1000 {
		t.Errorf("the seam is %v, want it open with the watermark of a file", seam)
	}
	seam.Ended = true
	inheritWatermarks(src)
	for _, s := range src.Splits {
		if s.Id[0] == 'p' && (len(s.After) != 0 || s.WatermarkUs != seam.WatermarkUs) {
			t.Fatalf("%v is not open at the watermark of the seam, %d", s, seam.WatermarkUs)
		}
	}
}

func TestWatermarkOfLiveSource(t *testing.T) {
	a := &pb.Split{Id: "a", Bounded: true, WatermarkUs: 10, HasWatermark: true}
	b := &pb.Split{Id: "b", Bounded: true, WatermarkUs: 20, HasWatermark: true}
	src := &pb.Source{Live: true, Splits: []*pb.Split{a, b}}
	want := func(why string, watermark base.Time) {
		t.Helper()
		recordWatermark(src)
		if got := SourceWatermark(src); got != watermark {
			t.Errorf("%s: the watermark is %d, want %d", why, got, watermark)
		}
	}
	want("both open", 10)
	b.Ended = true
	want("one has ended", 10)
	a.Ended = true
	want("all have ended, and more may come", 20)
	src.Splits = nil
	want("none is listed", 20)
	src.WatermarkUs, src.HasWatermark = 0, false
	want("nothing was ever read", base.NoTime)
}

// A worker learns of new and of removed splits after it has been asked for a snapshot.
func TestApplyAcrossDiscovery(t *testing.T) {
	manifest, r := sampleManifest(), sampleReport()
	src := manifest.Sources[0]
	src.Live = true
	src.Splits[1].Ended = true // b
	discover(manifest, split(src.Splits[0].Id), split("c"))
	wantSplits(t, manifest, "a", "c")
	if out := Apply(manifest, r); out.Reason != Applied {
		t.Fatalf("a report from before the discovery: %v", out)
	}
	wantSplits(t, manifest, "a", "c")
	if c := src.Splits[1]; c.Joined || c.Rows != 0 {
		t.Errorf("split c was changed by a report that does not contain it: %v", c)
	}
	next := func(splits ...*pb.ReportSplit) ApplyOutcome {
		r := proto.Clone(sampleReport()).(*pb.Report)
		r.Snapshot = manifest.Epoch + 1
		r.Splits = append(r.Splits[:1], splits...)
		r.Outputs, r.DeadSections, r.Objects, r.Partitions[0].Refs = nil, nil, nil, nil
		return Apply(manifest, r)
	}
	if out := next(&pb.ReportSplit{Source: "src", Id: "c", Rows: 2, Added: 1}); out.Reason != Applied {
		t.Fatalf("the first report with the new split: %v", out)
	}
	if out := next(); out.Reason != BadLayout {
		t.Errorf("a later report without it: %v, want %v", out, BadLayout)
	}
	// A file of the same name as an earlier one that has ended is a new split.
	src.Splits[1].Ended = true
	discover(manifest, split("a"))
	discover(manifest, split("a"), split("c"))
	if out := next(&pb.ReportSplit{Source: "src", Id: "c", Rows: 2, Ended: true, Added: 1}); out.Reason != Applied {
		t.Errorf("a report of the earlier split: %v", out)
	}
	if c := src.Splits[1]; c.Ended || c.Rows != 0 {
		t.Errorf("a report of an earlier split changed the new one: %v", c)
	}
}
