package queries

import "github.com/sabot-stream/sabot"

// Q6 computes, for each sold auction, the moving average of its price and up to 10 prices that its
// seller achieved earlier.
//
//	SELECT id, seller, avg(price) OVER (
//	    PARTITION BY seller ORDER BY sold ROWS BETWEEN 10 PRECEDING AND CURRENT ROW) AS avg_price
//	FROM (
//	    SELECT a.id, a.seller, b.price, b.dateTime AS sold
//	    FROM auction a JOIN bid b ON b.auction = a.id AND b.dateTime BETWEEN a.dateTime AND a.expires
//	    QUALIFY row_number() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.dateTime) = 1
//	)
func (q query) Q6() {
	q.bids().KeyBy("auction").
		Join("open", q.auctions().KeyBy("id"), whileOpen(),
			sabot.Columns(append(columns("id", "seller", "price"), sabot.Col("bid.dateTime").As("sold"))...)).
		KeyBy("id").
		Top("winner", 1, sabot.Desc("price"), sabot.Asc("sold")).
		KeyBy("seller").
		Over("last", sabot.RowsBefore(10).By(sabot.Asc("sold")), sabot.Sum("price").As("sum"), sabot.Count().As("auctions")).
		Select(sabot.Col("id"), sabot.Col("seller"), sabot.Col("sum").Div(sabot.Col("auctions")).As("avg_price")).
		Changes().
		Sink("result", q.result())
}
