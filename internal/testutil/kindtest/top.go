package kindtest

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot"
)

// place is a row among the best ones of its key.
type place struct {
	Key   string
	At    time.Time
	Value int64
	Note  string
	Place int64
}

// placeChange is a change of the result.
type placeChange struct {
	Key   string
	At    time.Time
	Value int64
	Note  string
	Place int64
	Op    string
}

func (c placeChange) row() place { return place{c.Key, c.At, c.Value, c.Note, c.Place} }

func inserted(p place) placeChange {
	return placeChange{p.Key, p.At, p.Value, p.Note, p.Place, "insert"}
}

const places = 3

func best(rows *sabot.Stream, name string) *sabot.Stream {
	return rows.KeyBy("key").Top(name, places, sabot.Desc("value"), sabot.Rank("place"))
}

// topSample has the best rows of each key with their ranks, which change as rows arrive.
var topSample = withResults(Sample{
	Add:    func(rows *sabot.Stream) *sabot.Stream { return best(rows, Operator).Changes() },
	Table:  Operator,
	Column: "value",
	Stored: storedPlaces,
}, func(rows []Row) (out []placeChange) {
	for _, p := range placesOf(rows) {
		out = append(out, inserted(p))
	}
	return out
}, remaining)

// finalSample has the same rows at the end of the input.
var finalSample = withResults(Sample{
	Add:    func(rows *sabot.Stream) *sabot.Stream { return best(rows, "best").Final(Operator) },
	Table:  Operator,
	Column: "value",
	Stored: storedPlaces,
}, placesOf, func(published []place) ([]place, error) { return published, nil })

// placesOf returns the best rows of a key.
func placesOf(rows []Row) (out []place) {
	rows = slices.Clone(rows)
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(b.Value, a.Value), a.At.Compare(b.At), cmp.Compare(a.Note, b.Note))
	})
	for i, r := range rows[:min(places, len(rows))] {
		out = append(out, place{r.Key, r.At, r.Value, r.Note, int64(i + 1)})
	}
	return out
}

func storedPlaces(rows []Row, _ time.Time) (sum int64) {
	for _, p := range placesOf(rows) {
		sum += p.Value
	}
	return sum
}

// remaining adds up changes, and returns the rows that remain as inserts.
func remaining(published []placeChange) (out []placeChange, err error) {
	sums, changed := map[place]int{}, false
	for _, c := range published {
		if c.Op == "insert" {
			sums[c.row()]++
		} else {
			sums[c.row()]--
			changed = true
		}
	}
	for p, n := range sums {
		if n < 0 || n > 1 {
			return nil, fmt.Errorf("%+v was inserted %d times more often than deleted", p, n)
		}
		if n == 1 {
			out = append(out, inserted(p))
		}
	}
	if !changed {
		return nil, fmt.Errorf("no row was deleted, so the test proves nothing")
	}
	return out, nil
}
