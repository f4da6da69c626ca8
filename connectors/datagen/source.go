package datagen

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// Source is a connectors.Source of generated rows. The zero value produces rows without end, as fast as
// the job reads them.
type Source struct {
	Seed   uint64
	Rows   int64     // rows of all splits; 0: unbounded
	Splits int       // 0: 1
	Rate   float64   // rows per second of all splits; 0: no limit. A resumed run may change it
	Begin  time.Time // when the first row is due; zero: when a run first opens the split. Only with a Rate
	// Start is the event time of row 0. If it is zero, event times are the times at which rows are
	// due, or start with the year 2020 if there is no Rate.
	Start time.Time
	// Step is the event time between two rows, in whole microseconds. 0: the interval that follows
	// from Rate, or a millisecond without one.
	Step time.Duration
	// Disorder is how much earlier an event time may be than in a regular sequence. The job's
	// MaxDelay must be at least as long.
	Disorder time.Duration
	Keys     int64   // 0: 1000
	Skew     float64 // 0: all keys are equally frequent; s: key k has a share of about 1/(k+1)^s
	Bytes    int     // length of payload; 0: no such column
}

// defaultStart is the event time of row 0 if neither Start nor Rate is set.
var defaultStart = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	defaultKeys = 1000
	defaultStep = time.Millisecond
	defaultMax  = 8192    // rows per chunk
	mostBytes   = 4 << 20 // payload bytes per chunk
)

// withDefaults returns s with zero values replaced by their defaults.
func (s Source) withDefaults() Source {
	if s.Splits == 0 {
		s.Splits = 1
	}
	if s.Keys == 0 {
		s.Keys = defaultKeys
	}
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
	say := func(wrong bool, format string, args ...any) {
		if wrong {
			bad = append(bad, fmt.Errorf("datagen: "+format, args...))
		}
	}
	say(s.Rows < 0, "Rows is %d; use 0 for an unbounded source", s.Rows)
	say(s.Splits < 0 || s.Splits > 1<<16, "Splits is %d; it must be 0 to 65536", s.Splits)
	say(s.Rate < 0 || math.IsNaN(s.Rate) || math.IsInf(s.Rate, 0),
		"Rate is %v rows per second; use 0 for no limit", s.Rate)
	say(s.Rate > 0 && (s.interval() < 1 || float64(s.Splits)/s.Rate > 1e8),
		"Rate is %v rows per second over %d splits, which makes a row due every %s; use another rate",
		s.Rate, s.Splits, s.interval())
	say(s.Rate == 0 && !s.Begin.IsZero(), "Begin is set without Rate: it is the time at which the first row is due")
	say(s.Step < 0 || s.Step%time.Microsecond != 0 && !s.live(), "Step is %s; it must be whole microseconds", s.Step)
	say(s.Disorder < 0, "Disorder is %s; it must not be negative", s.Disorder)
	say(s.Keys < 0, "Keys is %d; it must not be negative", s.Keys)
	say(s.Skew < 0 || math.IsNaN(s.Skew) || s.Skew > 10, "Skew is %v; it must be 0 to 10", s.Skew)
	say(s.Bytes < 0 || s.Bytes > 1<<20, "Bytes is %d; it must be 0 to 1048576", s.Bytes)
	return sabot.WithKind(sabot.Invalid, errors.Join(bad...))
}

// Identity implements connectors.Identifier. It names everything that the rows depend on. Rate is not
// among it: another Rate produces the same rows at other times.
func (s Source) Identity() string {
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
	us := &arrow.TimestampType{Unit: arrow.Microsecond}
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
func (s Source) Describe(context.Context, connectors.Env) (*arrow.Schema, []connectors.Split, error) {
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
func (s Source) Open(
	_ context.Context, env connectors.Env, schema *arrow.Schema, split connectors.Split, at connectors.Position,
) (connectors.Reader, error) {
	s = s.withDefaults()
	if err := s.check(); err != nil {
		return nil, err
	}
	n, err := strconv.Atoi(string(split.ID))
	if err != nil || n < 0 || n >= s.Splits {
		return nil, sabot.WithKind(sabot.Invalid,
			fmt.Errorf("datagen: there is no split %q: Splits is %d", split.ID, s.Splits))
	}
	r := &reader{s: s, schema: schema, split: int64(n), most: env.MaxRows, now: env.Now, interval: s.interval()}
	if r.most <= 0 {
		r.most = defaultMax
	}
	if s.Bytes > 0 {
		r.most = min(r.most, max(1, mostBytes/s.Bytes))
	}
	if r.now == nil {
		r.now = time.Now
	}
	if r.columns, err = columnsOf(schema, s.schema()); err != nil {
		return nil, err
	}
	if s.Rows > 0 {
		r.rows = (s.Rows - r.split + int64(s.Splits) - 1) / int64(s.Splits)
	}
	return r, r.seek(at)
}
