package queries

import (
	"time"

	"github.com/sabot-stream/sabot"
)

// Q8 finds persons who open an auction in the same 10-second window in which they register.
//
//	SELECT DISTINCT p.id, p.name, p.window_start AS stime
//	FROM TUMBLE(person, dateTime, INTERVAL '10' SECOND) p
//	JOIN TUMBLE(auction, dateTime, INTERVAL '10' SECOND) a
//	    ON p.id = a.seller AND p.window_start = a.window_start AND p.window_end = a.window_end
func (q query) Q8() {
	q.persons().KeyBy("id").
		SemiJoin("sellers", q.auctions().KeyBy("seller"),
			sabot.InWindow(sabot.Tumbling(10*time.Second)),
			sabot.Columns(sabot.Col("person.id"), sabot.Col("name"), sabot.Col("window_start").As("stime"))).
		Sink("result", q.result())
}
