package kernel

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
)

func isTimestamp(t arrow.DataType) bool { return t.ID() == arrow.TIMESTAMP }
func isDate(t arrow.DataType) bool      { return t.ID() == arrow.DATE32 }
func isTimeOfDay(t arrow.DataType) bool { return t.ID() == arrow.TIME64 }
func isTemporal(t arrow.DataType) bool  { return isInstant(t) || isTimeOfDay(t) || types.IsInterval(t) }

// overload is one signature of a temporal function or operator. All of them return null if an
// argument is null.
type overload struct {
	params string         // space-separated keys of timeParameters
	result arrow.DataType // nil for the common type of the timestamp arguments
	run    func(r *timeRow)
}

// timeParameter describes the arguments that an overload accepts in one position.
type timeParameter struct {
	accepts func(arrow.DataType) bool
	literal arrow.DataType            // a string literal is parsed as this type; may be nil
	lookup  func(string) (any, error) // compiles a string, such as the name of a zone; may be nil
}

var timeParameters = map[string]timeParameter{
	"integer":   {accepts: types.IsInteger},
	"number":    {accepts: types.IsNumeric},
	"string":    {accepts: types.IsString},
	"timestamp": {accepts: isInstant, literal: types.TimestampTZ},
	"date":      {accepts: isDate, literal: types.Date},
	"time":      {accepts: isTimeOfDay, literal: types.Time},
	"interval":  {accepts: types.IsInterval, literal: types.Interval},
	"zone":      {accepts: types.IsString, lookup: func(s string) (any, error) { return calendar.SQLZone(s) }},
	"iso_zone":  {accepts: types.IsString, lookup: func(s string) (any, error) { return calendar.LiteralZone(s) }},
	"unit":      {accepts: types.IsString, lookup: func(s string) (any, error) { return calendar.UnitNamed(s) }},
	"format":    {accepts: types.IsString, lookup: func(s string) (any, error) { return calendar.NewTemplate(s), nil }},
}

// firstOverload returns a binder that takes the first overload which accepts the arguments.
func firstOverload(all ...overload) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		var signatures []string
		for _, o := range all {
			if o.accepts(args, argTypes) {
				return o.bind(args, argTypes)
			}
			signatures = append(signatures, strings.ReplaceAll(o.params, " ", ", "))
		}
		return nil, nil, fmt.Errorf("it takes (%s), not %s", strings.Join(signatures, ") or ("), types.Names(argTypes))
	}
}

func (o overload) accepts(args []node, argTypes []arrow.DataType) bool {
	names := strings.Fields(o.params)
	for i, name := range names[:min(len(names), len(args))] {
		_, literal := args[i].(*constString)
		literal = literal && types.IsString(argTypes[i])
		p := timeParameters[name]
		coercible := literal && p.literal != nil
		if !p.accepts(argTypes[i]) && !isNull(argTypes[i]) && !coercible {
			return false
		}
	}
	return len(names) == len(args)
}

