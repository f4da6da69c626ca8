package python

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// Process is a udf.BatchHandler. Its fields must not change after the first use.
//
// A request has a list for each column of the keys, and their rows one key after the other. Times are
// microseconds since 1970. The response covers the first keys, some of which may have calls left.
//
//	{"id", "until", "ended", "ordered", "single", "keys": [[...], ...], "states": [[state, used, timer, rows], ...],
//	 "times": [...], "columns": [[...], ...]}
//	-> [first keys that are done, [[state, used, timer, rows taken], ...], [[key, time, result], ...],
//	    [[key, index of the row or -1, time, error], ...],
//	    [[key, prefix of the entries to delete], ...], [[key, name, [value] or []], ...], error of a call to repeat]
//
// The runner asks for udf.Entries by name or by prefix. The answer lists the entries that exist:
//
//	[[key, name, is prefix], ...]  ->  [[key, name, value], ...]
//
// States, names and values are stored as the runner has written them; see runner/state.py.
type Process struct {
	*Pool
	Name, Body  string
	Handler     Handler // takes the place of Body, unless it is zero
	ParseJSON   bool
	Timeout     time.Duration // for one call
	Concurrency int           // the keys whose calls may wait at once in an interpreter; 0: one
}

// A request ends at these limits. The runner has similar limits for its response.
const (
	maxRequestBytes = 4 << 20
	maxRequestRows  = 4096
)

// Check implements udf.Code.
func (p *Process) Check(ctx context.Context) error {
	input := &udf.KeyedInput{}
	return p.use(ctx, func(in *Interpreter) error { return p.definer(p.runnerFor(input), input)(ctx, in) })
}

// processRunner identifies a runner. Operators with equal inputs share one. Otherwise each query of a
// server would load the code again, and leave a runner in the interpreter.
type processRunner struct {
	*Process // an interpreter retains it, so its address is not reused
	input    string
}

func (p *Process) runnerFor(in *udf.KeyedInput) processRunner {
	return processRunner{p, plan.Hash(p.shapeOf(in.Keys), p.shapeOf(in.Columns), p.shapeOf(in.Results), in.LocalTime,
		in.TTL, in.TimeColumn)}
}

func (r processRunner) id() string { return fmt.Sprintf("%p %s", r.Process, r.input) }

func (p *Process) definer(r processRunner, input *udf.KeyedInput) func(context.Context, *Interpreter) error {
	return func(ctx context.Context, in *Interpreter) error {
		return in.Define(ctx, r, func() any {
			return map[string]any{"id": r.id(), "kind": "process", "name": p.Name, "body": p.Body,
				"handler": p.Handler, "keys": p.shapeOf(input.Keys), "columns": p.shapeOf(input.Columns),
				"result": p.shapeOf(input.Results), "local": input.LocalTime, "ttl": input.TTL.Microseconds(),
				"time": input.TimeColumn, "concurrency": p.Concurrency}
		})
	}
}

func (p *Process) shapeOf(fields []arrow.Field) *Shape {
	return ShapeOf(types.StructOf(fields...), Conversions{ParseJSON: p.ParseJSON, NativeTimes: true})
}

// Advance implements udf.BatchHandler.
func (p *Process) Advance(ctx context.Context, b *udf.KeyedBatch) error {
	return udf.Retry(ctx, func() error { return p.advance(ctx, b) })
}

// advance sends one request. The error is of kind Retry if all calls of the response must be repeated.
func (p *Process) advance(ctx context.Context, b *udf.KeyedBatch) error {
	r := p.runnerFor(b.KeyedInput)
	answer := func(question []byte) []byte { return findEntries(b, question) }
	response, failure, err := p.exchange(ctx, p.definer(r, b.KeyedInput), p.encodeRequest(r, b), answer, p.Timeout,
		b.OneByOne)
	if err != nil {
		return err
	}
	if failure == nil {
		var parts [7][]byte
		items(response, parts[:])
		if failure = p.appendOutput(b, parts[2]); failure == nil {
			return applyResponse(b, parts)
		}
	}
	// Later calls of the response have seen the state of the faulty one, so all of them are repeated.
	if b.OneByOne {
		failNextCall(b, failure)
	}
	b.OneByOne = true
	return nil
}

