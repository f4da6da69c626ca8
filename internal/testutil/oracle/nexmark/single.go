package nexmark

import (
	"net/url"
	"strings"
)

// The queries in this file are stateless.

func q0(e *Events) (out []Row) {
	for _, b := range e.Bids {
		out = append(out, Row{b.Auction, b.Bidder, b.Price, b.At, b.Extra})
	}
	return out
}

// euros converts a price at the rate 0.908.
func euros(price int64) Decimal { return Decimal(price * 908) }

func q1(e *Events) (out []Row) {
	for _, b := range e.Bids {
		out = append(out, Row{b.Auction, b.Bidder, euros(b.Price), b.At, b.Extra})
	}
	return out
}

func q2(e *Events) (out []Row) {
	for _, b := range e.Bids {
		if b.Auction%123 == 0 {
			out = append(out, Row{b.Auction, b.Price})
		}
	}
	return out
}

func q10(e *Events) (out []Row) {
	for _, b := range e.Bids {
		out = append(out, Row{b.Auction, b.Bidder, b.Price, b.At, b.Extra, b.At.day(), b.At.minute()})
	}
	return out
}

func q13(e *Events) (out []Row) {
	for _, b := range e.Bids {
		if value, ok := e.Side[b.Auction%10_000]; ok {
			out = append(out, Row{b.Auction, b.Bidder, b.Price, b.At, value})
		}
	}
	return out
}

func q14(e *Events) (out []Row) {
	for _, b := range e.Bids {
		price := euros(b.Price)
		if price <= 1_000_000*1000 || price >= 50_000_000*1000 {
			continue
		}
		kind := "nightTime"
		switch hour := b.At.clock().Hour(); {
		case hour >= 8 && hour <= 18:
			kind = "dayTime"
		case hour == 7 || hour == 19:
			kind = "otherTime"
		}
		out = append(out, Row{b.Auction, b.Bidder, price, kind, b.At, b.Extra, int64(strings.Count(b.Extra, "c"))})
	}
	return out
}

func q21(e *Events) (out []Row) {
	ids := map[string]string{"apple": "0", "google": "1", "facebook": "2", "baidu": "3"}
	for _, b := range e.Bids {
		id, ok := ids[strings.ToLower(b.Channel)]
		if !ok {
			address, err := url.Parse(b.URL)
			if err != nil || !address.Query().Has("channel_id") {
				continue
			}
			id = address.Query().Get("channel_id")
		}
		out = append(out, Row{b.Auction, b.Bidder, b.Price, b.Channel, id})
	}
	return out
}

func q22(e *Events) (out []Row) {
	for _, b := range e.Bids {
		// The path starts at index 3, after the scheme and the host.
		parts := append(strings.Split(b.URL, "/"), "", "", "", "", "", "")
		out = append(out, Row{b.Auction, b.Bidder, b.Price, b.Channel, parts[3], parts[4], parts[5]})
	}
	return out
}
