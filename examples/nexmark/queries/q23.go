package queries

import "github.com/sabot-stream/sabot"

// Q23 joins each bid with its bidder, and with the auctions that the bidder has opened.
//
//	SELECT b.bidder, b.price, b.channel, b.url, b.extra AS bid_extra,
//	    p.id AS person_id, p.name, p.emailAddress, p.creditCard, p.city, p.state, p.extra AS person_extra,
//	    a.itemName, a.description, a.initialBid, a.reserve, a.dateTime AS auction_dateTime, a.expires, a.seller,
//	    a.category, a.extra AS auction_extra
//	FROM bid b JOIN person p ON b.bidder = p.id JOIN auction a ON a.seller = b.bidder
func (q query) Q23() {
	sellers := q.persons().KeyBy("id").
		Join("sellers", q.auctions().KeyBy("seller"), sabot.Columns(append(
			columns("name", "emailAddress", "creditCard", "city", "state", "itemName", "description", "initialBid", "reserve",
				"expires", "seller", "category"),
			sabot.Col("person.id").As("person_id"), sabot.Col("person.extra").As("person_extra"),
			sabot.Col("auction.dateTime").As("auction_dateTime"), sabot.Col("auction.extra").As("auction_extra"))...))
	q.bids().KeyBy("bidder").
		Join("bidders", sellers.KeyBy("person_id"), sabot.Columns(append(
			columns("bidder", "price", "channel", "url", "person_id", "name", "emailAddress", "creditCard", "city", "state",
				"person_extra", "itemName", "description", "initialBid", "reserve", "auction_dateTime", "expires", "seller",
				"category",
				"auction_extra"),
			sabot.Col("extra").As("bid_extra"))...)).
		Sink("result", q.result())
}
