package queries

import (
	"time"

	"github.com/sabot-stream/sabot"
)

// Q11 counts the bids of each bidder's sessions. The session gap is 10 seconds.
//
//	SELECT bidder, count(*) AS bid_count, window_start AS starttime, window_end AS endtime
//	FROM SESSION(bid PARTITION BY bidder, dateTime, INTERVAL '10' SECOND)
//	GROUP BY bidder, window_start, window_end
func (q query) Q11() {
	q.bids().
		KeyBy("bidder").
		Window(sabot.Session(10*time.Second)).
		Aggregate("sessions", sabot.Count().As("bid_count")).
		Select(sabot.Col("bidder"), sabot.Col("bid_count"), sabot.Col("window_start").As("starttime"),
			sabot.Col("window_end").As("endtime")).
		Sink("result", q.result())
}
