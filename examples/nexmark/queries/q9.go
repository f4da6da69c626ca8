package queries

import "github.com/sabot-stream/sabot"

// Q9 finds the winning bid of each auction: the highest while it was open, earliest first.
//
//	SELECT a.*, b.auction, b.bidder, b.price, b.dateTime AS bid_dateTime, b.extra AS bid_extra
//	FROM auction a JOIN bid b ON b.auction = a.id AND b.dateTime BETWEEN a.dateTime AND a.expires
//	QUALIFY row_number() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.dateTime) = 1
func (q query) Q9() {
	q.bids().KeyBy("auction").
		Join("open", q.auctions().KeyBy("id"), whileOpen(), sabot.Columns(append(
			columns("id", "itemName", "description", "initialBid", "reserve", "auction.dateTime", "expires", "seller",
				"category",
				"auction.extra", "auction", "bidder", "price"),
			sabot.Col("bid.dateTime").As("bid_dateTime"), sabot.Col("bid.extra").As("bid_extra"))...)).
		KeyBy("id").
		Top("winner", 1, sabot.Desc("price"), sabot.Asc("bid_dateTime")).
		Changes().
		Sink("result", q.result())
}
