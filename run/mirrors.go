package run

import (
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/worker"
)

// MirrorResult counts the tables of a mirror by their states.
type MirrorResult struct {
	Name      string
	Following int
	Copying   int // for the first time, or again
	SetAside  int
	Dropped   int
	Rows      int64 // copied rows and changes, since the job's first start

	census string
}

func mirrorResultOf(m mirrors.Mirror) MirrorResult {
	return MirrorResult{
		Name:      m.Name,
		Following: m.Counts[mirrors.Following],
		Copying:   m.Counts[mirrors.Copying] + m.Counts[mirrors.CopyingAgain],
		SetAside:  m.Counts[mirrors.SetAside],
		Dropped:   m.Counts[mirrors.Dropped],
		Rows:      m.Rows,
		census:    m.Census(),
	}
}

// String returns a sentence for the summary of a run.
func (m MirrorResult) String() string { return fmt.Sprintf("Mirror %q has %s.", m.Name, m.census) }

// tableProgress returns the part of the progress line for the tables of all mirrors, and the
// fraction of them that has been copied.
func tableProgress(st worker.Stats) (text string, done float64) {
	following, active, setAside := 0, 0, 0
	var furthest *mirrors.Table
	for _, m := range mirrors.Describe(st.Mirrors, st.Manifest, nil) {
		following += m.Counts[mirrors.Following]
		setAside += m.Counts[mirrors.SetAside]
		for _, t := range m.Tables {
			if t.Done == nil {
				continue
			}
			active++
			done += min(*t.Done, 1)
			if furthest == nil || *t.Done > *furthest.Done {
				furthest = &t
			}
		}
	}
	active += following
	parts := []string{fmt.Sprintf("%d/%d tables copied", following, active)}
	if setAside > 0 {
		parts = append(parts, fmt.Sprintf("%d set aside", setAside))
	}
	if furthest != nil {
		parts = append(parts, furthest.Name+" "+furthest.Activity())
	}
	return strings.Join(parts, ", "), (done + float64(following)) / float64(max(1, active))
}
