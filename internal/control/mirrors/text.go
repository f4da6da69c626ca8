package mirrors

import (
	"fmt"
	"math"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// Census counts the tables by state, as in "30 tables: 1 set aside, 29 following".
func (m Mirror) Census() string {
	var parts []string
	total := 0
	for _, state := range states {
		if n := m.Counts[state]; n > 0 {
			parts = append(parts, humanize.Comma(int64(n))+" "+string(state))
			total += n
		}
	}
	if total == 0 {
		return "no tables"
	}
	return tables(total) + ": " + strings.Join(parts, ", ")
}

func tables(n int) string { return humanize.Comma(int64(n)) + " " + english.PluralWord(n, "table", "") }

// Activity returns the state with the progress of a copy, as in "copying 40 %".
func (t Table) Activity() string {
	if t.Done == nil {
		return string(t.State)
	}
	// The fraction comes from the server's estimate, so it may reach 1 before the copy is complete.
	return fmt.Sprintf("%s %.0f %%", t.State, min(99, math.Floor(100**t.Done)))
}

// Note describes a verification that has not found the table equal. It is empty otherwise, and if v
// is nil.
func (v *Verification) Note() string {
	switch {
	case v == nil, v.Problem == "" && v.Differing == 0:
		return ""
	case v.Problem != "":
		return "it could not be verified: " + v.Problem
	}
	text := "the last verification found " + english.Plural(v.Differing, "row that differs", "rows that differ")
	if v.Repairing {
		return text + ", and has requested a repair"
	}
	return text + "; sabot verify shows and repairs such rows"
}
