package queries

import "github.com/sabot-stream/sabot"

// Q14 filters bids by price, classifies their time of day, and counts a letter.
//
//	SELECT auction, bidder, price * 0.908 AS price,
//	    CASE WHEN hour(dateTime) BETWEEN 8 AND 18 THEN 'dayTime'
//	         WHEN hour(dateTime) IN (7, 19) THEN 'otherTime'
//	         ELSE 'nightTime' END AS bidTimeType,
//	    dateTime, extra, length(extra) - length(replace(extra, 'c', '')) AS c_counts
//	FROM bid
//	WHERE price * 0.908 > 1000000 AND price * 0.908 < 50000000
func (q query) Q14() {
	hour := sabot.Extract("hour", sabot.Col("dateTime"))
	timeOfDay := sabot.If(sabot.Call("between", hour, 8, 18), "dayTime",
		sabot.If(sabot.Call("in", hour, 7, 19), "otherTime", "nightTime"))
	withoutC := sabot.Call("replace", sabot.Col("extra"), "c", "")
	q.bids().
		Filter(euros().Gt(1_000_000).And(euros().Lt(50_000_000))).
		Select(sabot.Col("auction"), sabot.Col("bidder"), euros().As("price"), timeOfDay.As("bidTimeType"),
			sabot.Col("dateTime"), sabot.Col("extra"),
			sabot.Call("length", sabot.Col("extra")).Sub(sabot.Call("length", withoutC)).As("c_counts")).
		Sink("result", q.result())
}
