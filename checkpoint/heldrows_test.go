package checkpoint

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestViewsShowWholeTransactions(t *testing.T) {
	checkWholeTransactions(t, &pb.Table{Name: "t", Operator: "v", Kind: ViewKind, Stage: 1})
}

func TestIndexesShowWholeTransactions(t *testing.T) {
	checkWholeTransactions(t, &pb.Table{Name: "t", Operator: "i", Kind: IndexKind, Stage: 1})
}

func TestSharedGroupsShowWholeTransactions(t *testing.T) {
	groups := &pb.Table{Name: "t", Kind: "groups", Stage: 1}
	view := &pb.Table{Name: "v", Operator: "v", Kind: ViewKind, Stage: 1, Groups: &pb.SharedGroups{Table: groups}}
	checkWholeTransactions(t, groups, view)
}

func checkWholeTransactions(t *testing.T, tables ...*pb.Table) {
	manifest := twoGroups()
	manifest.Tables = tables
	manifest.Results = []*pb.Result{{Operator: "v", Indexes: []string{"i"}}}
	commit := func(partial bool) (packs []string) {
		t.Helper()
		a, b := nextReports(manifest)
		b.Partial = partial
		mustApply(t, manifest, a, b)
		partitions := manifest.Stages[0].Partitions
		if held := heldStages(manifest); held != nil {
			partitions = held[0].Partitions
		}
		for _, r := range partitions[0].Refs {
			packs = append(packs, manifest.Objects[r.Object].Key)
		}
		return packs
	}
	if packs := commit(true); packs != nil {
		t.Errorf("before the end of the first transaction, readers get %q", packs)
	}
	whole := commit(false)
	commit(true)
	manifest.Stages[0].Partitions[0].Refs = nil // as if a compaction had replaced them
	if packs := commit(true); len(whole) != 2 || !slices.Equal(packs, whole) {
		t.Errorf("inside a transaction, readers get %q, want the two packs %q", packs, whole)
	}
	kept := map[string]bool{"t": true, "v": true}
	manifest = Changed(manifest, Change{Sources: manifest.Sources, Stages: manifest.Stages, Tables: tables, Kept: kept})
	if packs := commit(true); !slices.Equal(packs, whole) {
		t.Errorf("after an edit inside a transaction, readers get %q, want %q", packs, whole)
	}
	if packs := commit(false); len(packs) != 3 || objectSet(manifest)[whole[0]] {
		t.Errorf("after the transaction, readers get %q, and the manifest has %v", packs, manifest.Objects)
	}
}

// copyOf marks a checkpoint as a part of the copy of the source "src", which some operators read.
func copyOf(operators ...string) func(a, b *pb.Report) {
	return func(a, _ *pb.Report) { a.Copies = []*pb.ReportCopy{{Source: "src", Operators: operators}} }
}

func TestACopyHoldsOnlyItsReaders(t *testing.T) {
	j := newLogged(t, time.Hour)
	j.manifest.Tables = []*pb.Table{
		{Name: "t", Operator: "reader", Kind: ViewKind, Stage: 1},
		{Name: "u", Operator: "other", Kind: ViewKind, Stage: 1},
	}
	j.manifest.Results = []*pb.Result{{Operator: "reader"}, {Operator: "other"}}
	for i, step := range []struct {
		edit func(a, b *pb.Report)
		want string // for each view, its state and the checkpoint that it shows
	}{
		{nil, "serving 1, serving 1"},
		{copyOf("reader"), "building 1, serving 2"},
		{copyOf("reader"), "building 1, serving 3"},
		{partial, "building 1, serving 3"},
		{nil, "serving 5, serving 5"},
	} {
		j.checkpoint(step.edit)
		var views []string
		for _, r := range j.manifest.Results {
			shown := j.manifest.Epoch
			if r.Rows != nil {
				shown = r.Rows.Epoch
			}
			views = append(views, fmt.Sprintf("%s %d", SummarizeResult(j.manifest, r).State, shown))
		}
		if got := strings.Join(views, ", "); got != step.want {
			t.Errorf("checkpoint %d: got %s, want %s", i+1, got, step.want)
		}
	}
	j.want(0, "1-1 1-1"+strings.Repeat(" 5-5", 8))
	if l := j.log(); HasSkipped(l, 1) || !HasSkipped(l, 2) || !HasSkipped(l, 3) || HasSkipped(l, 5) {
		t.Errorf("the log has skipped %v, want checkpoints 2 and 3", l.Skipped)
	}
}

func TestACopyHoldsTheOutputsAndFailuresOfItsReaders(t *testing.T) {
	manifest := twoGroups()
	for _, sink := range []string{"reader", "other"} {
		Replace(manifest, sink, []byte("schema"), true)
	}
	for _, isCopying := range []bool{true, false} {
		a, b := nextReports(manifest)
		if isCopying {
			copyOf("reader")(a, b)
		}
		for _, o := range manifest.Outputs {
			if o.JobWide && !o.Closed {
				key := &pb.OutputKey{Sink: o.Sink, Range: o.Range, Number: o.Number}
				a.Outputs = append(a.Outputs, &pb.ReportOutput{Key: key, JobWide: true, Close: true})
				failures := &pb.FailingRows{Changes: []*pb.FailureCause{{Rows: 1}}}
				a.Operators = append(a.Operators, &pb.OperatorCounts{Name: o.Sink, Failures: failures})
			}
		}
		mustApply(t, manifest, a, b)
		for _, o := range manifest.Outputs[:2] {
			failing, _ := Failing(OperatorOf(manifest, o.Sink))
			if isHeld := isCopying && o.Sink == "reader"; o.Closed == isHeld || (failing == 0) != isHeld {
				t.Errorf("copying %v: sink %s has %d failing rows, and the output %v", isCopying, o.Sink, failing, o)
			}
		}
	}
	if got := FailingRows(manifest); got != 3 {
		t.Errorf("after the copy, %d rows fail, want 3", got)
	}
}

func TestHeldViewsOfAnOlderFormatAreRefused(t *testing.T) {
	manifest := twoGroups()
	manifest.Format = heldRowsFormat - 1
	manifest.Transaction = &pb.OpenTransaction{}
	body, err := marshalChunk(manifest)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := DecodeManifest(WithFormat(withHeader([][]byte{body.marshaled}), manifest.Format)); !isObsolete(err) {
		t.Errorf("got %v, want the error for an obsolete format", err)
	}
}
