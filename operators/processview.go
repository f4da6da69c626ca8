package operators

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// shownTTL is the time to live of a value or entry: it expires when it has not been used for length.
type shownTTL struct {
	length time.Duration
	wall   bool // measured in processing time
	col    int  // column with the time of last use; -1: no TTL
}

// ttlOf returns the TTL of a state. prefix begins the name of the column with the times of last
// use.
func (t *stored) ttlOf(d plan.StateDecl, prefix string) (shownTTL, error) {
	x := shownTTL{length: d.TTL, wall: d.Clock == plan.ByProcessingTime, col: -1}
	if d.TTL == 0 {
		return x, nil
	}
	name := prefix + lastUse(d.Clock)
	if x.col = t.columnOf(name); x.col < 0 {
		return x, base.WithKind(base.Corrupt,
			fmt.Errorf("state %q has a TTL, but column %q is missing", d.Name, name))
	}
	return x, nil
}

// expired reports whether the value in row i has expired. By event time, nothing expires before the
// first watermark.
func (x shownTTL) expired(rows *segment.Rows, i int, at Instant) bool {
	if x.col < 0 {
		return false
	}
	now := at.Low
	if now == base.EndOfTime {
		now = at.Last
	}
	if x.wall {
		now = at.Now
	}
	used := base.Time(rows.Cols[x.col].Ints[i])
	return now != base.NoTime && now != base.EndOfTime && now-used >= base.Time(x.length.Microseconds())
}

func isNull(c *segment.Column, i int) bool { return c.Valid != nil && !c.Valid[i] }

// showValue appends row i of a stored column to output column col, which has the same type.
func showValue(b *batch.Builder, col int, c *segment.Column, i int) {
	switch {
	case isNull(c, i):
		b.AppendNull(col)
	case c.Floats != nil:
		b.AppendFloat(col, c.Floats[i])
	case c.Bools != nil:
		b.AppendBool(col, c.Bools[i])
	case c.Offsets != nil:
		b.AppendBytes(col, c.Bytes[c.Offsets[i]:c.Offsets[i+1]])
	default:
		b.AppendInt(col, c.Ints[i])
	}
}

// valueRows shows the values of a process function, one row per key.
type valueRows struct {
	cols []int      // stored columns
	ttls []shownTTL // by column
}

// viewValues returns the view of a process function's values. It omits the internal value in which
// a list keeps its next number.
func (t *stored) viewValues(state []plan.StateDecl) (*View, error) {
	k, v := valueRows{}, &View{}
	for _, d := range state {
		isNext := slices.ContainsFunc(state, func(l plan.StateDecl) bool {
			return l.Kind == plan.ListState && d.Name == l.Name+".next"
		})
		if d.Kind == plan.TimerState || d.Kind == plan.MapState || d.Kind == plan.ListState || isNext {
			continue
		}
		col := t.columnOf(d.Name)
		if col < 0 {
			return nil, base.WithKind(base.Corrupt, fmt.Errorf("the column of state %q is missing", d.Name))
		}
		x, err := t.ttlOf(d, d.Name+".")
		if err != nil {
			return nil, err
		}
		k.cols, k.ttls = append(k.cols, col), append(k.ttls, x)
		v.Values = append(v.Values, shaped(d.Name, t.schema[col].Type, d.Shape))
	}
	v.Rows = k
	return v, nil
}

func (k valueRows) Dead(Instant) base.Time { return base.NoTime }
func (k valueRows) Suffix(any) []byte      { return nil }

func (k valueRows) Live(_ []byte, rows *segment.Rows, i int, at Instant) bool {
	for j, c := range k.cols {
		if !isNull(&rows.Cols[c], i) && !k.ttls[j].expired(rows, i, at) {
			return true
		}
	}
	return false
}

func (k valueRows) Show(b *batch.Builder, col int, _ []byte, rows *segment.Rows, i int, at Instant) error {
	for j, c := range k.cols {
		if k.ttls[j].expired(rows, i, at) {
			b.AppendNull(col + j)
		} else {
			showValue(b, col+j, &rows.Cols[c], i)
		}
	}
	return nil
}

// entryRows shows the entries of a map or the elements of a list.
type entryRows struct {
	ttl     shownTTL
	decoder *rowkey.Decoder // of suffixes
	field   arrow.Field     // as shown; floats and bools are stored as strings
}

// viewEntries returns the view of a map or list.
func (t *stored) viewEntries(state []plan.StateDecl) (*View, error) {
	handle := t.Name[len(t.Operator)+1:]
	i := slices.IndexFunc(state, func(d plan.StateDecl) bool { return d.Name == handle && d.Kind != plan.TimerState })
	if i < 0 {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("operator %q has no state %q", t.Operator, handle))
	}
	d := state[i]
	x, err := t.ttlOf(d, "")
	if err != nil {
		return nil, err
	}
	stored, err := types.FromArrowName(d.KeyType)
	if err != nil {
		return nil, err
	}
	name := "entry"
	if d.Kind == plan.ListState {
		name = "number"
	}
	k := entryRows{ttl: x, field: entryField(name, stored, d.KeyShape)}
	if k.decoder, err = rowkey.NewDecoder([]arrow.Field{{Name: name, Type: stored}}); err != nil {
		return nil, err
	}
	return &View{
		More:   []arrow.Field{k.field},
		Values: []arrow.Field{shaped("value", t.schema[0].Type, d.Shape)},
		Rows:   k,
	}, nil
}

