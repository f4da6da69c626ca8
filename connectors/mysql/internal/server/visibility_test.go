package server

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestCommitWait(t *testing.T) {
	tier.Integration(t)
	end := Offset{"binlog.000002", 900}
	at := func(offset Offset) commitStatus { return commitStatus{end: end, groups: "7", offset: offset} }
	level, behind := at(end), at(Offset{end.File, 800})
	waiting := level
	waiting.awaitsReplica = true
	committed := waiting
	committed.groups = "8"

	// The statuses are half of stillTime apart, and the wait must end with the last one.
	for _, c := range []struct {
		name           string
		isPastRotation bool
		statuses       []commitStatus
	}{
		{"level", true, []commitStatus{level}},
		{"a later commit", true, []commitStatus{at(Offset{end.File, 1000})}},
		{"a pending commit", true, []commitStatus{behind, level}},
		{"the offset of an old snapshot", true, []commitStatus{at(Offset{"binlog.000001", 5000}), level}},
		{"another rotation", true, []commitStatus{at(Offset{"binlog.000003", 900}), level}},
		{"a wait for a replica", true, []commitStatus{waiting, waiting, waiting, waiting, level}},
		{"the next group waits for a replica", true, []commitStatus{waiting, committed}},
		{"a new file", false, []commitStatus{level, level, level}},
		{"a new file, whose group commits", false, []commitStatus{level, committed}},
		{"an offset that has moved back", true, []commitStatus{waiting, waiting, behind, behind}},
	} {
		w, now := commitWait{first: c.statuses[0], isPastRotation: c.isPastRotation}, time.Unix(1, 0)
		for i, s := range c.statuses {
			if got, want := w.isOver(s, now), i == len(c.statuses)-1; got != want {
				t.Errorf("%s: isOver of status %d is %t, want %t", c.name, i, got, want)
			}
			now = now.Add(stillTime / 2)
		}
	}
}
