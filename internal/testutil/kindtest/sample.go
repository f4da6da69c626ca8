package kindtest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
)

// Row is an input row of the samples.
type Row struct {
	At    time.Time
	Key   string
	Value int64
	Note  string
}

// Tardiness is how long after the watermark a late row may come.
const Tardiness = 5 * time.Minute

// Operator is the name of the operator in every sample.
const Operator = "sample"

// Sample is an operator with state, and its results by brute force.
type Sample struct {
	// Name tells the samples of a kind apart. The first one has none.
	Name string
	// Add adds the operator to a stream of Row.
	Add func(rows *sabot.Stream) *sabot.Stream
	// Late reports whether some rows should be late, each by less than Tardiness.
	Late bool
	// Sink returns a sink for the operator's results. It passes each output, a slice of rows, to keep.
	Sink func(keep func(id connectors.OutputID, rows any) error) connectors.Sink
	// Check compares the published outputs with those of brute force.
	Check func(rows []Row, outputs []any) error

	// Table is one of the operator's tables and Column one of its columns, an int64. Stored returns
	// the sum of the column over the stored rows of a key, after the given rows of the key, at a
	// watermark.
	Table, Column string
	Stored        func(rows []Row, low time.Time) int64
}

// withResults returns s with results of type T. For the rows of a key, in order of time, want
// returns the final ones. Final removes those of the published results that later ones replace.
func withResults[T any](s Sample, want func(rows []Row) []T, final func(published []T) ([]T, error)) Sample {
	s.Sink = func(keep func(connectors.OutputID, any) error) connectors.Sink {
		return callback.Committed(func(_ context.Context, id connectors.OutputID, rows []T) error {
			return keep(id, slices.Clone(rows))
		})
	}
	s.Check = func(rows []Row, outputs []any) error {
		var published, expected []T
		for _, o := range outputs {
			published = append(published, o.([]T)...)
		}
		published, err := final(published)
		if err != nil {
			return err
		}
		for _, of := range ByKey(rows) {
			expected = append(expected, want(of)...)
		}
		return differ(lines(expected), lines(published))
	}
	return s
}

// ByKey returns the rows of each key in order of time.
func ByKey(rows []Row) map[string][]Row {
	out := map[string][]Row{}
	for _, r := range rows {
		out[r.Key] = append(out[r.Key], r)
	}
	for _, of := range out {
		slices.SortStableFunc(of, func(a, b Row) int { return a.At.Compare(b.At) })
	}
	return out
}

func lines[T any](rows []T) []string {
	out := make([]string, len(rows))
	for i, r := range rows {
		out[i] = fmt.Sprintf("%+v", r)
	}
	slices.Sort(out)
	return out
}

// differ returns an error that names the first difference between sorted lines.
func differ(want, got []string) error {
	for i := range max(len(want), len(got)) {
		w, g := "nothing", "nothing"
		if i < len(want) {
			w = want[i]
		}
		if i < len(got) {
			g = got[i]
		}
		if w != g {
			return fmt.Errorf("%d results, want %d; the first difference is\n got %s\nwant %s", len(got), len(want), g, w)
		}
	}
	if len(want) == 0 {
		return fmt.Errorf("no results are expected, so the sample proves nothing")
	}
	return nil
}
