package nexmark

import "strconv"

// columnsOf lists each table's columns in schema order.
var columnsOf = map[Table][]column{
	Persons: {
		number("id", personID),
		text("name", 14, (*generator).name),
		text("emailAddress", 30, (*generator).email),
		text("creditCard", 19, (*generator).creditCard),
		text("city", 8, func(g *generator, e int64, dst []byte) []byte { return append(dst, g.home(e).city...) }),
		text("state", 2, func(g *generator, e int64, dst []byte) []byte { return append(dst, g.home(e).state...) }),
		instant("dateTime", (*generator).dateTime),
		filler("extra", drawPersonExtra, 0, 160),
	},
	Auctions: {
		number("id", auctionID),
		filler("itemName", drawItem, 5, 30),
		filler("description", drawDescription, 20, 120),
		number("initialBid", (*generator).initialBid),
		number("reserve", func(g *generator, e int64) int64 { return g.initialBid(e) + g.price(g.draw(e, drawReserve)) }),
		instant("dateTime", (*generator).dateTime),
		instant("expires", (*generator).expires),
		number("seller", (*generator).seller),
		number("category", func(g *generator, e int64) int64 { return 10 + below(g.draw(e, drawCategory), 5) }),
		filler("extra", drawAuctionExtra, 0, 500),
	},
	Bids: {
		number("auction", (*generator).bidAuction),
		number("bidder", (*generator).bidder),
		number("price", func(g *generator, e int64) int64 { return g.price(g.draw(e, drawPrice)) }),
		text("channel", 12, (*generator).channel),
		text("url", 70, (*generator).url),
		instant("dateTime", (*generator).dateTime),
		filler("extra", drawBidExtra, 0, 60),
	},
}

func (g *generator) initialBid(event int64) int64 { return g.price(g.draw(event, drawFirstBid)) }

// maxAuctionLength is measured in events.
const maxAuctionLength = 30_000

// expires returns an auction's end. It is another event's time, so some bids hit it exactly.
func (g *generator) expires(event int64) int64 {
	return g.timeline.at(g.slotOf(event) + 1 + near(g.draw(event, drawLife), maxAuctionLength))
}

var (
	firstNames = []string{"Ada", "Blaise", "Carl", "Dorothy", "Edsger", "Frances", "Grace", "Hedy", "Ivan", "Joan",
		"Kurt", "Lise", "Mary", "Niels", "Olga", "Paul"}
	lastNames = []string{"Abel", "Banks", "Clark", "Dunn", "Ellis", "Frost", "Gray", "Hill", "Irwin", "Jones", "King",
		"Lane", "Moss", "North", "Owens", "Price"}
	homes = []home{{"Portland", "OR"}, {"Eugene", "OR"}, {"Boise", "ID"}, {"Oakland", "CA"}, {"San Diego", "CA"},
		{"Seattle", "WA"}, {"Tucson", "AZ"}, {"Cheyenne", "WY"}, {"Denver", "CO"}, {"Reno", "NV"}}
)

type home struct{ city, state string }

func (g *generator) home(event int64) home {
	return homes[below(g.draw(event, drawCity), int64(len(homes)))]
}

func (g *generator) name(event int64, dst []byte) []byte {
	h := g.draw(event, drawName)
	return append(append(append(dst, firstNames[h&15]...), ' '), lastNames[h>>4&15]...)
}

// email returns an address that is unique, because it contains the id.
func (g *generator) email(event int64, dst []byte) []byte {
	h := g.draw(event, drawName)
	dst = append(append(append(dst, firstNames[h&15]...), '.'), lastNames[h>>4&15]...)
	return append(strconv.AppendInt(dst, personID(g, event), 10), "@example.com"...)
}

// creditCard returns four groups of four digits.
func (g *generator) creditCard(event int64, dst []byte) []byte {
	h := g.draw(event, drawCard)
	for i := range 16 {
		if i > 0 && i%4 == 0 {
			dst = append(dst, ' ')
		}
		dst = append(dst, '0'+byte(h&15%10))
		h >>= 4
	}
	return dst
}
