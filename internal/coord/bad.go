package coord

import (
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

// tooManyBad returns an error if a report takes a source or operator over the bad record limit. The
// report must already be applied to manifest.
func (m *Machine) tooManyBad(manifest *pb.Manifest, r *pb.Report) error {
	if m.set.MaxBad <= 0 {
		return nil
	}
	for _, o := range r.Operators {
		if ends := ended(manifest, o.Name) && !ended(m.manifest, o.Name); o.Dead == 0 && !ends {
			continue // the report cannot have raised the fraction
		}
		// The rows that a sink refuses are already committed, so every restart would stop here
		// again.
		if slices.ContainsFunc(manifest.Described, func(n *pb.Described) bool {
			return n.Publishes && n.Name == o.Name
		}) {
			continue
		}
		bad, all, what := badOf(manifest, o.Name)
		fraction := float64(bad) / float64(max(1, all))
		if all < minRecords && !(bad == all && ended(manifest, o.Name)) || fraction <= m.set.MaxBad {
			continue
		}
		var b strings.Builder
		fmt.Fprintf(
			&b, "%d of %d %s %q are bad (%.3g%%), and --max-bad allows %.3g%%", bad, all, what, o.Name, 100*fraction,
			100*m.set.MaxBad)
		if o.Cause != "" {
			fmt.Fprintf(&b, "\nThe most frequent cause, as in %s", o.Cause)
		}
		if o.Remedy != "" {
			fmt.Fprintf(&b, "\nTo accept such %s, %s.", strings.Fields(what)[0], o.Remedy)
			if checkpoint.Begun(m.manifest) {
				b.WriteString(" A run keeps the columns that it started with, so a change of type needs --fresh.")
			}
		}
		b.WriteString(
			"\nTo continue without these records, raise the limit, up to --max-bad 100%; they are then kept as " +
				"dead letters.")
		return base.WithKind(base.Invalid, errors.New(b.String()))
	}
	return nil
}

// badOf returns the run's bad and total record counts for a source or operator.
func badOf(manifest *pb.Manifest, name string) (bad, all int64, what string) {
	if src := checkpoint.SourceOf(manifest, name); src != nil {
		bad, all = src.PastDead, src.PastRows
		for _, s := range src.Splits {
			bad, all = bad+s.Dead, all+s.Rows
		}
		return bad, all, "records of source"
	}
	for _, o := range manifest.Operators {
		if o.Name == name {
			return o.Dead, o.RowsIn, "rows of operator"
		}
	}
	return 0, 0, ""
}

// ended reports whether the manifest has a source of this name, all of whose splits have ended.
func ended(manifest *pb.Manifest, source string) bool {
	src := checkpoint.SourceOf(manifest, source)
	return src != nil && !slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return !s.Ended })
}
