package checkpoint

import (
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

func TestViewsShowWholeTransactions(t *testing.T) {
	checkWholeTransactions(t, &pb.Table{Name: "t", Kind: ViewKind, Stage: 1})
}

func TestIndexesShowWholeTransactions(t *testing.T) {
	checkWholeTransactions(t, &pb.Table{Name: "t", Kind: IndexKind, Stage: 1})
}

func TestSharedGroupsShowWholeTransactions(t *testing.T) {
	groups := &pb.Table{Name: "t", Kind: "groups", Stage: 1}
	view := &pb.Table{Name: "v", Kind: ViewKind, Stage: 1, Groups: &pb.SharedGroups{Table: groups}}
	checkWholeTransactions(t, groups, view)
}

func checkWholeTransactions(t *testing.T, tables ...*pb.Table) {
	manifest := twoGroups()
	manifest.Tables = tables
	commit := func(partial bool) (packs []string) {
		t.Helper()
		a, b := nextReports(manifest)
		b.Partial = partial
		mustApply(t, manifest, a, b)
		partitions, err := ViewPartitions(manifest, 1)
		if err != nil || len(partitions) != 2 {
			t.Fatalf("readers get %d partitions: %v", len(partitions), err)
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
	changed := Changed(manifest, Change{Stages: manifest.Stages, Tables: manifest.Tables})
	if _, err := ViewPartitions(changed, 1); err == nil || base.KindOf(err) != base.Retry {
		t.Errorf("after an upgrade inside a transaction: got %v, want an error of kind Retry", err)
	}
	if packs := commit(false); len(packs) != 2 || objectSet(manifest)[whole[0]] {
		t.Errorf("after the transaction, readers get %q, and the manifest has %v", packs, manifest.Objects)
	}
}
