package datagen

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// Source generates rows. The zero value is unbounded and has no rate limit.
type Source struct {
	Seed   uint64
	Rows   int64     // total across splits; 0: unbounded
	Splits int       // defaults to 1
	Rate   float64   // total rows per second; 0: unlimited. May change on resume
	Begin  time.Time // with Rate: when the first row is due; defaults to the first Open
	// Start is the event time of row 0. If it is zero, event times follow the wall clock when Rate
	// is set, and otherwise begin in 2020.
	Start time.Time
	// Step is the event time between rows, in whole microseconds. It defaults to 1/Rate, or 1 ms.
	Step time.Duration
	// Disorder bounds how far event times are out of order. The job's MaxDelay must cover it.
	Disorder time.Duration
	Keys     int64   // defaults to 1000
	Skew     float64 // Zipf exponent of the keys; 0: uniform
	Bytes    int     // length of payload; 0: no such column
}

// defaultStart is the event time of row 0 if neither Start nor Rate is set.
var defaultStart = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	defaultKeys   = 1000
	defaultStep   = time.Millisecond
	defaultMax    = 8192    // rows per chunk
	maxChunkBytes = 4 << 20 // payload bytes per chunk
)

func (s Source) withDefaults() Source {
	s.Splits = cmp.Or(s.Splits, 1)
	s.Keys = cmp.Or(s.Keys, defaultKeys)
	if s.Rate == 0 && s.Start.IsZero() {
		s.Start = defaultStart
	}
	if s.Step == 0 {
		s.Step = defaultStep
		if s.Rate > 0 {
			s.Step = max(time.Microsecond, time.Duration(float64(time.Second)/s.Rate))
		}
	}
	return s
}

// live reports whether event times are the times at which rows are due.
func (s Source) live() bool { return s.Rate > 0 && s.Start.IsZero() }

// interval returns the time between two rows of a split, or 0 without a rate.
func (s Source) interval() time.Duration {
	if s.Rate == 0 {
		return 0
	}
	return time.Duration(math.Round(float64(s.Splits) / s.Rate * float64(time.Second)))
}

// check reports all invalid fields.
func (s Source) check() error {
	var bad []error
	reject := func(wrong bool, format string, args ...any) {
		if wrong {
			bad = append(bad, fmt.Errorf("datagen: "+format, args...))
		}
	}
	reject(s.Rows < 0, "Rows is %d; use 0 for an unbounded source", s.Rows)
	reject(s.Splits < 0 || s.Splits > 1<<16, "Splits is %d; it must be 0 to 65536", s.Splits)
	reject(s.Rate < 0 || math.IsNaN(s.Rate) || math.IsInf(s.Rate, 0),
		"Rate is %v rows per second; use 0 for no limit", s.Rate)
	reject(s.Rate > 0 && (s.interval() < 1 || float64(s.Splits)/s.Rate > 1e8),
		"Rate is %v rows per second over %d splits, which makes a row due every %s; use another rate",
		s.Rate, s.Splits, s.interval())
	reject(s.Rate == 0 && !s.Begin.IsZero(), "Begin is set without Rate: it is the time at which the first row is due")
	reject(s.Step < 0 || (s.Step%time.Microsecond != 0 && !s.live()),
		"Step is %s; it must be whole microseconds", s.Step)
	reject(s.Disorder < 0, "Disorder is %s; it must not be negative", s.Disorder)
	reject(s.Keys < 0, "Keys is %d; it must not be negative", s.Keys)
	reject(s.Skew < 0 || math.IsNaN(s.Skew) || s.Skew > 10, "Skew is %v; it must be 0 to 10", s.Skew)
	reject(s.Bytes < 0 || s.Bytes > 1<<20, "Bytes is %d; it must be 0 to 1048576", s.Bytes)
	return sabot.WithKind(sabot.Invalid, errors.Join(bad...))
}

// Capabilities implements connectors.Source.
func (s Source) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Location: s.location(), Prunes: true}
}

// location omits Rate, which changes only the pacing.
func (s Source) location() string {
	s = s.withDefaults()
	start := "live"
	if !s.live() {
		start = fmt.Sprintf("%s + %s", s.Start.UTC().Format(time.RFC3339Nano), s.Step)
	}
	return fmt.Sprintf("datagen seed %d, %d rows in %d splits, %s, disorder %s, %d keys, skew %v, %d bytes",
		s.Seed, s.Rows, s.Splits, start, s.Disorder,
		s.Keys, s.Skew, s.Bytes)
}

func (s Source) schema() *arrow.Schema {
	us := types.TimestampTZ
	fields := []arrow.Field{{Name: "row", Type: arrow.PrimitiveTypes.Int64}, {Name: "at", Type: us},
		{Name: "key", Type: arrow.PrimitiveTypes.Int64},
		{Name: "value", Type: arrow.PrimitiveTypes.Int64}}
	if s.Bytes > 0 {
		fields = append(fields, arrow.Field{Name: "payload", Type: arrow.BinaryTypes.String})
	}
	if s.Rate > 0 {
		fields = append(fields, arrow.Field{Name: "created", Type: us})
	}
	return arrow.NewSchema(fields, nil)
}

// Describe implements connectors.Source.
func (s Source) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	s = s.withDefaults()
	if err := s.check(); err != nil {
		return nil, nil, err
	}
	splits := make([]connectors.Split, s.Splits)
	for i := range splits {
		splits[i] = connectors.Split{ID: connectors.SplitID(strconv.Itoa(i)), Bounded: s.Rows > 0}
	}
	return s.schema(), splits, nil
}

// Open implements connectors.Source.
func (s Source) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	s = s.withDefaults()
	if err := s.check(); err != nil {
		return nil, err
	}
	n, err := strconv.Atoi(string(req.Split.ID))
	if err != nil || n < 0 || n >= s.Splits {
		return nil, sabot.WithKind(sabot.Invalid,
			fmt.Errorf("datagen: there is no split %q: Splits is %d", req.Split.ID, s.Splits))
	}
	r := &reader{s: s, schema: req.Schema, split: int64(n), maxRows: req.MaxRows, now: req.Now, interval: s.interval()}
	r.pace = req.Pace
	if r.maxRows <= 0 {
		r.maxRows = defaultMax
	}
	if s.Bytes > 0 {
		r.maxRows = min(r.maxRows, max(1, maxChunkBytes/s.Bytes))
	}
	if r.now == nil {
		r.now = time.Now
	}
	if r.columns, err = columnsOf(req.Schema, s.schema()); err != nil {
		return nil, err
	}
	if s.Rows > 0 {
		r.rows = (s.Rows - r.split + int64(s.Splits) - 1) / int64(s.Splits)
	}
	return r, r.seek(req.Position)
}
