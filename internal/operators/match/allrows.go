package match

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/plan"
)

// isRunning reports whether a measure has another value for each row of a match.
func (p *program) isRunning(v *value) bool {
	return p.AllRows && !v.Final && v.Func != plan.MatchNumberFunc
}

// prefixes returns an outcome without labels for each row of the outcomes, which ends at that row.
func prefixes(outcomes []outcome) (all []outcome) {
	for _, o := range outcomes {
		for end := o.start + 1; end <= o.end; end++ {
			all = append(all, outcome{search: o.search, start: o.start, end: end, err: o.err})
		}
	}
	return all
}

// repeatForRows repeats the value of each outcome for its rows. It takes ownership of the column.
func repeatForRows(column arrow.Array, outcomes []outcome) arrow.Array {
	defer column.Release()
	var owners []int32
	for i, o := range outcomes {
		for range o.end - o.start {
			owners = append(owners, int32(i))
		}
	}
	return batch.Take(column, owners)
}

// navigateRunning is like navigate for each row of the outcomes, and sees only the rows up to it.
func (m *measures) navigateRunning(v *value, outcomes []outcome) arrow.Array {
	var variables []int // by row of the outcome
	var seen []int      // the positions of the rows of v.variable
	for _, o := range outcomes {
		variables, seen = slices.Grow(variables[:0], o.end-o.start)[:o.end-o.start], seen[:0]
		o.runs(anyVariable, func(l *label, end int) {
			for position := l.from; position < end; position++ {
				variables[position-o.start] = l.variable
			}
		})
		for i, variable := range variables {
			if v.variable == anyVariable || v.variable == variable {
				seen = append(seen, o.start+i)
			}
			position := noRow
			if v.N < len(seen) && v.Func == plan.FirstValueFunc {
				position = seen[v.N]
			} else if v.N < len(seen) {
				position = seen[len(seen)-1-v.N]
			}
			switch {
			case v.field != classifierField:
				m.entries = append(m.entries, o.search.entry(position, v.Prev))
			case position-v.Prev < o.start:
				m.variables = append(m.variables, anyVariable)
			default:
				m.variables = append(m.variables, variables[position-v.Prev-o.start])
			}
		}
	}
	return m.column(v.field)
}
