package queries

import (
	"time"

	"github.com/sabot-stream/sabot"
)

// Q12 counts the bids of each bidder in 10-second windows of processing time.
//
//	SELECT bidder, count(*) AS bid_count, window_start AS starttime, window_end AS endtime
//	FROM TUMBLE((SELECT *, now() AS seen FROM bid), seen, INTERVAL '10' SECOND)
//	GROUP BY bidder, window_start, window_end
func (q query) Q12() {
	q.bids().
		KeyBy("bidder").
		Window(sabot.Tumbling(10*time.Second).ByClock()).
		Aggregate("counts", sabot.Count().As("bid_count")).
		Select(sabot.Col("bidder"), sabot.Col("bid_count"), sabot.Col("window_start").As("starttime"),
			sabot.Col("window_end").As("endtime")).
		Sink("result", q.result())
}