// bind converts the arguments, and reports invalid literals before any row is read.
func (o overload) bind(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	c := &timeCall{args: slices.Clone(args), lookups: make([]lookupCache, len(args)), run: o.run, typ: o.result}
	common := types.CommonTimestamp(argTypes)
	if c.typ == nil {
		c.typ = common
	}
	for i, name := range strings.Fields(o.params) {
		p, t := timeParameters[name], argTypes[i]
		if name == "timestamp" {
			p.literal = common
		}
		c.lookups[i].lookup = p.lookup
		var err error
		switch text, literal := args[i].(*constString); {
		case literal && p.literal != nil && types.IsString(t):
			c.args[i], _, err = temporalLiteral(text.v, p.literal)
		case literal && p.lookup != nil:
			err = sqlstate.InvalidParameter.Wrap(c.lookups[i].load(text.v))
		case name == "number":
			c.args[i] = toFloat(args[i], t)
		case name == "timestamp" && !isTimestamp(t):
			c.args[i] = alignUnits(args[i], t, types.TimestampTZ)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return c, c.typ, nil
}

// temporalLiteral parses a constant of a temporal type.
func temporalLiteral(s string, t arrow.DataType) (node, arrow.DataType, error) {
	v, ok := parseTemporalValue(t, s)
	switch {
	case !ok:
		return nil, nil, fmt.Errorf("%w, such as '%s'", invalidInput(s, t), types.Describe(t).Example)
	case types.IsInterval(t):
		return &constInterval{constString{v.Bytes}}, t, nil
	}
	return &constInt{v.Int}, t, nil
}

// parseTemporalValue extends types.Parse for casts, which accept more forms, round to microseconds,
// and may take only the date or the time of day from a timestamp. They take it as written,
// regardless of the offset.
func parseTemporalValue(t arrow.DataType, s string) (v types.Value, ok bool) {
	switch {
	case types.IsLocalTimestamp(t):
		v, ok = types.ParseLocalTime(s)
	case !isDate(t) || len(s) <= len(time.DateOnly):
		v, ok = types.Parse(t, s)
	}
	switch {
	case ok && !types.IsInterval(t) && !hasStraySpace(t, s):
	case hasUnicodeSpace(s):
		return v, false
	case types.IsInterval(t):
		return v, ok
	case isTimeOfDay(t) && strings.EqualFold(strings.TrimSpace(s), "allballs"): // military slang for 00:00:00
		return types.Value{}, true
	case isTimeOfDay(t):
		v.Int, _, ok = calendar.ParseLenient("19700101 "+strings.TrimSpace(s), calendar.UTC)
		onlyOffset := strings.IndexAny(strings.TrimSpace(s), "+-") == 0
		if !ok || onlyOffset || !strings.ContainsAny(s, "0123456789") {
			v.Int, ok = parseTimestampIn(s, nil)
			v.Int, ok = calendar.ClockOf(v.Int), ok && strings.Contains(s, ":")
		}
	case isDate(t):
		if v, ok = types.ParseLocalTime(s); !ok {
			v.Int, ok = parseTimestampIn(endOfDay.ReplaceAllString(s, ""), nil)
		}
		v.Int = dateOf(v.Int)
	case types.IsLocalTimestamp(t):
		v.Int, ok = parseTimestampIn(s, nil)
	default:
		v.Int, ok = parseTimestampIn(s, calendar.UTC)
	}
	if !isDate(t) {
		v.Int += calendar.Rounding(s)
	}
	return v, ok
}

var endOfDay = regexp.MustCompile(`[ T](24:00(:00)?|23:59:60)\b`)

// parseTimestampIn parses an instant with a default zone. If that is nil, it returns the local
// time.
func parseTimestampIn(s string, absent *calendar.Zone) (int64, bool) {
	s = strings.Trim(s, asciiSpace)
	if t, ok := types.ParseInfinity(s, types.InfiniteTime); ok { // ParseLenient would search for a zone of this name.
		return t, true
	}
	t, zone, ok := calendar.ParseTimestampIn(s, absent)
	if !ok && hasUnicodeSpace(s) {
		return 0, false
	}
	if !ok {
		t, zone, ok = calendar.ParseLenient(s, absent)
	}
	if !ok {
		v, ok := types.ParseLocalTime(strings.ToLower(s)) // a word, such as Infinity
		return v.Int, ok
	}
	if absent != nil {
		t = zone.Instant(t)
	}
	return t, true
}

// constInterval holds a physical value, which must not pass for a string literal.
type constInterval struct{ constString }

// lookupCache remembers the compiled strings of one argument.
type lookupCache struct {
	lookup func(string) (any, error)
	known  map[string]any
	text   string
	value  any // of text; nil before the first lookup
}

// maxLookups bounds a lookupCache. It exceeds the number of zones.
const maxLookups = 1024

// maxLookupBytes bounds the time and memory of one lookup.
const maxLookupBytes = 4096

func (c *lookupCache) load(s string) (err error) {
	if c.value != nil && s == c.text {
		return nil
	}
	if len(s) > maxLookupBytes {
		return fmt.Errorf("a format, unit or zone may have at most %d bytes", maxLookupBytes)
	}
	s = strings.Clone(s) // it aliases the batch
	v, ok := c.known[s]
	if !ok {
		if v, err = c.lookup(s); err != nil {
			return err
		}
		if c.known == nil || len(c.known) == maxLookups {
			c.known = map[string]any{}
		}
		c.known[s] = v
	}
	c.text, c.value = s, v
	return nil
}

// timeCall evaluates an overload row by row.
type timeCall struct {
	args    []node
	lookups []lookupCache
	typ     arrow.DataType
	run     func(r *timeRow)
}

// timeRow gives an overload the arguments of one row, and takes its result.
type timeRow struct {
	*timeCall
	f     *frame
	in    []*result
	out   *result
	i     int
	nulls []bool // rows for which the overload returned null
}

func (c *timeCall) eval(f *frame) *result {
	out := f.newResult(layoutOf(c.typ), nil)
	r := &timeRow{timeCall: c, f: f, out: out}
	for k, a := range c.args {
		r.in = append(r.in, a.eval(f))
		out.Nulls = f.eitherNull(out.Nulls, r.in[k].Nulls)
	}
	if out.Layout == types.Bytes {
		out.Offsets, out.Data, out.str = make([]int32, f.n+1), make([]byte, 0, f.n*types.IntervalSize), out.String
	}
	for ; r.i < f.n; r.i++ {
		before := len(out.Data)
		if !out.IsNull(r.i) && r.loadLookups() {
			c.run(r)
		}
		if out.Offsets != nil {
			out.Offsets[r.i+1] = int32(len(out.Data))
			f.hold(len(out.Data) - before)
		}
	}
	out.Nulls = f.eitherNull(out.Nulls, r.nulls)
	return out
}

func (r *timeRow) loadLookups() bool {
	for k := range r.lookups {
		if c := &r.lookups[k]; c.lookup != nil {
			if err := c.load(r.string(k)); err != nil {
				r.fail(sqlstate.InvalidParameter.Wrap(err))
				return false
			}
		}
	}
	return true
}

func (r *timeRow) int(k int) int64                   { return r.in[k].Ints[r.i] }
func (r *timeRow) float(k int) float64               { return r.in[k].Floats[r.i] }
func (r *timeRow) string(k int) string               { return r.in[k].str(r.i) }
func (r *timeRow) interval(k int) calendar.Interval  { return types.IntervalOf(r.string(k)) }
func (r *timeRow) zone(k int) *calendar.Zone         { return r.lookups[k].value.(*calendar.Zone) }
func (r *timeRow) unit(k int) calendar.Unit          { return r.lookups[k].value.(calendar.Unit) }
func (r *timeRow) template(k int) *calendar.Template { return r.lookups[k].value.(*calendar.Template) }
func (r *timeRow) fail(reason error)                 { r.f.fail(r.i, reason) }
func (r *timeRow) setString(s string)                { r.out.Data = append(r.out.Data, s...) }

func (r *timeRow) check(inRange bool) {
	if !inRange {
		r.fail(sqlstate.TimeOverflow.Errorf("the result is out of range for the type %s", types.Name(r.typ)))
	}
}

func (r *timeRow) setInt(v int64, inRange bool) {
	r.out.Ints[r.i] = v
	r.check(inRange)
}

func (r *timeRow) setInterval(v calendar.Interval, inRange bool) {
	r.out.Data = types.AppendInterval(r.out.Data, v)
	r.check(inRange)
}

// mapTime returns f of the timestamp in argument k. Infinity stays infinite.
func (r *timeRow) mapTime(k int, f func(t int64) int64) {
	if t := r.int(k); calendar.InRange(t) {
		r.setInt(f(t), true)
	} else {
		r.setInt(t, calendar.Infinite(t))
	}
}

func (r *timeRow) setNull() {
	if r.nulls == nil {
		r.nulls = make([]bool, r.f.n)
	}
	r.nulls[r.i] = true
}
