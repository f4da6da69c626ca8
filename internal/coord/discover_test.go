package coord

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// discover passes the splits that exist now to the machine.
func (r *rig) discover(ids ...string) {
	l := checkpoint.ListingOf(r.m.manifest, proto.Clone(r.m.manifest.Sources[0]).(*pb.Source))
	for _, id := range ids {
		l.Now = append(l.Now, &pb.Split{Id: id, Bounded: true})
	}
	r.m.Discovered(r.now, l)
	r.act(true)
}

func newLiveRig(t *testing.T) *rig {
	r := newRig(t)
	r.m.manifest.Sources[0].Live = true
	r.register()
	r.want("assign gen=1")
	return r
}

func TestMachineDiscovery(t *testing.T) {
	r := newLiveRig(t)
	r.discover("a")
	r.want() // nothing new, so nothing is committed
	r.progress(&pb.Progress{Rows: 10})
	r.wait(time.Second)
	r.want("snapshot 1 gen=1")
	// All groups must agree on the splits at the barrier, so the new one waits for the checkpoint.
	r.discover("a", "b")
	r.want()
	r.report(r.fit(1, 10))
	r.want("commit epoch=1 floor=2 gen=1", "committed epoch=1")
	if b := r.m.manifest.Sources[0].Splits[1]; b.Id != "b" || b.Group != 0 || b.Ended {
		t.Errorf("the new split is %v", b)
	}
	// The rows of a split that has left the manifest still count as committed.
	r.progress(&pb.Progress{Rows: 12})
	r.wait(time.Second)
	x := r.fit(2, 12)
	x.Splits[0].Ended = true
	x.Splits = append(x.Splits, &pb.ReportSplit{Source: "src", Id: "b", Added: 1})
	r.report(x)
	r.discover("b")
	r.want("snapshot 2 gen=1", "commit epoch=2 floor=3 gen=1", "committed epoch=2",
		"commit epoch=2 floor=3 gen=1", "committed epoch=2")
	r.progress(&pb.Progress{Rows: 12})
	r.wait(time.Hour)
	r.want()
}

func TestMachineMissingSplit(t *testing.T) {
	r := newLiveRig(t)
	r.m.manifest.Described = []*pb.Described{{Name: "src", Owner: "orders"}} // as if an edit had added the source
	r.discover()
	r.want() // its reader may be about to report that it has read everything
	r.wait(missingTimeout)
	r.discover("a")
	r.discover()
	r.want()
	r.wait(missingTimeout)
	r.discover()
	r.want("stop", "end finished=false")
	if err := r.end.Err; base.KindOf(err) != base.Invalid ||
		!strings.Contains(err.Error(), `split "a" of source "orders"`) || !strings.Contains(err.Error(), "on_loss") {
		t.Errorf("the job ended with %v; want the name of the split and the way to continue", err)
	}

	r = newLiveRig(t)
	r.m.set.SkipLost = map[string]bool{"src": true}
	r.discover("b")
	r.want("commit epoch=0 floor=1 gen=1", "committed epoch=0")
	r.wait(missingTimeout)
	r.discover("b")
	r.want("commit epoch=0 floor=1 gen=2", "assign gen=2")
	if all := r.m.manifest.Sources[0].Splits; len(all) != 1 || all[0].Id != "b" {
		t.Errorf("the manifest lists %v, want b alone", all)
	}
}

// An archive is kept until a manifest names it, however many snapshots are committed in between. One that comes
// too late, because another has taken its place, is deleted.
func TestMachineArchive(t *testing.T) {
	r := newLiveRig(t)
	store := &checkpoint.Store{Bucket: mem.New(), Paths: checkpoint.NewPaths("job"), Clock: clock.Real()}
	archive := func(n uint64) checkpoint.Listing {
		t.Helper()
		src := r.m.manifest.Sources[0]
		l := checkpoint.ListingOf(r.m.manifest, src)
		l.Archives, l.Now = true, src.Splits
		var err error
		if l.Archive, err = store.WriteArchive(t.Context(), r.m.manifest, l, n); err != nil {
			t.Fatal(err)
		}
		return l
	}
	snapshot := func(n uint64, ended bool) {
		t.Helper()
		r.progress(&pb.Progress{Rows: int64(n)})
		r.wait(time.Second)
		x := r.fit(n, int64(n))
		x.Splits[0].Ended = ended
		r.report(x)
		r.log = nil
	}
	snapshot(1, true)
	n := r.m.reserve("src")
	first, second := archive(n), archive(n)
	if again := r.m.reserve("src"); again != 0 {
		t.Errorf("the number %d is given out while no manifest names the archive of the last one", again)
	}
	snapshot(2, true)
	snapshot(3, true)
	if r.m.manifest.Floor != 2 {
		t.Errorf("the floor is %d, want 2 while an archive of that number is on its way", r.m.manifest.Floor)
	}
	r.m.Discovered(r.now, first)
	r.act(true)
	r.want("commit epoch=3 floor=4 gen=1", "committed epoch=3")
	if src := r.m.manifest.Sources[0]; len(src.Splits) != 0 || src.PastRows != 3 || src.Archive.GetIds().GetRows() != 1 {
		t.Errorf("the source is %v, want its split in the archive", src)
	}
	late := second.Archive.Key()
	r.m.Discovered(r.now, second)
	r.act(true)
	r.discover("b")
	if !slices.Contains(r.log, "delete "+late[strings.LastIndexByte(late, '-')+1:]) || len(r.m.manifest.Objects) != 1 {
		t.Errorf("the late archive %s is not deleted: %q", late, r.log)
	}
}