// findEntries answers a question of the runner.
func findEntries(b *udf.KeyedBatch, question []byte) []byte {
	answer := []byte{'['}
	var fields [3][]byte
	add := func(name, value string) {
		answer = append(append(append(append(answer, '['), fields[0]...), `,"`...), name...)
		answer = append(append(append(answer, `",`...), value...), "],"...)
	}
	for _, item := range jsontext.Children(question) {
		items(item, fields[:])
		key, name := b.Done+int(parseIndex(fields[0])), entryName(fields[1])
		if isPrefix := fields[2][0] == 't'; isPrefix {
			for name, value := range b.Entries.WithPrefix(key, name) {
				add(name, value)
			}
		} else if value, ok := b.Entries.Get(key, name); ok {
			add(name, value)
		}
	}
	return jsontext.Close(answer, ']')
}

// entryName returns a JSON string without its quotes. The escapes remain, because a key may have a lone surrogate.
func entryName(quoted []byte) string { return string(quoted[1 : len(quoted)-1]) }

// failNextCall skips the call that the runner would make first.
func failNextCall(b *udf.KeyedBatch, reason error) {
	k := &b.States[b.Done]
	failure := udf.KeyFailure{Key: int32(b.Done), Row: -1, At: k.Timer, Reason: reason.Error()}
	if len(k.Rows) == 0 || (b.Times != nil && k.Timer != base.NoTime && k.Timer < b.TimeOf(k.Rows[0])) {
		k.Timer = base.NoTime
	} else {
		failure.Row, k.Rows = k.Rows[0], k.Rows[1:]
	}
	b.Failures = append(b.Failures, failure)
	if len(k.Rows) == 0 && (k.Timer == base.NoTime || k.Timer >= b.Until) {
		b.Done++
	}
}

// encodeRequest returns a request for the next keys. It may lack some rows of the last one.
func (p *Process) encodeRequest(r processRunner, b *udf.KeyedBatch) (request []byte) {
	limit := maxRequestRows
	if b.OneByOne {
		limit = 1
	}
	request = fmt.Appendf(nil, `{"id":%q,"single":%t,"ended":%t,"ordered":%t,"until":%d,"states":[`, r.id(),
		b.OneByOne, b.Until == base.EndOfTime, b.Times != nil, b.Until)
	var keys, rows []int32
	for i := b.Done; i < len(b.States) && max(len(keys), len(rows)) < limit && len(request) < maxRequestBytes; i++ {
		k := &b.States[i]
		n := min(len(k.Rows), limit-len(rows))
		keys, rows = append(keys, int32(i)), append(rows, k.Rows[:n]...)
		request = append(append(append(request, '['), cmp.Or(k.State, "{}")...), ',')
		request = append(appendTime(append(appendTime(request, k.Used), ','), k.Timer), ',')
		request = append(strconv.AppendInt(request, int64(n), 10), "],"...)
	}
	request = append(jsontext.Close(request, ']'), `,"times":[`...)
	for _, row := range rows {
		request = append(appendTime(request, b.TimeOf(row)), ',')
	}
	request = appendColumns(append(jsontext.Close(request, ']'), `,"keys":`...), p.shapeOf(b.Keys), b.KeyValues, keys)
	request = appendColumns(append(request, `,"columns":`...), p.shapeOf(b.Columns), b.Values, rows)
	return append(request, '}')
}

func appendTime(dst []byte, t base.Time) []byte {
	if t == base.NoTime {
		return append(dst, "null"...)
	}
	return strconv.AppendInt(dst, int64(t), 10)
}

// appendColumns appends a list of some rows for each column. Without rows, the columns may be missing.
func appendColumns(dst []byte, row *Shape, columns []vector.Vector, rows []int32) []byte {
	dst = append(dst, '[')
	for c, shape := range row.Children {
		dst = append(dst, '[')
		for _, i := range rows {
			if column := &columns[c]; column.IsNull(int(i)) {
				dst = append(dst, "null,"...)
			} else {
				dst = append(shape.AppendJSON(dst, column.Value(int(i)), false), ',')
			}
		}
		dst = append(jsontext.Close(dst, ']'), ',')
	}
	return jsontext.Close(dst, ']')
}

// items stores the elements of a JSON array in into, which must have room for exactly these.
func items(array []byte, into [][]byte) {
	i := 0
	for _, item := range jsontext.Children(array) {
		into[i] = item
		i++
	}
}

