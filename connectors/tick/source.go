package tick

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
)

const (
	column     = "at"
	defaultMax = 8192 // rows per chunk
)

// Source produces a row at each time of a schedule. Set either Every or Cron. If the schedule of a
// running job is edited, the new one applies after the last tick that was read.
type Source struct {
	Every    time.Duration // ticks are at its multiples since 1970 in UTC
	Cron     string        // minute, hour, day, month and weekday, as in crontab
	TimeZone string        // IANA name of the zone of Cron; defaults to UTC
	Start    time.Time     // a new run has no earlier ticks; defaults to the run's first start
}

// Capabilities implements connectors.Source.
func (s Source) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{
		// A position is valid under any schedule.
		Location: "tick",
	}
}

// Describe implements connectors.Source.
func (s Source) Describe(_ context.Context, req connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	if _, err := s.schedule(); err != nil {
		return nil, nil, err
	}
	schema := arrow.NewSchema([]arrow.Field{{Name: column, Type: types.TimestampTZ}}, nil)
	return schema, []connectors.Split{{ID: "ticks", Start: position(s.origin(req.Env))}}, nil
}

// origin returns the instant after which a new run has its first tick.
func (s Source) origin(env connectors.Env) int64 {
	if s.Start.IsZero() {
		return clockOf(env)().UnixMicro()
	}
	return s.Start.Add(-1).UnixMicro()
}

func clockOf(env connectors.Env) func() time.Time {
	if env.Now == nil {
		return time.Now
	}
	return env.Now
}

func position(instant int64) connectors.Position {
	return connectors.Position(strconv.FormatInt(instant, 10))
}

// Open implements connectors.Source.
func (s Source) Open(_ context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	next, err := s.schedule()
	if err != nil {
		return nil, err
	}
	req.Position = cmp.Or(req.Position, position(s.origin(req.Env)))
	after, err := strconv.ParseInt(string(req.Position), 10, 64)
	if err != nil {
		return nil, sabot.WithKind(sabot.Corrupt, fmt.Errorf("tick: invalid position %q", req.Position))
	}
	r := &reader{schema: req.Schema, next: next, now: clockOf(req.Env), maxRows: cmp.Or(req.MaxRows, defaultMax),
		at: req.Position, pace: req.Pace}
	r.due.Store(next(after))
	return r, nil
}

// reader relies on the engine's polling, which also notices if the wall clock jumps.
type reader struct {
	schema  *arrow.Schema
	next    schedule
	now     func() time.Time
	maxRows int
	pace    connectors.Pace
	at      connectors.Position
	due     atomic.Int64 // the first unread tick; Lag reads it concurrently
	probed  int64        // when ProbeEnd was last called
}

// Read implements connectors.Reader.
func (r *reader) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	var ticks []int64
	due, now := r.due.Load(), r.now().UnixMicro()
	for ; due <= now && len(ticks) < r.pace.Limit(r.maxRows); due = r.next(due) {
		ticks = append(ticks, due)
	}
	if len(ticks) == 0 {
		return connectors.Chunk{After: r.at}, nil
	}
	r.due.Store(due)
	r.at = position(ticks[len(ticks)-1])
	var columns []arrow.Array
	for _, f := range r.schema.Fields() { // the column at, or none
		v := vector.Vector{Type: f.Type, Layout: types.LayoutOf(f.Type), Len: len(ticks), Ints: ticks}
		values := v.Array()
		defer values.Release()
		columns = append(columns, values)
	}
	return connectors.Chunk{Rows: array.NewRecordBatch(r.schema, columns, int64(len(ticks))), After: r.at}, nil
}

// ProbeEnd implements connectors.EndProber.
func (r *reader) ProbeEnd() { r.probed = r.now().UnixMicro() }

// ReachedEnd implements connectors.EndProber.
func (r *reader) ReachedEnd() bool { return r.due.Load() > r.probed }

// Lag implements connectors.Lagger.
func (r *reader) Lag() connectors.Lag {
	if behind := r.now().Sub(time.UnixMicro(r.due.Load())); behind >= 0 {
		return connectors.Lag{Rows: -1, Bytes: -1, Behind: max(behind, 1)}
	}
	return connectors.Lag{}
}

// Close implements connectors.Reader.
func (r *reader) Close() error { return nil }
