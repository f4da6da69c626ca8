package checkpoint

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// logged is a job of two groups, which both change a view at each checkpoint.
type logged struct {
	t        *testing.T
	manifest *pb.Manifest
	history  time.Duration
	now      time.Duration
}

func newLogged(t *testing.T, history time.Duration) *logged {
	j := &logged{t: t, manifest: twoGroups(), history: history}
	j.manifest.Tables = []*pb.Table{{Name: "t", Kind: ViewKind, Stage: 1}}
	j.commit()
	return j
}

func (j *logged) log() *pb.ViewLog { return ViewLogOf(j.manifest, "t") }

func (j *logged) commit() {
	j.now += time.Second
	j.manifest.CommittedUs = j.now.Microseconds()
	commitViewLogs(j.manifest)
}

// checkpoint commits a checkpoint, with the merge that is due. edit may be nil.
func (j *logged) checkpoint(edit func(a, b *pb.Report)) {
	j.t.Helper()
	a, b := nextReports(j.manifest)
	for _, r := range []*pb.Report{a, b} {
		if j.history > 0 {
			changes := []*pb.Section{{Length: 1}}
			r.Logs = []*pb.ReportLog{{Table: "t", HistoryUs: j.history.Microseconds(), Sections: changes}}
		}
	}
	if first, count := NextLogMerge(j.log()); count > 0 {
		a.LogMerges = mergeOf(first, count)
	}
	if edit != nil {
		edit(a, b)
	}
	if out, err := Apply(j.manifest, a, b), Validate(j.manifest); out.Reason != Applied || err != nil {
		j.t.Fatal(out, err)
	}
	j.commit()
}

func mergeOf(first, count int) []*pb.LogMerge {
	return []*pb.LogMerge{{Table: "t", First: uint32(first), Count: uint32(count), Result: &pb.Section{Length: 1}}}
}

func partial(_, b *pb.Report) { b.Partial = true }

// want checks the beginning of the log, and the checkpoints of the pieces that readers get.
func (j *logged) want(since uint64, pieces string) {
	j.t.Helper()
	var got []string
	for _, p := range WholePieces(j.log()) {
		got = append(got, fmt.Sprintf("%d-%d", p.First, p.Last))
	}
	if j.log().Since != since || strings.Join(got, " ") != pieces {
		j.t.Errorf("the log begins after %d, and has %q; want %d and %q", j.log().Since, got, since, pieces)
	}
}

func TestLogShowsWholeTransactions(t *testing.T) {
	j := newLogged(t, time.Hour)
	j.checkpoint(nil)
	j.checkpoint(partial)
	j.want(0, "1-1 1-1")
	if got := WholeEpoch(j.manifest); got != 1 {
		t.Errorf("inside a transaction, readers get checkpoint %d, want 1", got)
	}
	j.checkpoint(nil)
	j.want(0, "1-1 1-1 3-3 3-3 3-3 3-3")
	if last, us := LastChange(j.log()); last != 3 || us != j.manifest.CommittedUs {
		t.Errorf("the last change is in checkpoint %d at %d, want 3 at %d", last, us, j.manifest.CommittedUs)
	}
}

func TestHistoryBeginsWhenTheViewIsBuilt(t *testing.T) {
	j := newLogged(t, time.Hour)
	j.manifest.Results = []*pb.Result{{Rows: &pb.HeldRows{}}}
	j.checkpoint(partial)
	j.checkpoint(nil)
	j.want(2, "")
	if got := j.log().SinceUs; got != j.manifest.CommittedUs {
		t.Errorf("the history begins at %d, want %d", got, j.manifest.CommittedUs)
	}
	j.checkpoint(nil)
	j.want(2, "3-3 3-3")
}

func TestLogWithoutHistoryOnlyTellsTheLastChange(t *testing.T) {
	j := newLogged(t, 0)
	j.checkpoint(nil)
	j.checkpoint(func(a, b *pb.Report) { a.Partitions[0].Refs, b.Partitions[0].Refs = nil, nil })
	j.want(1, "")

	// The first part of this transaction is not logged, so its second part is of no use.
	j.checkpoint(partial)
	j.want(1, "")
	j.history = time.Hour
	j.checkpoint(nil)
	j.want(4, "")
	j.checkpoint(nil)
	j.want(4, "5-5 5-5")
}

