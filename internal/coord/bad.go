package coord

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// minRecords is the sample size from which the bad record limit applies, unless a source has ended
// without a single good record.
const minRecords = 1000

// minBad widens the window for low limits, so that a handful of bad records cannot stop a job.
const minBad = 100

// slideWindow adds new records to an operator's window of recent records, and returns its bad and
// total counts. The new records count in full. Older records fill the rest of the window at their
// average rate, which makes this an exponential moving average that needs only two numbers.
func slideWindow(was *pb.OperatorCounts, newBad, newRows int64, limit float64) (bad float64, all int64) {
	size := int64(min(max(minRecords, minBad/limit), 1e15))
	old := min(was.GetRecentRows(), max(0, size-newRows))
	rate := was.GetRecentBad() / float64(max(1, was.GetRecentRows()))
	if rate > limit && was.GetRecentRows() >= minRecords {
		rate = 0 // accepted under a higher limit, so they must not stop the job again
	}
	return float64(newBad) + rate*float64(old), newRows + old
}

// logRemedies tells the user how to avoid the dead letters of a report, once for each operator. The
// reasons may quote a record, so they stay in the dead letters.
func (m *Machine) logRemedies(r *pb.Report) {
	for _, o := range r.Operators {
		// If the job is ending for its bad records, the error has the remedy.
		if o.Remedy == "" || m.advised[o.Name] || m.end != nil {
			continue
		}
		m.advised[o.Name] = true
		m.log(true, "bad records are kept as dead letters", "operator", checkpoint.LabelOf(m.manifest, o.Name),
			"remedy", o.Remedy)
	}
}

// tooManyBad updates the windows of recent records in manifest, and returns an error if a
// checkpoint takes a source or operator over the bad record limit. Its reports must be applied.
//
// Without a limit, a column of the wrong type could turn most of the input into dead letters in a
// job that succeeds. The coordinator decides, because only it has the counts of all workers. The
// failing checkpoint is not committed, so a corrected job reads its records again.
func (m *Machine) tooManyBad(manifest *pb.Manifest, reports ...*pb.Report) error {
	if m.set.MaxBad <= 0 {
		return nil
	}
	// The counts come from the manifest. The group with the most bad records supplies the example.
	var counts []*pb.OperatorCounts
	for _, r := range reports {
		counts = append(counts, r.Operators...)
	}
	slices.SortStableFunc(counts, func(a, b *pb.OperatorCounts) int { return cmp.Compare(b.Dead, a.Dead) })
	was, now := checkpoint.ReportedOperators(m.manifest, reports...), checkpoint.ReportedOperators(manifest, reports...)
	described := map[string]*pb.Described{} // only the sinks
	for _, d := range manifest.Described {
		if d.Publishes || d.Immediate {
			described[d.Name] = d
		}
	}
	seen := map[string]bool{}
	for _, o := range counts {
		if seen[o.Name] {
			continue
		}
		seen[o.Name] = true
		// The rows that a sink refuses are already committed, so every restart would stop here
		// again.
		if described[o.Name].GetPublishes() {
			continue
		}
		totalBad, total, what := badOf(manifest, o.Name, now[o.Name])
		oldBad, oldTotal, _ := badOf(m.manifest, o.Name, was[o.Name])
		newBad := max(0, totalBad-oldBad)
		newRows := max(newBad, total-oldTotal)
		bad, all := slideWindow(was[o.Name], newBad, newRows, m.set.MaxBad)
		if c := now[o.Name]; c != nil { // a report names it, so the committed manifest does not share it
			c.RecentBad, c.RecentRows = bad, all
		}
		// Good input must never stop the job, or repairing the input would not be a way out.
		exceeded := all >= minRecords && float64(newBad) > m.set.MaxBad*float64(newRows)
		justFound := newBad > 0 || !ended(m.manifest, o.Name)
		allBad := totalBad == total && ended(manifest, o.Name) && justFound
		fraction := bad / float64(max(1, all))
		// Like a committed sink, an immediate one may refuse a few rows in a row once it has
		// accepted any.
		refusesAll := newBad > 0 && newBad == newRows && o.Replayed == 0 && described[o.Name].GetImmediate() &&
			(oldBad == oldTotal || newBad > checkpoint.MaxRejectedInARow)
		if refusesAll {
			bad, all, fraction = float64(newBad), newRows, 1
		}
		if (!exceeded && !allBad && !refusesAll) || fraction <= m.set.MaxBad {
			continue
		}
		var b strings.Builder
		if all < total {
			b.WriteString("in the most recent input, ")
		}
		fmt.Fprintf(&b, "%.0f of %d %s %q are bad (%.3g%%), and --max-bad allows %.3g%%",
			bad, all, what, checkpoint.LabelOf(manifest, o.Name), 100*fraction, 100*m.set.MaxBad)
		if o.Cause != "" {
			fmt.Fprintf(&b, "\nThe most frequent cause, as in %s", o.Cause)
		}
		if o.Remedy != "" {
			fmt.Fprintf(&b, "\nTo accept such %s, %s.", strings.Fields(what)[0], o.Remedy)
		}
		b.WriteString("\nAfter you fix the job or the input, the next start reads the uncommitted records again. " +
			"To continue without them, run once with --max-bad 100% (SABOT_MAX_BAD=100%); they are then kept as dead letters.")
		return operatorError{o.Name, base.WithKind(base.Invalid, errors.New(b.String()))}
	}
	return nil
}

// badOf returns the run's bad and total record counts for a source or operator. counts is its entry in the
// manifest, or nil.
func badOf(manifest *pb.Manifest, name string, counts *pb.OperatorCounts) (bad, all int64, what string) {
	if src := checkpoint.SourceOf(manifest, name); src != nil {
		bad, all = src.PastDead, src.PastRows
		for _, s := range src.Splits {
			bad, all = bad+s.Dead, all+s.Rows
		}
		return bad, all, "records of source"
	}
	if counts != nil {
		return counts.Dead, counts.RowsIn, "rows of operator"
	}
	return 0, 0, ""
}

// ended reports whether the manifest has a source of this name, all of whose splits have ended.
func ended(manifest *pb.Manifest, source string) bool {
	src := checkpoint.SourceOf(manifest, source)
	return src != nil && !slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return !s.Ended })
}