func parseTime(number []byte) base.Time {
	if number[0] == 'n' {
		return base.NoTime
	}
	t, _ := strconv.ParseInt(string(number), 10, 64) // the runner has written it
	return base.Time(t)
}

func parseIndex(number []byte) int32 { return int32(parseTime(number)) }

// applyResponse applies all parts of a response but its output. Its error is as for advance.
func applyResponse(b *udf.KeyedBatch, parts [7][]byte) error {
	var fields [4][]byte
	changeEntries(b, parts[4], parts[5])
	for _, item := range jsontext.Children(parts[3]) {
		items(item, fields[:])
		f := udf.KeyFailure{Key: int32(b.Done) + parseIndex(fields[0]), Row: parseIndex(fields[1])}
		if f.Row >= 0 {
			f.Row = b.States[f.Key].Rows[f.Row]
		}
		f.At = parseTime(fields[2])
		if err := json.Unmarshal(fields[3], &f.Reason); err != nil {
			f.Reason = err.Error()
		}
		b.Failures = append(b.Failures, f)
	}
	next, hasAdvanced := b.Done, false
	for _, item := range jsontext.Children(parts[1]) {
		items(item, fields[:])
		k := &b.States[next]
		if string(fields[0]) == "{}" {
			k.State = ""
		} else if string(fields[0]) != k.State {
			k.State = string(fields[0])
		}
		timer, taken := parseTime(fields[2]), parseIndex(fields[3])
		hasAdvanced = hasAdvanced || taken > 0 || timer != k.Timer
		k.Used, k.Timer, k.Rows = parseTime(fields[1]), timer, k.Rows[taken:]
		next++
	}
	b.Done += int(parseIndex(parts[0]))
	if b.Done == next && len(b.States[next-1].Rows) > 0 { // the request has had only its first rows
		b.Done--
	}
	if reason := jsontext.Unquote(parts[6]); len(reason) > 0 && !hasAdvanced {
		return retryError(string(reason))
	}
	return nil
}

func changeEntries(b *udf.KeyedBatch, drops, writes []byte) {
	var fields [3][]byte
	for _, item := range jsontext.Children(drops) {
		items(item, fields[:])
		key := b.Done + int(parseIndex(fields[0]))
		for name := range b.Entries.WithPrefix(key, entryName(fields[1])) {
			b.Entries.Delete(key, name)
		}
	}
	for _, item := range jsontext.Children(writes) {
		items(item, fields[:])
		key, name := b.Done+int(parseIndex(fields[0])), entryName(fields[1])
		if value := fields[2][1 : len(fields[2])-1]; len(value) > 0 {
			b.Entries.Put(key, name, string(value))
		} else {
			b.Entries.Delete(key, name)
		}
	}
}

// appendOutput appends nothing if some result does not fit its column, and returns that error.
func (p *Process) appendOutput(b *udf.KeyedBatch, rows []byte) (err error) {
	columns, before := p.shapeOf(b.Results).Children, len(b.Emitters)
	var fields [3][]byte
	var element []byte
	values := make([][]byte, len(columns))
	for _, row := range jsontext.Children(rows) {
		items(row, fields[:])
		items(fields[2], values)
		now := int64(parseTime(fields[1]))
		for c, shape := range columns {
			var v types.Value
			var null bool
			if element, err = shape.AppendElement(element[:0], values[c]); err == nil {
				v, null, _ = types.NextElement(string(element))
			}
			if err == nil && b.Results[c].Name == b.TimeColumn {
				if !null && v.Int != now && !b.IsRetimed {
					err = fmt.Errorf("it is the event time of the result, because ORDER BY has its name, but %s is not "+
						"key.now: give a column with another time another name", values[c])
				}
				v, null = types.Value{Int: now}, false
			}
			switch {
			case err != nil:
				b.Output.Truncate(before)
				b.Emitters, b.Emitted = b.Emitters[:before], b.Emitted[:before]
				return fmt.Errorf("column %q: %w", b.Results[c].Name, err)
			case null:
				b.Output.AppendNull(c)
			default:
				b.Output.Append(c, v)
			}
		}
		b.Emitters, b.Emitted = append(b.Emitters, int32(b.Done)+parseIndex(fields[0])), append(b.Emitted, now)
	}
	return nil
}
