package verify

import (
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
)

func TestTableThatNoCopyRepairs(t *testing.T) {
	j := &Job{Store: &checkpoint.Store{Clock: clock.Real()}}
	record := &mirrors.Verified{Tables: map[string]mirrors.Progress{}}
	var copies []int
	for i, differing := range []int{3, 3, 3, 5, 3, 6, 3, 3, 0, 1} {
		r := Result{Verdict: Equal, Differing: differing, findings: findings{needsCopy: true}}
		repairs := differing > 0 && isWorthRepairing(r, mirrors.Pass{}, record.Tables[""].Verification)
		if repairs {
			copies = append(copies, i)
		}
		j.endPass(record, mirrors.Pass{Differing: differing, Repairs: repairs}, r)
	}
	if want := []int{0, 5, 9}; !slices.Equal(copies, want) {
		t.Errorf("the passes %v copy the table, want %v", copies, want)
	}
}
