package deadletter

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// consolidate runs Consolidate over sections that each claim the given number of changes. It returns the
// sum for each letter, and the number of parts.
func consolidate(t *testing.T, sections []Changes, claimed int64) (sums map[string]int64, parts uint32, err error) {
	const index = 3
	manifest := &pb.Manifest{DeadSections: []*pb.DeadSection{{Snapshot: 7, Section: &pb.Section{Offset: -1}}}}
	for i := range sections {
		section := &pb.Section{Offset: int64(i), Rows: claimed}
		manifest.DeadSections = append(manifest.DeadSections,
			&pb.DeadSection{Snapshot: 7, Index: index, Changes: true, Section: section})
	}
	read := func(s *pb.Section) ([]byte, error) { return sections[s.Offset], nil }
	sums = map[string]int64{}
	err = Consolidate(manifest, manifest.DeadSections[1], read, func(p Part) error {
		if size := len(p.Failed) + len(p.Repaired); p.Index != index+parts || size > partBytes+1<<20 {
			t.Errorf("part %d has the index %d and %d bytes", parts, p.Index, size)
		}
		parts++
		for line := range bytes.Lines(p.Failed) {
			sums[string(line)]++
		}
		for line := range bytes.Lines(p.Repaired) {
			sums[string(line)]--
		}
		return nil
	})
	return sums, parts, err
}

func TestConsolidateSumsChangesInAnyNumberOfPasses(t *testing.T) {
	r, want := rand.New(rand.NewPCG(1, 2)), map[string]int64{}
	sections := make([]Changes, 5)
	for range 1000 {
		letter, count, i := fmt.Sprintf("{%d}\n", r.IntN(200)), int64(r.IntN(5)-2), r.IntN(len(sections))
		sections[i] = sections[i].Add(count, letter)
		want[letter] += count
	}
	maps.DeleteFunc(want, func(_ string, sum int64) bool { return sum == 0 })
	for _, claimed := range []int64{200, changesInPass} {
		if got, _, err := consolidate(t, sections, claimed); err != nil || !maps.Equal(got, want) {
			t.Errorf("with %d changes in a section: got %v, %v, want %v", claimed, got, err, want)
		}
	}
}

func TestConsolidateBoundsItsParts(t *testing.T) {
	letter := strings.Repeat("x", 1<<20-1) + "\n"
	sums, parts, err := consolidate(t, []Changes{Changes{}.Add(20, letter)}, 1)
	if err != nil || parts != 2 || sums[letter] != 20 {
		t.Errorf("got %d copies in %d parts, %v; want 20 in 2", sums[letter], parts, err)
	}
}

func TestConsolidateRefusesMalformedChanges(t *testing.T) {
	if _, _, err := consolidate(t, []Changes{Changes("{}\n")}, 1); base.KindOf(err) != base.Corrupt {
		t.Errorf("got the error %v, want Corrupt", err)
	}
}
