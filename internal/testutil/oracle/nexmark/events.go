package nexmark

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/internal/testutil/oracle"
)

// Time is a point in time, in microseconds since 1970.
type Time int64

const second Time = 1_000_000

// clock converts t to a time.Time in UTC.
func (t Time) clock() time.Time { return time.UnixMicro(int64(t)).UTC() }

func (t Time) day() string    { return t.clock().Format(time.DateOnly) }
func (t Time) minute() string { return t.clock().Format("15:04") }

// start returns the start of the tumbling window that contains t.
func (t Time) start(size Time) Time {
	if t < 0 {
		return -((-t + size - 1) / size * size)
	}
	return t / size * size
}

// Person is a row of person.parquet.
type Person struct {
	ID                                          int64
	Name, Email, CreditCard, City, State, Extra string
	At                                          Time
}

// Auction is a row of auction.parquet.
type Auction struct {
	ID                  int64
	Item, Description   string
	InitialBid, Reserve int64
	At, Expires         Time
	Seller, Category    int64
	Extra               string
}

// Bid is a row of bid.parquet.
type Bid struct {
	Auction, Bidder, Price int64
	Channel, URL           string
	At                     Time
	Extra                  string
}

// Events is the whole input.
type Events struct {
	Persons  []Person
	Auctions []Auction
	Bids     []Bid
	Side     map[int64]string
}

// Read reads the files of a folder.
func Read(dir string) (*Events, error) {
	e := &Events{Side: map[int64]string{}}
	t, err := load(dir, "person", "id dateTime", "name emailAddress creditCard city state extra")
	if err != nil {
		return nil, err
	}
	for i := range t.rows {
		e.Persons = append(e.Persons, Person{ID: t.ints["id"][i], Name: t.strs["name"][i], Email: t.strs["emailAddress"][i],
			CreditCard: t.strs["creditCard"][i], City: t.strs["city"][i], State: t.strs["state"][i],
			Extra: t.strs["extra"][i], At: Time(t.ints["dateTime"][i])})
	}
	t, err = load(dir, "auction", "id initialBid reserve dateTime expires seller category", "itemName description extra")
	if err != nil {
		return nil, err
	}
	for i := range t.rows {
		e.Auctions = append(e.Auctions, Auction{ID: t.ints["id"][i], Item: t.strs["itemName"][i],
			Description: t.strs["description"][i], InitialBid: t.ints["initialBid"][i], Reserve: t.ints["reserve"][i],
			At: Time(t.ints["dateTime"][i]), Expires: Time(t.ints["expires"][i]), Seller: t.ints["seller"][i],
			Category: t.ints["category"][i], Extra: t.strs["extra"][i]})
	}
	t, err = load(dir, "bid", "auction bidder price dateTime", "channel url extra")
	if err != nil {
		return nil, err
	}
	for i := range t.rows {
		e.Bids = append(e.Bids, Bid{Auction: t.ints["auction"][i], Bidder: t.ints["bidder"][i], Price: t.ints["price"][i],
			Channel: t.strs["channel"][i], URL: t.strs["url"][i], At: Time(t.ints["dateTime"][i]),
			Extra: t.strs["extra"][i]})
	}
	t, err = load(dir, "side_input", "key", "value")
	if err != nil {
		return nil, err
	}
	for i := range t.rows {
		e.Side[t.ints["key"][i]] = t.strs["value"][i]
	}
	return e, nil
}

// table holds a file's columns by name. Timestamps are stored as integers.
type table struct {
	rows int
	ints map[string][]int64
	strs map[string][]string
}

// load reads a file and checks that it has the space-separated columns.
func load(dir, name, ints, strs string) (*table, error) {
	path := filepath.Join(dir, name+".parquet")
	from, err := oracle.ReadTable(path)
	if err != nil {
		return nil, err
	}
	defer from.Release()
	t := &table{rows: int(from.NumRows()), ints: map[string][]int64{}, strs: map[string][]string{}}
	for c := range int(from.NumCols()) {
		column := from.Column(c)
		for _, chunk := range column.Data().Chunks() {
			for i := range chunk.Len() {
				switch chunk := chunk.(type) {
				case *array.Int64:
					t.ints[column.Name()] = append(t.ints[column.Name()], chunk.Value(i))
				case *array.Timestamp:
					t.ints[column.Name()] = append(t.ints[column.Name()], int64(chunk.Value(i)))
				case *array.String:
					t.strs[column.Name()] = append(t.strs[column.Name()], strings.Clone(chunk.Value(i)))
				}
			}
		}
	}
	for _, c := range strings.Fields(ints) {
		if len(t.ints[c]) != t.rows {
			return nil, fmt.Errorf("%s has no column %s of integers or times", path, c)
		}
	}
	for _, c := range strings.Fields(strs) {
		if len(t.strs[c]) != t.rows {
			return nil, fmt.Errorf("%s has no column %s of text", path, c)
		}
	}
	return t, nil
}
