package queries

import "github.com/sabot-stream/sabot"

// Q3 finds the sellers in category 10 from three states.
//
//	SELECT p.name, p.city, p.state, a.id
//	FROM auction a JOIN person p ON a.seller = p.id
//	WHERE a.category = 10 AND p.state IN ('OR', 'ID', 'CA')
func (q query) Q3() {
	q.auctions().Filter(sabot.Col("category").Eq(10)).
		KeyBy("seller").
		Join("sellers", q.persons().KeyBy("id"),
			sabot.Where(sabot.Call("in", sabot.Col("state"), "OR", "ID", "CA")),
			sabot.Columns(sabot.Col("name"), sabot.Col("city"), sabot.Col("state"), sabot.Col("auction.id"))).
		Sink("result", q.result())
}
