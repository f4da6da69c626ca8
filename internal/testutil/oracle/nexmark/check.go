package nexmark

import (
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/sabot-stream/sabot/internal/testutil/oracle"
)

// Check compares the published result of a query with the expected one for the events in a folder.
// It returns a description of the first differences, or "" if there are none.
func Check(query, eventsDir, outputDir string) (string, error) {
	e, err := Read(eventsDir)
	if err != nil {
		return "", err
	}
	return e.Check(query, outputDir)
}

// Check is like the function Check, for events that have been read already.
func (e *Events) Check(query, outputDir string) (string, error) {
	got, err := Published(query, outputDir)
	if err != nil {
		return "", fmt.Errorf("read the result of %s: %w", query, err)
	}
	q := Queries[query]
	if q.Reduce != nil {
		if got, err = q.Reduce(got); err != nil {
			return err.Error(), nil
		}
	}
	return Difference(query, q.Rows(e), got), nil
}

// Difference describes the first differences between two results of a query, whose rows may have any
// order. It returns "" if there are none.
func Difference(query string, want, got []Row) string {
	q := Queries[query]
	// Millions of formatted rows take gigabytes, so compare checksums first.
	if seed := maphash.MakeSeed(); len(want) == len(got) && q.sum(seed, want) == q.sum(seed, got) {
		return ""
	}
	return oracle.Diff(q.lines(want), q.lines(got))
}

// sum returns an order-independent checksum of the rows.
func (q Query) sum(seed maphash.Seed, rows []Row) (sum uint64) {
	columns := q.columns()
	for _, r := range rows {
		sum += maphash.String(seed, r.format(columns))
	}
	return sum
}

// lines formats and sorts the rows.
func (q Query) lines(rows []Row) []string {
	out, columns := make([]string, len(rows)), q.columns()
	for i, r := range rows {
		out[i] = r.format(columns)
	}
	slices.Sort(out)
	return out
}
