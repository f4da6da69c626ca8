package nexmark

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// Table names a kind of event.
type Table string

// The tables of a Source.
const (
	Persons  Table = "person"
	Auctions Table = "auction"
	Bids     Table = "bid"
)

// MaxDelay is the default of Source.OutOfOrder, and the delay for which the queries of Nexmark wait.
const MaxDelay = 4 * time.Second

// Source is a connectors.Source of one table. Several sources with the same fields, except for Table and
// Splits, have tables that fit together.
type Source struct {
	Table  Table
	Events int64 // of all three tables; 0: unbounded
	Seed   uint64
	Splits int     // 0: 1
	Rate   float64 // events of all tables per second of event time, at most a million; 0: 10,000
	// OutOfOrder limits how late a row comes, measured in event time: always by less than this. 0: MaxDelay;
	// negative: rows come in the order of their event times.
	OutOfOrder time.Duration
	Start      time.Time // event time at which the data begins; zero: 2024-01-01
}

// mostEvents keeps event times and ids far from an overflow.
const mostEvents = 1 << 50

// withDefaults returns s with zero values replaced by their defaults.
func (s Source) withDefaults() Source {
	if s.Splits == 0 {
		s.Splits = 1
	}
	if s.Rate == 0 {
		s.Rate = 10_000
	}
	if s.OutOfOrder == 0 {
		s.OutOfOrder = MaxDelay
	}
	if s.Start.IsZero() {
		s.Start = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	return s
}

// check reports all invalid fields.
func (s Source) check() error {
	var bad []error
	say := func(wrong bool, format string, args ...any) {
		if wrong {
			bad = append(bad, fmt.Errorf("nexmark: "+format, args...))
		}
	}
	say(columnsOf[s.Table] == nil, "Table is %q; it must be %s, %s or %s", s.Table, Persons, Auctions, Bids)
	say(s.Events < 0 || s.Events > mostEvents, "Events is %d; it must be 0 (unbounded) to %d", s.Events, int64(mostEvents))
	say(s.Splits < 0 || s.Splits > 1<<16, "Splits is %d; it must be 0 to 65536", s.Splits)
	say(!(s.Rate >= 1e-4 && s.Rate <= 1e6),
		"Rate is %v events per second; it must be 0.0001 to 1000000, so that each event has a time of its own", s.Rate)
	if len(bad) == 0 && s.Events > 0 {
		span := float64(s.Events) / s.Rate
		say(span > 100*365*86400, "%d events at %v per second take more than a hundred years of event time; use a higher Rate",
			s.Events, s.Rate)
	}
	return sabot.WithKind(sabot.Invalid, errors.Join(bad...))
}

// Identity implements connectors.Identifier. It names everything that the rows depend on.
func (s Source) Identity() string {
	s = s.withDefaults()
	return fmt.Sprintf("nexmark %s, seed %d, %d events in %d splits, %v per second from %s, out of order by %s", s.Table,
		s.Seed, s.Events, s.Splits, s.Rate, s.Start.UTC().Format(time.RFC3339Nano), max(0, s.OutOfOrder))
}

// Describe implements connectors.Source.
func (s Source) Describe(context.Context, connectors.Env) (*arrow.Schema, []connectors.Split, error) {
	s = s.withDefaults()
	if err := s.check(); err != nil {
		return nil, nil, err
	}
	splits := make([]connectors.Split, s.Splits)
	for i := range splits {
		splits[i] = connectors.Split{ID: connectors.SplitID(strconv.Itoa(i)), Bounded: s.Events > 0}
	}
	return s.Table.schema(), splits, nil
}

func (t Table) schema() *arrow.Schema {
	var fields []arrow.Field
	for _, c := range columnsOf[t] {
		fields = append(fields, arrow.Field{Name: c.name, Type: c.kind})
	}
	return arrow.NewSchema(fields, nil)
}

// Open implements connectors.Source.
func (s Source) Open(
	_ context.Context, env connectors.Env, schema *arrow.Schema, split connectors.Split, at connectors.Position,
) (connectors.Reader, error) {
	s = s.withDefaults()
	if err := s.check(); err != nil {
		return nil, err
	}
	number, err := strconv.Atoi(string(split.ID))
	if err != nil || number < 0 || number >= s.Splits {
		return nil, sabot.WithKind(sabot.Invalid,
			fmt.Errorf("nexmark: there is no split %q: Splits is %d", split.ID, s.Splits))
	}
	r := &reader{gen: newGenerator(s), schema: schema, share: newShare(s, number), most: env.MaxRows}
	if r.most <= 0 {
		r.most = defaultRows
	}
	rowBytes := 0
	for _, f := range schema.Fields() {
		i := slices.IndexFunc(columnsOf[s.Table], func(c column) bool { return c.name == f.Name })
		if i < 0 {
			return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("nexmark: table %s has no column %q", s.Table, f.Name))
		}
		r.columns = append(r.columns, columnsOf[s.Table][i])
		rowBytes += columnsOf[s.Table][i].bytes
	}
	r.most = min(r.most, max(1, chunkBytes/max(1, rowBytes)))
	if at != "" {
		if r.next, err = strconv.ParseInt(string(at), 10, 64); err != nil || r.next < 0 {
			return nil, sabot.WithKind(sabot.Corrupt, fmt.Errorf("nexmark: invalid position %q of split %s", at, split.ID))
		}
	}
	return r, nil
}

// Of 50 consecutive events, the first is a person, the next three are auctions, and the others bids.
const (
	groupSize = 50
	auctions  = 3
	bids      = groupSize - 1 - auctions
)

// share is the part of a table that one split has: every n-th group of 50 events.
type share struct {
	first, width  int64 // of the table's events in a group
	split, splits int64
	rows          int64
}

func newShare(s Source, split int) share {
	sh := share{split: int64(split), splits: int64(s.Splits)}
	switch s.Table {
	case Persons:
		sh.first, sh.width = 0, 1
	case Auctions:
		sh.first, sh.width = 1, auctions
	case Bids:
		sh.first, sh.width = 1+auctions, bids
	}
	if s.Events == 0 {
		sh.rows = math.MaxInt64
		return sh
	}
	whole, rest := s.Events/groupSize, s.Events%groupSize
	sh.rows = (whole - sh.split + sh.splits - 1) / sh.splits * sh.width
	if whole%sh.splits == sh.split {
		sh.rows += min(sh.width, max(0, rest-sh.first))
	}
	return sh
}

// events fills dst with the numbers of the events of consecutive rows.
func (s share) events(dst []int64, row int64) {
	group, in := row/s.width, row%s.width
	next := (group*s.splits+s.split)*groupSize + s.first
	for i := range dst {
		dst[i] = next + in
		if in++; in == s.width {
			in = 0
			next += s.splits * groupSize
		}
	}
}
