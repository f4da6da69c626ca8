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

// clock returns the time as Go's type, in UTC.
func (t Time) clock() time.Time { return time.UnixMicro(int64(t)).UTC() }

func (t Time) day() string    { return t.clock().Format(time.DateOnly) }
func (t Time) minute() string { return t.clock().Format("15:04") }

// start returns the start of the window of the given size in which t lies.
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
		e.Persons = append(e.Persons, Person{ID: t.ints["id"][i], Name: t.texts["name"][i], Email: t.texts["emailAddress"][i],
			CreditCard: t.texts["creditCard"][i], City: t.texts["city"][i], State: t.texts["state"][i],
			Extra: t.texts["extra"][i], At: Time(t.ints["dateTime"][i])})
	}
	t, err = load(dir, "auction", "id initialBid reserve dateTime expires seller category", "itemName description extra")
	if err != nil {
		return nil, err
	}
	for i := range t.rows {
		e.Auctions = append(e.Auctions, Auction{ID: t.ints["id"][i], Item: t.texts["itemName"][i],
			Description: t.texts["description"][i], InitialBid: t.ints["initialBid"][i], Reserve: t.ints["reserve"][i],
			At: Time(t.ints["dateTime"][i]), Expires: Time(t.ints["expires"][i]), Seller: t.ints["seller"][i],
			Category: t.ints["category"][i], Extra: t.texts["extra"][i]})
	}
	t, err = load(dir, "bid", "auction bidder price dateTime", "channel url extra")
	if err != nil {
		return nil, err
	}
	for i := range t.rows {
		e.Bids = append(e.Bids, Bid{Auction: t.ints["auction"][i], Bidder: t.ints["bidder"][i], Price: t.ints["price"][i],
			Channel: t.texts["channel"][i], URL: t.texts["url"][i], At: Time(t.ints["dateTime"][i]),
			Extra: t.texts["extra"][i]})
	}
	t, err = load(dir, "side_input", "key", "value")
	if err != nil {
		return nil, err
	}
	for i := range t.rows {
		e.Side[t.ints["key"][i]] = t.texts["value"][i]
	}
	return e, nil
}

// table has the columns of a file by name. Times are among the ints.
type table struct {
	rows  int
	ints  map[string][]int64
	texts map[string][]string
}

// load reads a file and checks that it has the columns, whose names are separated by spaces.
func load(dir, name, ints, texts string) (*table, error) {
	path := filepath.Join(dir, name+".parquet")
	from, err := oracle.ReadTable(path)
	if err != nil {
		return nil, err
	}
	defer from.Release()
	t := &table{rows: int(from.NumRows()), ints: map[string][]int64{}, texts: map[string][]string{}}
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
					t.texts[column.Name()] = append(t.texts[column.Name()], strings.Clone(chunk.Value(i)))
				}
			}
		}
	}
	for _, c := range strings.Fields(ints) {
		if len(t.ints[c]) != t.rows {
			return nil, fmt.Errorf("%s has no column %s of integers or times", path, c)
		}
	}
	for _, c := range strings.Fields(texts) {
		if len(t.texts[c]) != t.rows {
			return nil, fmt.Errorf("%s has no column %s of text", path, c)
		}
	}
	return t, nil
}
