package queries

// Q10 partitions all bids by day and minute, in folders such as dt=2021-03-31/hm=23%3A59.
//
//	COPY (
//	    SELECT auction, bidder, price, dateTime, extra,
//	        strftime(dateTime, '%Y-%m-%d') AS dt, strftime(dateTime, '%H:%M') AS hm
//	    FROM bid
//	) TO 'out' (FORMAT parquet, PARTITION_BY (dt, hm))
func (q query) Q10() {
	folders := q.result()
	folders.PartitionBy = []string{"dt", "hm"}
	q.bids().
		Select(append(columns("auction", "bidder", "price", "dateTime", "extra"), dayOf("%Y-%m-%d").As("dt"),
			dayOf("%H:%M").As("hm"))...).
		Sink("result", folders)
}