func TestLogStaysShortAndExpires(t *testing.T) {
	j := newLogged(t, 200*time.Second)
	for range 600 {
		j.checkpoint(nil)
		for _, p := range Partitions(j.manifest) {
			p.Refs = nil // as if compactions had replaced them
		}
	}
	l := j.log()
	if kept := time.Duration(j.manifest.Epoch-l.Since) * time.Second; kept < j.history || kept > j.history*5/4 {
		t.Errorf("the log has the changes of %v, want a little more than %v", kept, j.history)
	}
	if len(l.Pieces) > 50 || len(j.manifest.Objects) > 50 {
		t.Errorf("the log has %d pieces, and the job %d objects", len(l.Pieces), len(j.manifest.Objects))
	}
	next := l.Since + 1
	for _, p := range l.Pieces {
		if p.First > next {
			t.Fatalf("no piece has checkpoint %d", next)
		}
		next = p.Last + 1
	}
}

func TestChangesFromTheFutureAreRedated(t *testing.T) {
	for started, want := range map[time.Duration]time.Duration{0: 11 * time.Second, time.Minute: time.Hour} {
		j := newLogged(t, 24*time.Hour)
		j.manifest.StartedUs = started.Microseconds() // a clock before that is not believed
		j.now = time.Hour - time.Second
		j.checkpoint(nil)
		j.now = 10 * time.Second
		j.checkpoint(nil)
		for _, p := range j.log().Pieces {
			if p.FirstUs != want.Microseconds() || p.LastUs != p.FirstUs {
				t.Errorf("in a run that began at %s, a piece is %v, want it at %s", started, p, want)
			}
		}
	}
}

func TestLogTimesNeverFall(t *testing.T) {
	j := newLogged(t, time.Hour)
	j.now = time.Minute
	j.checkpoint(nil)
	j.now = 0 // another leader, whose clock is behind
	j.checkpoint(nil)
	if pieces := j.log().Pieces; pieces[2].FirstUs < pieces[1].LastUs {
		t.Errorf("the pieces are %v", pieces)
	}
}

func TestLogEndsWithTheRowsOfItsView(t *testing.T) {
	j := newLogged(t, time.Hour)
	j.checkpoint(nil)
	same := Change{Stages: j.manifest.Stages, Tables: j.manifest.Tables, Kept: map[string]bool{"t": true}}
	emptied := Change{Stages: twoGroups().Stages, Tables: j.manifest.Tables}
	for name, c := range map[string]struct {
		next      *pb.Manifest
		continues bool
	}{
		"a new plan keeps the rows": {Changed(j.manifest, same), true},
		"a new plan drops the rows": {Changed(j.manifest, emptied), false},
		"a restore or clone":        {withoutCommit(j.manifest), false},
	} {
		if continues := ViewLogOf(c.next, "t") != nil; continues != c.continues {
			t.Errorf("%s: the log continues: %t", name, continues)
		}
	}
}

func TestSavepointKeepsNoHistory(t *testing.T) {
	j := newLogged(t, time.Hour)
	j.checkpoint(func(a, b *pb.Report) { a.Partitions[0].Refs = nil })
	kept := withoutHistory(j.manifest)
	if l := ViewLogOf(kept, "t"); len(kept.Objects) != 1 || len(l.Pieces) != 0 || l.Since != 1 {
		t.Errorf("the copy has the objects %v and the log %v", kept.Objects, l)
	}
	AddPin(j.manifest, pb.PinKind_SAVEPOINT, "id", "name", time.Time{})
	pinned := j.manifest.Pins[0].Objects
	if len(pinned) != 1 || j.manifest.Objects[pinned[0]].Key != kept.Objects[0].Key {
		t.Errorf("the savepoint holds the objects %v, want only the one with state", pinned)
	}
}

func TestImpossibleLogMergesAreRefused(t *testing.T) {
	j := newLogged(t, time.Hour)
	j.checkpoint(nil)
	j.checkpoint(partial)
	for name, c := range map[string]struct{ report, first, count int }{
		"beyond the end":         {0, 3, 2},
		"whole with open pieces": {0, 1, 2},
		"not by the first group": {1, 0, 2},
		"of no piece":            {0, 0, 0},
	} {
		a, b := nextReports(j.manifest)
		reports := []*pb.Report{a, b}
		reports[c.report].LogMerges = mergeOf(c.first, c.count)
		if out := Apply(j.manifest, reports...); out.Reason != BadContent {
			t.Errorf("%s: got %v", name, out)
		}
	}
}
