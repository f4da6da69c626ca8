package nexmark

import (
	"cmp"
	"fmt"
	"slices"
)

func q5(e *Events) (out []Row) {
	windows := map[Time]map[int64]int64{} // bids by start of the window and auction
	for _, b := range e.Bids {
		latest := b.At.start(2 * second)
		for start := latest; start > b.At-10*second; start -= 2 * second {
			if windows[start] == nil {
				windows[start] = map[int64]int64{}
			}
			windows[start][b.Auction]++
		}
	}
	for _, auctions := range windows {
		most := int64(0)
		for _, n := range auctions {
			most = max(most, n)
		}
		for auction, n := range auctions {
			if n == most {
				out = append(out, Row{auction, n})
			}
		}
	}
	return out
}

// q7 computes the maximum over a half-open window, but joins it with the bids in the closed
// interval.
func q7(e *Events) (out []Row) {
	const size = 10 * second
	highest := map[Time]int64{}
	for _, b := range e.Bids {
		start := b.At.start(size)
		highest[start] = max(highest[start], b.Price)
	}
	for _, b := range e.Bids {
		row := Row{b.Auction, b.Price, b.Bidder, b.At, b.Extra}
		start := b.At.start(size)
		if b.Price == highest[start] {
			out = append(out, row)
		}
		if before, ok := highest[start-size]; ok && b.At == start && b.Price == before {
			out = append(out, row)
		}
	}
	return out
}

func q11(e *Events) (out []Row) {
	for bidder, bids := range group(e.Bids, func(b Bid) int64 { return b.Bidder }) {
		slices.SortFunc(bids, func(a, b Bid) int { return cmp.Compare(a.At, b.At) })
		first := 0
		for i, b := range bids {
			if i+1 == len(bids) || bids[i+1].At > b.At+10*second {
				out = append(out, Row{bidder, int64(i + 1 - first), bids[first].At, b.At + 10*second})
				first = i + 1
			}
		}
	}
	return out
}

// q12 returns only the number of each bidder's bids. Their windows depend on when the job ran.
func q12(e *Events) (out []Row) {
	for bidder, bids := range group(e.Bids, func(b Bid) int64 { return b.Bidder }) {
		out = append(out, Row{bidder, int64(len(bids)), Time(0), Time(0)})
	}
	return out
}

// q12Totals checks the window bounds and sums each bidder's counts.
func q12Totals(published []Row) (out []Row, err error) {
	type key struct{ bidder, start any }
	seen, totals := map[key]bool{}, map[int64]int64{}
	for _, r := range published {
		start, end := r[2].(Time), r[3].(Time)
		if start.start(10*second) != start || end != start+10*second {
			return nil, fmt.Errorf("bidder %d has a window from %s to %s, which is not an aligned 10 s window", r[0],
				start.clock(), end.clock())
		}
		if k := (key{r[0], start}); seen[k] {
			return nil, fmt.Errorf("bidder %d has two rows for the window that starts at %s", r[0], start.clock())
		} else {
			seen[k] = true
		}
		totals[r[0].(int64)] += r[1].(int64)
	}
	for bidder, n := range totals {
		out = append(out, Row{bidder, n, Time(0), Time(0)})
	}
	return out, nil
}
