package queries

import "github.com/sabot-stream/sabot"

// Q22 extracts the directories from each bid's URL. The first three parts precede the path.
//
//	SELECT auction, bidder, price, channel,
//	    split_part(url, '/', 4) AS dir1, split_part(url, '/', 5) AS dir2, split_part(url, '/', 6) AS dir3
//	FROM bid
func (q query) Q22() {
	part := func(n int) sabot.Expr { return sabot.Call("split_part", sabot.Col("url"), "/", n) }
	q.bids().
		Select(sabot.Col("auction"), sabot.Col("bidder"), sabot.Col("price"), sabot.Col("channel"), part(4).As("dir1"),
			part(5).As("dir2"), part(6).As("dir3")).
		Sink("result", q.result())
}
