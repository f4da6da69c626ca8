package queries

import "github.com/sabot-stream/sabot"

// Q0 passes all bids through.
//
//	SELECT auction, bidder, price, dateTime, extra
//	FROM bid
func (q query) Q0() {
	q.bids().
		Select(sabot.Col("auction"), sabot.Col("bidder"), sabot.Col("price"), sabot.Col("dateTime"), sabot.Col("extra")).
		Sink("result", q.result())
}
