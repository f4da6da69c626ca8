package mirrors

import (
	"fmt"
	"math"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// maxNamed is the number of tables that a message names. It counts the others.
const maxNamed = 4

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

// Problem returns a sentence for the job's health, or "" if no table is set aside.
func (m Mirror) Problem() string {
	n := m.Counts[SetAside]
	if n == 0 {
		return ""
	}
	var names []string
	for _, t := range m.Tables[:min(n, maxNamed)] {
		names = append(names, t.Name)
	}
	if n > maxNamed {
		names = append(names, humanize.Comma(int64(n-maxNamed))+" more")
	}
	return fmt.Sprintf("Mirror %q has set aside %s, and does not keep %s up to date: %s.", m.Name, tables(n),
		english.PluralWord(n, "it", "them"), english.WordSeries(names, "and"))
}

// Warnings returns the reasons and remedies for the first few tables that are set aside.
func Warnings(all []Mirror) (lines []string) {
	for _, m := range all {
		n := m.Counts[SetAside]
		for _, t := range m.Tables[:min(n, maxNamed)] {
			lines = append(lines, fmt.Sprintf("mirror %q: table %s is set aside: %s", m.Name, t.Name, t.Problem))
		}
		if n > maxNamed {
			lines = append(lines, fmt.Sprintf(
				"mirror %q: sabot status --tables has the reasons for all %s that are set aside", m.Name, tables(n)))
		}
	}
	return lines
}
