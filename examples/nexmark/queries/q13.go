package queries

import (
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
)

// Q13 enriches each bid from a static table, keyed by its auction modulo 10,000.
//
//	SELECT b.auction, b.bidder, b.price, b.dateTime, s.value
//	FROM bid b JOIN side_input s ON b.auction % 10000 = s.key
func (q query) Q13() {
	sideInput := sabot.TableOf(file.Source{URL: strings.TrimSuffix(q.EventsDir, "/") + "/side_input.parquet"})
	q.bids().
		Select(append(columns("auction", "bidder", "price", "dateTime"), sabot.Col("auction").Mod(10_000).As("side"))...).
		Lookup("side_input", sideInput, sabot.On("side", "key"),
			sabot.Columns(columns("auction", "bidder", "price", "dateTime", "value")...)).
		Sink("result", q.result())
}
