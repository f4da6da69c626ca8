package queries

import "github.com/sabot-stream/sabot"

// Q15 counts the bids, bidders and auctions of each day, in total and for three ranges of prices.
//
//	SELECT strftime(dateTime, '%Y-%m-%d') AS day,
//	    count(*) AS total_bids,
//	    count(*) FILTER (WHERE price < 10000) AS rank1_bids,
//	    count(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bids,
//	    count(*) FILTER (WHERE price >= 1000000) AS rank3_bids,
//	    -- the same four of count(DISTINCT bidder) and count(DISTINCT auction)
//	FROM bid
//	GROUP BY day
func (q query) Q15() {
	q.bids().
		Select(append(columns("bidder", "auction", "price"), dayOf("%Y-%m-%d").As("day"))...).
		KeyBy("day").
		Aggregate("days", counts()...).
		Changes().
		Sink("result", q.result())
}

// dayOf formats the time of a bid.
func dayOf(format string) sabot.Expr { return sabot.Call("format_time", sabot.Col("dateTime"), format) }

func counts() (all []sabot.Agg) {
	for _, of := range []struct {
		name string
		agg  sabot.Agg
	}{
		{"bids", sabot.Count()},
		{"bidders", sabot.CountDistinct("bidder")},
		{"auctions", sabot.CountDistinct("auction")},
	} {
		all = append(all, ranked(of.name, of.agg)...)
	}
	return all
}

// ranked returns an aggregate over all bids, and filtered copies for three price ranges.
func ranked(name string, of sabot.Agg) []sabot.Agg {
	price := sabot.Col("price")
	return []sabot.Agg{
		of.As("total_" + name),
		of.As("rank1_" + name).Where(price.Lt(10_000)),
		of.As("rank2_" + name).Where(price.Ge(10_000).And(price.Lt(1_000_000))),
		of.As("rank3_" + name).Where(price.Ge(1_000_000)),
	}
}
