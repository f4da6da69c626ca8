package nexmark

import (
	"cmp"
	"slices"
)

// group groups bids by key.
func group[K comparable](bids []Bid, key func(Bid) K) map[K][]Bid {
	out := map[K][]Bid{}
	for _, b := range bids {
		out[key(b)] = append(out[key(b)], b)
	}
	return out
}

// ranks returns the total bid count, followed by the counts in three price ranges.
func ranks(bids []Bid) Row {
	var n [4]int64
	for _, b := range bids {
		n[0]++
		n[rank(b)]++
	}
	return Row{n[0], n[1], n[2], n[3]}
}

func rank(b Bid) int {
	switch {
	case b.Price < 10_000:
		return 1
	case b.Price < 1_000_000:
		return 2
	}
	return 3
}

// distinct is like ranks, but counts distinct ids.
func distinct(bids []Bid, id func(Bid) int64) Row {
	var seen [4]map[int64]bool
	for i := range seen {
		seen[i] = map[int64]bool{}
	}
	for _, b := range bids {
		seen[0][id(b)] = true
		seen[rank(b)][id(b)] = true
	}
	return Row{int64(len(seen[0])), int64(len(seen[1])), int64(len(seen[2])), int64(len(seen[3]))}
}

// statistics returns all counts of q15 and q16.
func statistics(bids []Bid) Row {
	return slices.Concat(ranks(bids), distinct(bids, func(b Bid) int64 { return b.Bidder }),
		distinct(bids, func(b Bid) int64 { return b.Auction }))
}

func q15(e *Events) (out []Row) {
	for day, bids := range group(e.Bids, func(b Bid) string { return b.At.day() }) {
		out = append(out, append(Row{day}, statistics(bids)...))
	}
	return out
}

func q16(e *Events) (out []Row) {
	type key struct{ channel, day string }
	for k, bids := range group(e.Bids, func(b Bid) key { return key{b.Channel, b.At.day()} }) {
		minute := ""
		for _, b := range bids {
			minute = max(minute, b.At.minute())
		}
		out = append(out, append(Row{k.channel, k.day, minute}, statistics(bids)...))
	}
	return out
}

func q17(e *Events) (out []Row) {
	type key struct {
		auction int64
		day     string
	}
	for k, bids := range group(e.Bids, func(b Bid) key { return key{b.Auction, b.At.day()} }) {
		var prices []int64
		sum := int64(0)
		for _, b := range bids {
			prices = append(prices, b.Price)
			sum += b.Price
		}
		row := append(Row{k.auction, k.day}, ranks(bids)...)
		out = append(out, append(row, slices.Min(prices), slices.Max(prices), average(prices), sum))
	}
	return out
}

func q18(e *Events) (out []Row) {
	type key struct{ bidder, auction int64 }
	for _, bids := range group(e.Bids, func(b Bid) key { return key{b.Bidder, b.Auction} }) {
		b := slices.MaxFunc(bids, func(a, b Bid) int { return cmp.Compare(a.At, b.At) })
		out = append(out, Row{b.Auction, b.Bidder, b.Price, b.Channel, b.URL, b.At, b.Extra})
	}
	return out
}

func q19(e *Events) (out []Row) {
	for _, bids := range group(e.Bids, func(b Bid) int64 { return b.Auction }) {
		slices.SortFunc(bids, func(a, b Bid) int { return cmp.Or(cmp.Compare(b.Price, a.Price), cmp.Compare(a.At, b.At)) })
		for i, b := range bids[:min(10, len(bids))] {
			out = append(out, Row{b.Auction, b.Bidder, b.Price, b.Channel, b.URL, b.At, b.Extra, int64(i + 1)})
		}
	}
	return out
}
