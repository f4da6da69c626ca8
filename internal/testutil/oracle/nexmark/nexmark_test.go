package nexmark

import (
	"slices"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// All forms of a changelog lead to the same rows.
func TestChangelogs(t *testing.T) {
	tier.Integration(t)
	q := Queries["q4"]
	at := func(op string, seq, id, final int64) change { return change{Row{id, final}, op, seq} }
	for name, test := range map[string]struct {
		changes []change
		want    string // rows, or part of an error
	}{
		"no op": {[]change{at("", -1, 1, 10), at("", -1, 2, 20)}, "id=1 final=10, id=2 final=20"},
		"retractions": {[]change{at("delete", -1, 3, 5), at("update_after", -1, 1, 10), at("update_before", -1, 1, 7),
			at("insert", -1, 1, 7), at("insert", -1, 3, 5), at("insert", -1, 2, 20)}, "id=1 final=10, id=2 final=20"},
		"upserts": {[]change{at("update_after", 9, 1, 10), at("insert", 2, 1, 7), at("insert", 1, 2, 20),
			at("insert", 1, 3, 5), at("delete", 2, 3, 5)}, "id=1 final=10, id=2 final=20"},
		"retracted unseen": {[]change{at("insert", -1, 1, 10), at("delete", -1, 1, 11)},
			"more often than it was inserted: id=1 final=11"},
		"seq twice":      {[]change{at("insert", 2, 1, 10), at("insert", 2, 1, 11)}, "two changes of id=1 have the seq 2"},
		"unknown change": {[]change{at("upsert", -1, 1, 10)}, `op is "upsert"`},
		"mixed":          {[]change{at("insert", -1, 1, 10), at("", -1, 1, 10)}, "others do not"},
	} {
		l := changelog{query: q, changes: test.changes}
		rows, err := l.final()
		got := strings.Join(q.lines(rows), ", ")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, test.want) || (err == nil && got != test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
	l := changelog{query: Queries["q2"], changes: []change{{Row{int64(1), int64(2)}, "delete", -1}}}
	if _, err := l.final(); err == nil || !strings.Contains(err.Error(), "only appends") {
		t.Errorf("a deletion by an append-only query: %v", err)
	}
}

// The rules that are easy to get wrong, on a few events each.
func TestRules(t *testing.T) {
	tier.Integration(t)
	bid := func(auction, bidder, price int64, at Time) Bid {
		return Bid{Auction: auction, Bidder: bidder, Price: price, At: at}
	}
	for name, test := range map[string]struct {
		query  string
		events Events
		want   []Row
	}{
		"a bid at the moment of the end counts": {"q4",
			Events{Auctions: []Auction{{ID: 1, Category: 10, At: 5, Expires: 9}, {ID: 2, Category: 10, At: 5, Expires: 9}},
				Bids: []Bid{bid(1, 1, 100, 9), bid(1, 1, 900, 10), bid(1, 1, 800, 4), bid(2, 1, 7, 5)}},
			[]Row{{int64(10), int64(53)}}},
		"of equal bids, the earliest wins and dates the sale": {"q6",
			Events{Auctions: []Auction{{ID: 1, Seller: 3, Expires: 99}, {ID: 2, Seller: 3, Expires: 99}},
				Bids: []Bid{bid(1, 1, 10, 8), bid(1, 1, 10, 2), bid(2, 1, 21, 5)}},
			[]Row{{int64(1), int64(3), int64(10)}, {int64(2), int64(3), int64(15)}}},
		"two auctions are equally busy": {"q5",
			Events{Bids: []Bid{bid(1, 1, 1, 8*second), bid(2, 1, 1, 8*second+1)}},
			[]Row{{int64(1), int64(1)}, {int64(1), int64(1)}, {int64(1), int64(1)}, {int64(1), int64(1)}, {int64(1), int64(1)},
				{int64(2), int64(1)}, {int64(2), int64(1)}, {int64(2), int64(1)}, {int64(2), int64(1)}, {int64(2), int64(1)}}},
		"a bid on the boundary is in both windows": {"q7",
			Events{Bids: []Bid{bid(1, 1, 50, 3*second), bid(2, 1, 50, 10*second), bid(3, 1, 40, 11*second)}},
			[]Row{{int64(1), int64(50), int64(1), 3 * second, ""}, {int64(2), int64(50), int64(1), 10 * second, ""},
				{int64(2), int64(50), int64(1), 10 * second, ""}}},
		"a gap of 10 s continues a session": {"q11",
			Events{Bids: []Bid{bid(1, 1, 1, 20*second), bid(1, 1, 1, 10*second), bid(1, 1, 1, 30*second+1)}},
			[]Row{{int64(1), int64(2), 10 * second, 30 * second}, {int64(1), int64(1), 30*second + 1, 40*second + 1}}},
		"the parameter may stand anywhere": {"q21",
			Events{Bids: []Bid{{Channel: "x", URL: "https://h/a/b/c/d?channel_id=7&q=1"}, {Channel: "APPLE"}, {Channel: "y",
				URL: "https://h/a/b/c/d?old_channel_id=7"}}},
			[]Row{{int64(0), int64(0), int64(0), "x", "7"}, {int64(0), int64(0), int64(0), "APPLE", "0"}}},
	} {
		q := Queries[test.query]
		if got, want := q.lines(q.Rows(&test.events)), q.lines(test.want); !slices.Equal(got, want) {
			t.Errorf("%s: %s returns\n%s\nwant\n%s", name, test.query, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

// The counts of q12 add up, and no window has two rows of a bidder.
func TestProcessingTime(t *testing.T) {
	tier.Integration(t)
	row := func(bidder, n int64, start, end Time) Row { return Row{bidder, n, start, end} }
	q := Queries["q12"]
	got, err := q.Reduce([]Row{row(1, 2, 0, 10*second), row(1, 3, 20*second, 30*second), row(2, 1, 0, 10*second)})
	want := q.lines([]Row{row(1, 5, 0, 0), row(2, 1, 0, 0)})
	if err != nil || !slices.Equal(q.lines(got), want) {
		t.Errorf("got %v and error %v, want %v", q.lines(got), err, want)
	}
	for _, bad := range [][]Row{{row(1, 2, 0, 10*second), row(1, 3, 0, 10*second)}, {row(1, 2, 5*second, 15*second)}} {
		if _, err := q.Reduce(bad); err == nil {
			t.Errorf("no error for %v", q.lines(bad))
		}
	}
}