// entryField returns the column that shows a map's keys, given their stored type and their Go type.
func entryField(name string, stored arrow.DataType, shape string) arrow.Field {
	f := arrow.Field{Name: name, Type: stored}
	switch {
	case shape == "":
	case stored.ID() == arrow.INT64:
		return notNull(shaped(name, stored, shape))
	case shape == arrow.FixedWidthTypes.Boolean.String():
		f.Type = arrow.FixedWidthTypes.Boolean
	case shape == arrow.PrimitiveTypes.Float64.String(), shape == arrow.PrimitiveTypes.Float32.String():
		f.Type = arrow.PrimitiveTypes.Float64
	case shape == arrow.BinaryTypes.Binary.String():
		f.Type = arrow.BinaryTypes.Binary
	default:
		return notNull(shaped(name, arrow.BinaryTypes.Binary, shape))
	}
	return f
}

func notNull(f arrow.Field) arrow.Field {
	f.Nullable = false
	return f
}

func (k entryRows) Dead(Instant) base.Time { return base.NoTime }

func (k entryRows) Live(_ []byte, rows *segment.Rows, i int, at Instant) bool {
	return !k.ttl.expired(rows, i, at)
}

func (k entryRows) Suffix(more any) []byte {
	switch v := more.(type) {
	case int64:
		return rowkey.AppendInt64(nil, v)
	case float64:
		return rowkey.AppendString(nil, binary.LittleEndian.AppendUint64(nil, math.Float64bits(v)))
	case bool:
		return rowkey.AppendString(nil, fmt.Sprint(v))
	case []byte:
		return rowkey.AppendString(nil, v)
	}
	return rowkey.AppendString(nil, more.(string))
}

func (k entryRows) Show(b *batch.Builder, col int, suffix []byte, rows *segment.Rows, i int, _ Instant) error {
	var v [1]any
	if err := k.decoder.Decode(suffix, v[:]); err != nil {
		return err
	}
	switch s := v[0].(type) {
	case nil:
		return base.WithKind(base.Corrupt, errors.New("an entry has a null key"))
	case int64:
		b.AppendInt(col, s)
	case string:
		switch k.field.Type.ID() {
		case arrow.BOOL:
			b.AppendBool(col, s == "true")
		case arrow.FLOAT64:
			if len(s) != 8 {
				return base.WithKind(base.Corrupt,
					fmt.Errorf("an entry has a key of %d bytes, want a float of 8", len(s)))
			}
			b.AppendFloat(col, math.Float64frombits(binary.LittleEndian.Uint64([]byte(s))))
		default:
			b.AppendString(col, s)
		}
	}
	showValue(b, col+1, &rows.Cols[0], i)
	return nil
}

// timerRows shows the timers of one clock.
type timerRows struct {
	names []string // of all timers of the function, by id
	event bool
}

// viewTimers returns the view of a process function's timers of one clock.
func (t *stored) viewTimers() *View {
	k := timerRows{event: t.Name == t.Operator+"."+eventTimers}
	for _, timer := range t.Timers {
		k.names = append(k.names, timer.Name)
	}
	return &View{
		More:   []arrow.Field{{Name: "at", Type: types.Timestamp}},
		Values: []arrow.Field{{Name: "timer", Type: arrow.BinaryTypes.String}},
		Rows:   k,
	}
}

func (k timerRows) Dead(at Instant) base.Time {
	if k.event {
		return at.Low
	}
	return base.NoTime
}

// Live implements RowView. It reports whether a timer has yet to fire. An event-time timer fires when the watermark
// exceeds its time; one at the end of time fires with the last watermark.
func (k timerRows) Live(suffix []byte, _ *segment.Rows, _ int, at Instant) bool {
	return len(suffix) == 9 && (!k.event || min(objstate.SuffixTime(suffix), base.EndOfTime-1) >= at.Low)
}

func (k timerRows) Suffix(more any) []byte { return objstate.TimeSuffix(base.Time(more.(int64))) }

func (k timerRows) Show(b *batch.Builder, col int, suffix []byte, _ *segment.Rows, _ int, _ Instant) error {
	id := int(suffix[8])
	if id >= len(k.names) {
		return base.WithKind(base.Corrupt, fmt.Errorf("a timer has id %d, but the operator has only %d timers", id,
			len(k.names)))
	}
	b.AppendInt(col, int64(objstate.SuffixTime(suffix)))
	b.AppendString(col+1, k.names[id])
	return nil
}
