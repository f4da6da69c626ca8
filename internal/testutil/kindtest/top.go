package kindtest

import (
	"cmp"
	"slices"
	"time"

	"github.com/sabot-stream/sabot"
)

// place is a top-N row with its rank.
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

const places = 3

func best(rows *sabot.Stream, name string) *sabot.Stream {
	return rows.KeyBy("key").Top(name, places, sabot.Desc("value"), sabot.Rank("place"))
}

// topSample emits the changelog of each key's top rows.
var topSample = withResults(Sample{
	Add:    func(rows *sabot.Stream) *sabot.Stream { return best(rows, Operator).Changes() },
	Table:  Operator,
	Column: "value",
	Stored: storedPlaces,
}, func(rows []Row) (out []placeChange) {
	for _, p := range placesOf(rows) {
		out = append(out, placeChange{p.Key, p.At, p.Value, p.Note, p.Place, ""})
	}
	return out
}, materialize(func(c *placeChange) *string { return &c.Op }))

// finalSample emits the same rows only at the end of input.
var finalSample = withResults(Sample{
	Add:    func(rows *sabot.Stream) *sabot.Stream { return best(rows, "best").Final(Operator) },
	Table:  Operator,
	Column: "value",
	Stored: storedPlaces,
}, placesOf, nil)

// placesOf returns a key's top rows.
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
