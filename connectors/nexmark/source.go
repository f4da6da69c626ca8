package nexmark

import (
	"cmp"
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

// MaxDelay is the default for Source.OutOfOrder, and the watermark delay of the queries.
const MaxDelay = 4 * time.Second

// Source generates one table. Sources that differ only in Table and Splits can be joined.
type Source struct {
	Table  Table
	Events int64 // total across all three tables; 0: unbounded
	Seed   uint64
	Splits int     // defaults to 1
	Rate   float64 // events per second of event time, up to a million; defaults to 10,000
	// OutOfOrder is an exclusive bound on event time disorder. It defaults to MaxDelay. A negative
	// value produces ordered rows.
	OutOfOrder time.Duration
	Start      time.Time // first event time; defaults to 2024-01-01
}

// maxEvents keeps event times and ids from overflowing.
const maxEvents = 1 << 50

func (s Source) withDefaults() Source {
	s.Splits = cmp.Or(s.Splits, 1)
	s.Rate = cmp.Or(s.Rate, 10_000)
	s.OutOfOrder = cmp.Or(s.OutOfOrder, MaxDelay)
	if s.Start.IsZero() {
		s.Start = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	return s
}

// check reports all invalid fields.
func (s Source) check() error {
	var bad []error
	reject := func(wrong bool, format string, args ...any) {
		if wrong {
			bad = append(bad, fmt.Errorf("nexmark: "+format, args...))
		}
	}
	reject(columnsOf[s.Table] == nil, "table is %q; it must be %s, %s or %s", s.Table, Persons, Auctions, Bids)
	reject(s.Events < 0 || s.Events > maxEvents, "events is %d; it must be 0 (unbounded) to %d", s.Events,
		int64(maxEvents))
	reject(s.Splits < 0 || s.Splits > 1<<16, "splits is %d; it must be 0 to 65536", s.Splits)
	reject(!(s.Rate >= 1e-4 && s.Rate <= 1e6),
		"rate is %v events per second; it must be 0.0001 to 1000000, so that event times are unique", s.Rate)
	if len(bad) == 0 && s.Events > 0 {
		span := float64(s.Events) / s.Rate
		reject(span > 100*365*86400,
			"%d events at %v per second take more than a hundred years of event time; use a higher rate",
			s.Events, s.Rate)
	}
	return sabot.WithKind(sabot.Invalid, errors.Join(bad...))
}

// Capabilities implements connectors.Source.
func (s Source) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Location: s.location(), Prunes: true}
}

// location names everything that the rows depend on.
func (s Source) location() string {
	s = s.withDefaults()
	return fmt.Sprintf("nexmark %s, seed %d, %d events in %d splits, %v per second from %s, out of order by %s", s.Table,
		s.Seed, s.Events, s.Splits, s.Rate, s.Start.UTC().Format(time.RFC3339Nano), max(0, s.OutOfOrder))
}

// Describe implements connectors.Source.
func (s Source) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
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
func (s Source) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	s = s.withDefaults()
	if err := s.check(); err != nil {
		return nil, err
	}
	number, err := strconv.Atoi(string(req.Split.ID))
	if err != nil || number < 0 || number >= s.Splits {
		return nil, sabot.WithKind(sabot.Invalid,
			fmt.Errorf("nexmark: there is no split %q: Splits is %d", req.Split.ID, s.Splits))
	}
	r := &reader{gen: newGenerator(s), assigned: newAssignment(s, number), maxRows: req.MaxRows, pace: req.Pace}
	r.endless = s.Events <= 0
	if r.maxRows <= 0 {
		r.maxRows = defaultRows
	}
	rowBytes, fields := 0, req.Schema.Fields()
	for c, f := range fields {
		i := slices.IndexFunc(columnsOf[s.Table], func(c column) bool { return c.name == f.Name })
		if i < 0 {
			return nil, sabot.WithKind(sabot.Invalid, fmt.Errorf("nexmark: table %s has no column %q", s.Table, f.Name))
		}
		r.columns = append(r.columns, columnsOf[s.Table][i])
		rowBytes += columnsOf[s.Table][i].bytes
		fields[c].Type = columnsOf[s.Table][i].kind // the engine asks for the normalized type
	}
	r.schema = arrow.NewSchema(fields, nil)
	// Row width depends on the table and the projection, so a row limit alone does not bound
	// memory.
	r.maxRows = min(r.maxRows, max(1, chunkBytes/max(1, rowBytes)))
	if req.Position != "" {
		if r.next, err = strconv.ParseInt(string(req.Position), 10, 64); err != nil || r.next < 0 {
			return nil, sabot.WithKind(sabot.Corrupt,
				fmt.Errorf("nexmark: invalid position %q of split %s", req.Position, req.Split.ID))
		}
	}
	return r, nil
}

// Each group of 50 events has one person, then the auctions, then the bids.
const (
	groupSize = 50
	auctions  = 3
	bids      = groupSize - 1 - auctions
)

// assignment is one split's part of a table. Groups are assigned round-robin.
type assignment struct {
	first, width  int64 // the table's range within a group
	split, splits int64
	rows          int64
}

func newAssignment(s Source, split int) assignment {
	a := assignment{split: int64(split), splits: int64(s.Splits)}
	switch s.Table {
	case Persons:
		a.first, a.width = 0, 1
	case Auctions:
		a.first, a.width = 1, auctions
	case Bids:
		a.first, a.width = 1+auctions, bids
	}
	if s.Events == 0 {
		a.rows = math.MaxInt64
		return a
	}
	whole, rest := s.Events/groupSize, s.Events%groupSize
	a.rows = (whole - a.split + a.splits - 1) / a.splits * a.width
	if whole%a.splits == a.split {
		a.rows += min(a.width, max(0, rest-a.first))
	}
	return a
}

// events fills dst with the event numbers of consecutive rows.
func (s assignment) events(dst []int64, row int64) {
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
