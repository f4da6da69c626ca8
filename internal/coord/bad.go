package coord

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// fewBad is the number of bad records that never stop a job, unless its whole input has nothing else.
const fewBad = 10

// minRecords is the smallest size of the window of recent records.
const minRecords = 1000

// minBad widens the window for low limits, so that it can hold that many bad records.
const minBad = 100

// slideWindow adds new records to an operator's window of recent records, and returns its bad and
// total counts. The new records count in full. Older records fill the rest of the window at their
// average rate, which makes this an exponential moving average that needs only two numbers.
func slideWindow(was *pb.OperatorCounts, newBad, newRows int64, limit float64) (bad float64, all int64) {
	size := int64(min(max(minRecords, minBad/limit), 1e15))
	old := min(was.GetRecentRows(), max(0, size-newRows))
	rate := was.GetRecentBad() / float64(max(1, was.GetRecentRows()))
	if rate > limit && was.GetRecentBad() > fewBad {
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

// tally counts records of a source or an operator, for the limit on bad records.
type tally struct {
	bad, rows       int64
	late, undecoded int64  // parts of bad
	cause, remedy   string // of the most frequent kind of bad record
}

func (t tally) plus(next tally) tally {
	next.bad, next.rows = t.bad+next.bad, t.rows+next.rows
	next.late, next.undecoded = t.late+next.late, t.undecoded+next.undecoded
	if next.cause == "" {
		next.cause, next.remedy = t.cause, t.remedy
	}
	return next
}

// tallyOf sums up the counts that the groups have reported for one operator, given its increase in the manifest.
func tallyOf(reported []*pb.OperatorCounts, newBad, newRows int64) tally {
	t := tally{bad: newBad, rows: newRows}
	var inputs [2]tally
	var most int64
	for _, o := range reported {
		if o.Dead > most {
			most, t.cause, t.remedy = o.Dead, o.Cause, o.Remedy
		}
		t.undecoded += o.Undecoded
		t.bad -= o.LateLetters // Replayed rows do not count, or the replay would stop each start.
		if o.Inputs == nil {
			inputs[0].rows += o.RowsIn
		}
		for i, in := range o.Inputs[:min(len(o.Inputs), len(inputs))] {
			inputs[i].rows, inputs[i].late = inputs[i].rows+in.Rows, inputs[i].late+in.Late
		}
	}
	t.late = inputs[0].late + inputs[1].late
	t.bad, t.rows = t.bad+t.late, max(t.rows, inputs[0].rows+inputs[1].rows)
	if t.late > 0 && t.late == t.bad { // The larger input of a join must not hide that the smaller one is lost.
		t.rows = 0
		for _, in := range inputs {
			if in.late > 0 {
				t.rows += in.rows
			}
		}
	}
	t.rows = max(t.rows, t.bad)
	return t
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
	reported := map[string][]*pb.OperatorCounts{}
	for _, r := range reports {
		for _, o := range r.Operators {
			reported[o.Name] = append(reported[o.Name], o)
		}
	}
	was, now := checkpoint.ReportedOperators(m.manifest, reports...), checkpoint.ReportedOperators(manifest, reports...)
	for name, t := range m.tallies {
		if manifest.Ended && t.bad > 0 && reported[name] == nil { // Only now is it certain that no good row follows.
			reported[name], was[name], now[name] = nil, checkpoint.OperatorOf(m.manifest, name), checkpoint.OperatorOf(manifest, name)
		}
	}
	described := map[string]*pb.Described{} // only the sinks
	for _, d := range manifest.Described {
		if d.Publishes || d.Immediate {
			described[d.Name] = d
		}
	}
	var worst *badRecords
	for _, name := range slices.Sorted(maps.Keys(reported)) {
		// The rows that a sink refuses are already committed, so every restart would stop here
		// again.
		if described[name].GetPublishes() {
			continue
		}
		found := m.judge(manifest, name, reported[name], was[name], now[name], described[name].GetImmediate())
		if found != nil && (worst == nil || found.bad > worst.bad) {
			worst = found
		}
	}
	if worst == nil {
		return nil
	}
	return worst.explain(manifest, m.set.MaxBad)
}

// badRecords is a share of bad records that exceeds the limit.
type badRecords struct {
	tally
	name, what string
	isRecent   bool // the tally omits earlier records
}

// judge records the new counts of a source or operator, and returns its bad records if they are too many.
func (m *Machine) judge(manifest *pb.Manifest, name string, reported []*pb.OperatorCounts, was, now *pb.OperatorCounts,
	isImmediate bool) *badRecords {
	limit := m.set.MaxBad
	totalBad, total, what := badOf(manifest, name, now)
	oldBad, oldTotal, _ := badOf(m.manifest, name, was)
	added := tallyOf(reported, max(0, totalBad-oldBad), total-oldTotal)
	sinceStart := m.tallies[name].plus(added)
	m.tallies[name] = sinceStart
	recent := sinceStart
	bad, all := slideWindow(was, added.bad, added.rows, limit)
	recent.bad, recent.rows = int64(math.Round(bad)), all
	if now != nil && reported != nil { // a report names it, so the committed manifest does not share it
		now.RecentBad, now.RecentRows = bad, all
	}
	exceeds := func(t tally) bool { return float64(t.bad) > limit*float64(t.rows) }
	found := func(t tally) *badRecords { return &badRecords{t, name, what, t.rows < total} }

	hasEnded := manifest.Ended && sinceStart.bad > 0 && total > 1 // One row does not show that a function is broken.
	if checkpoint.SourceOf(manifest, name) != nil {
		hasEnded = ended(manifest, name) && (added.bad > 0 || !ended(m.manifest, name))
	}
	// Like a committed sink, an immediate one may refuse a few rows in a row once it has
	// accepted any.
	refusesAll := isImmediate && added.bad == added.rows && now.GetReplayed() == was.GetReplayed() &&
		(oldBad == oldTotal || added.bad > checkpoint.MaxRejectedInARow)
	switch {
	case refusesAll && exceeds(added):
		return found(added)
	case hasEnded && !isImmediate && totalBad == total && exceeds(recent):
		return found(recent)
	case !exceeds(added): // Good input must never stop the job, or repairing the input would not be a way out.
		return nil
	case recent.bad > fewBad && exceeds(recent):
		return found(recent)
	case sinceStart.bad > fewBad && exceeds(sinceStart): // The good input of earlier runs must not excuse a short one.
		return found(sinceStart)
	}
	return nil
}

// explain returns the error with which the job stops.
func (r *badRecords) explain(manifest *pb.Manifest, limit float64) error {
	isLate := 2*r.late > r.bad
	var b strings.Builder
	if r.isRecent {
		b.WriteString("in the most recent input, ")
	}
	fault := "bad"
	if isLate {
		fault = "late"
	}
	fmt.Fprintf(&b, "%d of %d %s %q are %s (%.3g%%), and --max-bad allows %.3g%%", r.bad, r.rows, r.what,
		checkpoint.LabelOf(manifest, r.name), fault, 100*float64(r.bad)/float64(r.rows), 100*limit)
	if r.cause != "" {
		fmt.Fprintf(&b, "\nThe most frequent cause, as in %s", r.cause)
	}
	switch {
	case isLate:
		b.WriteString("\nThe results for their times are final. To include the rows, compute these again from the stored " +
			"input: with --rebuild VIEW if only views have missed them, and otherwise with --fresh. For later rows, raise " +
			"the delay of the table's WATERMARK, or set event_time.late = 'drop'.")
	case r.remedy != "":
		fmt.Fprintf(&b, "\nTo accept such %s, %s.", strings.Fields(r.what)[0], r.remedy)
	}
	b.WriteString("\nAfter you fix the job or the input, the next start reads the uncommitted records again. " +
		"To continue without them, run once with --max-bad 100% (SABOT_MAX_BAD=100%); they are then kept as dead letters.")
	kind := pb.Rejection_OF_QUERY
	if isLate {
		kind = pb.Rejection_LATE
	} else if 2*r.undecoded > r.bad || checkpoint.SourceOf(manifest, r.name) != nil {
		kind = pb.Rejection_OF_INPUT
	}
	return operatorError{operator: r.name, badRecords: kind, error: base.WithKind(base.Invalid, errors.New(b.String()))}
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
