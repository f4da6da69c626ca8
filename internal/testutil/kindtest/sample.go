package kindtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/testutil/oracle"
)

// Row is an input row of the samples.
type Row struct {
	At    time.Time
	Key   string
	Value int64
	Note  string
}

// Tardiness bounds how far a late row is behind the watermark.
const Tardiness = 5 * time.Minute

// Operator is the name of the operator in every sample.
const Operator = "sample"

// Sample is a stateful operator with a brute-force oracle.
type Sample struct {
	// Name distinguishes the samples of a kind. It is empty for the first.
	Name string
	// Add adds the operator to a stream of Row.
	Add func(rows *sabot.Stream) *sabot.Stream
	// Late reports whether some rows should be late, each by less than Tardiness.
	Late bool
	// Sink returns a sink for the operator's results. It passes each output, a slice of rows, to keep.
	Sink func(keep func(id connectors.OutputID, rows any) error) connectors.Sink
	// Check compares the published outputs with the oracle's result.
	Check func(rows []Row, outputs []any) error

	// Table and Column name an int64 column of the operator's state. Stored returns the column's
	// expected sum for one key, given the key's input rows and the watermark.
	Table, Column string
	Stored        func(rows []Row, watermark time.Time) int64
}

// withResults completes s for results of type T. want computes a key's final results from its rows
// in time order. final, if not nil, removes superseded results from the published rows.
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
		if final != nil {
			var err error
			if published, err = final(published); err != nil {
				return err
			}
		}
		for _, of := range ByKey(rows) {
			expected = append(expected, want(of)...)
		}
		if len(expected) == 0 {
			return errors.New("no results are expected, so the sample proves nothing")
		}
		if diff := oracle.Diff(lines(expected), lines(published)); diff != "" {
			return errors.New(diff)
		}
		return nil
	}
	return s
}

// ByKey returns the rows of each key in order of time, and then in their given order.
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
