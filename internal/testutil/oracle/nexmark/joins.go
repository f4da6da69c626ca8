package nexmark

import (
	"slices"
)

func (e *Events) auctionsByID() map[int64]Auction {
	out := map[int64]Auction{}
	for _, a := range e.Auctions {
		out[a.ID] = a
	}
	return out
}

func (e *Events) personsByID() map[int64]Person {
	out := map[int64]Person{}
	for _, p := range e.Persons {
		out[p.ID] = p
	}
	return out
}

// winners returns each auction's highest valid bid. The earliest bid wins a tie.
func (e *Events) winners() map[int64]Bid {
	auctions, out := e.auctionsByID(), map[int64]Bid{}
	for _, b := range e.Bids {
		a, ok := auctions[b.Auction]
		if !ok || b.At < a.At || b.At > a.Expires {
			continue
		}
		best, ok := out[a.ID]
		if !ok || b.Price > best.Price || (b.Price == best.Price && b.At < best.At) {
			out[a.ID] = b
		}
	}
	return out
}

func q3(e *Events) (out []Row) {
	persons := e.personsByID()
	for _, a := range e.Auctions {
		p, ok := persons[a.Seller]
		if ok && a.Category == 10 && (p.State == "OR" || p.State == "ID" || p.State == "CA") {
			out = append(out, Row{p.Name, p.City, p.State, a.ID})
		}
	}
	return out
}

func q4(e *Events) (out []Row) {
	winners, finals := e.winners(), map[int64][]int64{}
	for _, a := range e.Auctions {
		if b, ok := winners[a.ID]; ok {
			finals[a.Category] = append(finals[a.Category], b.Price)
		}
	}
	for category, prices := range finals {
		out = append(out, Row{category, average(prices)})
	}
	return out
}

func average(prices []int64) int64 {
	sum := int64(0)
	for _, p := range prices {
		sum += p
	}
	return sum / int64(len(prices))
}

func q6(e *Events) (out []Row) {
	winners, sold := e.winners(), map[int64][]Auction{}
	for _, a := range e.Auctions {
		if _, ok := winners[a.ID]; ok {
			sold[a.Seller] = append(sold[a.Seller], a)
		}
	}
	for seller, auctions := range sold {
		slices.SortFunc(auctions, func(a, b Auction) int { return int(winners[a.ID].At - winners[b.ID].At) })
		var prices []int64
		for _, a := range auctions {
			prices = append(prices, winners[a.ID].Price)
			out = append(out, Row{a.ID, seller, average(prices[max(0, len(prices)-11):])})
		}
	}
	return out
}

func q8(e *Events) (out []Row) {
	type opened struct {
		seller int64
		window Time
	}
	have := map[opened]bool{}
	for _, a := range e.Auctions {
		have[opened{a.Seller, a.At.start(10 * second)}] = true
	}
	for _, p := range e.Persons {
		if window := p.At.start(10 * second); have[opened{p.ID, window}] {
			out = append(out, Row{p.ID, p.Name, window})
		}
	}
	return out
}

func q9(e *Events) (out []Row) {
	winners := e.winners()
	for _, a := range e.Auctions {
		if b, ok := winners[a.ID]; ok {
			out = append(out, Row{a.ID, a.Item, a.Description, a.InitialBid, a.Reserve, a.At, a.Expires, a.Seller, a.Category,
				a.Extra, b.Auction, b.Bidder, b.Price, b.At, b.Extra})
		}
	}
	return out
}

func q20(e *Events) (out []Row) {
	auctions := e.auctionsByID()
	for _, b := range e.Bids {
		if a, ok := auctions[b.Auction]; ok && a.Category == 10 {
			out = append(out, Row{b.Auction, b.Bidder, b.Price, b.Channel, b.URL, b.At, b.Extra, a.Item, a.Description,
				a.InitialBid, a.Reserve, a.At, a.Expires, a.Seller, a.Category, a.Extra})
		}
	}
	return out
}

func q23(e *Events) (out []Row) {
	persons, selling := e.personsByID(), map[int64][]Auction{}
	for _, a := range e.Auctions {
		selling[a.Seller] = append(selling[a.Seller], a)
	}
	for _, b := range e.Bids {
		p, ok := persons[b.Bidder]
		if !ok {
			continue
		}
		for _, a := range selling[b.Bidder] {
			out = append(out, Row{b.Bidder, b.Price, b.Channel, b.URL, b.Extra, p.ID, p.Name, p.Email, p.CreditCard, p.City,
				p.State, p.Extra, a.Item, a.Description, a.InitialBid, a.Reserve, a.At, a.Expires, a.Seller, a.Category, a.Extra})
		}
	}
	return out
}
