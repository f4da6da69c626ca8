package queries

import "github.com/sabot-stream/sabot"

// Q17 summarizes the prices of each auction's bids by day.
//
//	SELECT auction, strftime(dateTime, '%Y-%m-%d') AS day,
//	    count(*) AS total_bids,
//	    count(*) FILTER (WHERE price < 10000) AS rank1_bids,
//	    count(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bids,
//	    count(*) FILTER (WHERE price >= 1000000) AS rank3_bids,
//	    min(price) AS min_price, max(price) AS max_price, avg(price) AS avg_price, sum(price) AS sum_price
//	FROM bid
//	GROUP BY auction, day
func (q query) Q17() {
	results := append(columns("auction", "day", "total_bids", "rank1_bids", "rank2_bids", "rank3_bids",
		"min_price", "max_price", "sum_price"),
		sabot.Col("sum_price").Div(sabot.Col("total_bids")).As("avg_price"))
	q.bids().
		Select(append(columns("auction", "price"), dayOf("%Y-%m-%d").As("day"))...).
		KeyBy("auction", "day").
		Aggregate("days", append(ranked("bids", sabot.Count()), sabot.Min("price").As("min_price"),
			sabot.Max("price").As("max_price"), sabot.Sum("price").As("sum_price"))...).
		Select(results...).
		Changes().
		Sink("result", q.result())
}
