package queries

import "github.com/sabot-stream/sabot"

// Q21 finds the id of each bid's channel. Four channels have fixed ids; other ids are in the URL.
//
//	SELECT auction, bidder, price, channel,
//	    CASE name WHEN 'apple' THEN '0' WHEN 'google' THEN '1' WHEN 'facebook' THEN '2' WHEN 'baidu' THEN '3'
//	         ELSE split_part(split_part(replace(url, '?', '&'), '&channel_id=', 2), '&', 1) END AS channel_id
//	FROM (SELECT *, lower(channel) AS name FROM bid)
//	WHERE channel_id <> ''
func (q query) Q21() {
	auction, bidder, price := sabot.Col("auction"), sabot.Col("bidder"), sabot.Col("price")
	channel, url := sabot.Col("channel"), sabot.Col("url")
	id := parameter(url, "channel_id")
	for i, name := range []string{"apple", "google", "facebook", "baidu"} {
		id = sabot.If(sabot.Col("name").Eq(name), string(rune('0'+i)), id)
	}
	q.bids().
		Select(auction, bidder, price, channel, url, sabot.Call("lower", channel).As("name")).
		Select(auction, bidder, price, channel, id.As("channel_id")).
		Filter(sabot.Col("channel_id").Ne("")).
		Sink("result", q.result())
}

// parameter extracts a URL parameter, or "". A regular expression would be several times slower.
func parameter(url sabot.Expr, name string) sabot.Expr {
	rest := sabot.Call("split_part", sabot.Call("replace", url, "?", "&"), "&"+name+"=", 2)
	return sabot.Call("split_part", rest, "&", 1)
}
