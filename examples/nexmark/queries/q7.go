package queries

import (
	"time"

	"github.com/sabot-stream/sabot"
)

// Q7 finds the highest bids of each 10 seconds. A bid on the boundary of two windows belongs to
// both.
//
//	SELECT b.auction, b.price, b.bidder, b.dateTime, b.extra
//	FROM bid b JOIN (
//	    SELECT max(price) AS price, window_start, window_end
//	    FROM TUMBLE(bid, dateTime, INTERVAL '10' SECOND) GROUP BY window_start, window_end
//	) m ON b.price = m.price AND b.dateTime BETWEEN m.window_start AND m.window_end
func (q query) Q7() {
	const window = 10 * time.Second
	bids := q.bids()
	// Two-phase aggregation spreads the global maximum over several lanes.
	highest := bids.
		Select(sabot.Col("auction").Mod(64).As("part"), sabot.Col("price")).
		KeyBy("part").
		Window(sabot.Tumbling(window)).Aggregate("parts", sabot.Max("price").As("price")).
		Select(sabot.Lit(0).As("all"), sabot.Col("price")).
		KeyBy("all").
		Window(sabot.Tumbling(window)).Aggregate("highest", sabot.Max("price").As("price"))
	bids.
		KeyBy("price").
		Join("winners", highest.KeyBy("price"),
			sabot.Between(time.Microsecond, window), // a window's event time is its last microsecond
			sabot.Where(sabot.Call("between", sabot.Col("dateTime"), sabot.Col("window_start"), sabot.Col("window_end"))),
			sabot.Columns(sabot.Col("auction"), sabot.Col("bid.price"), sabot.Col("bidder"), sabot.Col("dateTime"),
				sabot.Col("extra"))).
		Sink("result", q.result())
}
