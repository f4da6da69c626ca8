package nexmark

import (
	"fmt"
	"strconv"
	"strings"
)

// Query describes the result of a query and computes it.
type Query struct {
	// Columns lists the result's names and types: int, text, time, or decimal with scale 3.
	Columns string
	Key     string // columns that identify a row of a changelog; empty: the query is append-only
	Folders string // Hive-style partition columns
	// Rows returns the expected rows, in any order.
	Rows func(*Events) []Row
	// Reduce, if set, normalizes a nondeterministic result for comparison with Rows.
	Reduce func([]Row) ([]Row, error)
}

// Row has a value for each column: int64, string, Time or Decimal.
type Row []any

// Decimal is a number of thousandths.
type Decimal int64

const (
	bidColumns = "auction int, bidder int, price int, channel text, url text, dateTime time, extra text"
	counts     = "total_bids int, rank1_bids int, rank2_bids int, rank3_bids int, " +
		"total_bidders int, rank1_bidders int, rank2_bidders int, rank3_bidders int, " +
		"total_auctions int, rank1_auctions int, rank2_auctions int, rank3_auctions int"
	auctionOfBid = "itemName text, description text, initialBid int, reserve int, auction_dateTime time, expires time, " +
		"seller int, category int, auction_extra text"
)

// Queries are all queries by name.
var Queries = map[string]Query{
	"q0": {Columns: "auction int, bidder int, price int, dateTime time, extra text", Rows: q0},
	"q1": {Columns: "auction int, bidder int, price decimal, dateTime time, extra text", Rows: q1},
	"q2": {Columns: "auction int, price int", Rows: q2},
	"q3": {Columns: "name text, city text, state text, id int", Rows: q3},
	"q4": {Columns: "id int, final int", Key: "id", Rows: q4},
	"q5": {Columns: "auction int, num int", Rows: q5},
	"q6": {Columns: "id int, seller int, avg_price int", Key: "id", Rows: q6},
	"q7": {Columns: "auction int, price int, bidder int, dateTime time, extra text", Rows: q7},
	"q8": {Columns: "id int, name text, stime time", Rows: q8},
	"q9": {Columns: "id int, itemName text, description text, initialBid int, reserve int, dateTime time, expires time, " +
		"seller int, category int, extra text, auction int, bidder int, price int, bid_dateTime time, bid_extra text",
		Key: "id", Rows: q9},
	"q10": {Columns: "auction int, bidder int, price int, dateTime time, extra text, dt text, hm text",
		Folders: "dt hm", Rows: q10},
	"q11": {Columns: "bidder int, bid_count int, starttime time, endtime time", Rows: q11},
	"q12": {Columns: "bidder int, bid_count int, starttime time, endtime time", Rows: q12, Reduce: q12Totals},
	"q13": {Columns: "auction int, bidder int, price int, dateTime time, value text", Rows: q13},
	"q14": {Columns: "auction int, bidder int, price decimal, bidTimeType text, dateTime time, extra text, c_counts int32",
		Rows: q14},
	"q15": {Columns: "day text, " + counts, Key: "day", Rows: q15},
	"q16": {Columns: "channel text, day text, minute text, " + counts, Key: "channel day", Rows: q16},
	"q17": {Columns: "auction int, day text, total_bids int, rank1_bids int, rank2_bids int, rank3_bids int, " +
		"min_price int, max_price int, avg_price int, sum_price int", Key: "auction day", Rows: q17},
	"q18": {Columns: bidColumns, Key: "bidder auction", Rows: q18},
	"q19": {Columns: bidColumns + ", rank_number int", Key: "auction rank_number", Rows: q19},
	"q20": {Columns: "auction int, bidder int, price int, channel text, url text, bid_dateTime time, bid_extra text, " +
		auctionOfBid, Rows: q20},
	"q21": {Columns: "auction int, bidder int, price int, channel text, channel_id text", Rows: q21},
	"q22": {Columns: "auction int, bidder int, price int, channel text, dir1 text, dir2 text, dir3 text", Rows: q22},
	"q23": {Columns: "bidder int, price int, channel text, url text, bid_extra text, person_id int, name text, " +
		"emailAddress text, creditCard text, city text, state text, person_extra text, " + auctionOfBid, Rows: q23},
}

// column is a column of a result.
type column struct {
	name, kind string
	hidden     bool // omitted by Row.format
}

func (q Query) columns() (out []column) {
	for c := range strings.SplitSeq(q.Columns, ", ") {
		name, kind, _ := strings.Cut(c, " ")
		out = append(out, column{name: name, kind: kind})
	}
	return out
}

// format renders a row with its column names. Distinct rows give distinct strings.
func (r Row) format(columns []column) string {
	var b []byte
	for i, c := range columns {
		if c.hidden {
			continue
		}
		if len(b) > 0 {
			b = append(b, ' ')
		}
		b = append(append(b, c.name...), '=')
		switch v := r[i].(type) {
		case Time:
			b = v.clock().AppendFormat(b, "2006-01-02T15:04:05.000000")
		case Decimal:
			b = fmt.Appendf(b, "%d.%03d", v/1000, v%1000)
		case string:
			b = strconv.AppendQuote(b, v)
		default:
			b = fmt.Append(b, v)
		}
	}
	return string(b)
}
