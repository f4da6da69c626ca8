package queries

import "github.com/sabot-stream/sabot"

// Q4 computes the average final price of each category. The final price of an auction is its
// highest bid while it was open.
//
//	SELECT category AS id, avg(final) AS final
//	FROM (
//	    SELECT a.id, a.category, max(b.price) AS final
//	    FROM auction a JOIN bid b ON b.auction = a.id AND b.dateTime BETWEEN a.dateTime AND a.expires
//	    GROUP BY a.id, a.category
//	)
//	GROUP BY category
func (q query) Q4() {
	q.bids().KeyBy("auction").
		Join("open", q.auctions().KeyBy("id"), whileOpen(), sabot.Columns(columns("id", "category", "price")...)).
		KeyBy("id").
		Aggregate("final", sabot.Max("price").As("final"), sabot.Max("category").As("category")).
		KeyBy("category").
		Aggregate("average", sabot.Sum("final").As("sum"), sabot.Count().As("auctions")).
		Select(sabot.Col("category").As("id"), sabot.Col("sum").Div(sabot.Col("auctions")).As("final")).
		Changes().
		Sink("result", q.result())
}

// whileOpen matches bids placed while their auction was open.
func whileOpen() sabot.JoinOption {
	return sabot.Where(sabot.Call("between", sabot.Col("bid.dateTime"), sabot.Col("auction.dateTime"),
		sabot.Col("expires")))
}
