package lane

import (
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
)

// deadLetters collects the dead letters of a lane until its next barrier.
type deadLetters struct {
	fail  bool // return an error instead, which stops the job
	names plan.UserNames
	lines []byte
	n     int64
	kept  int64 // calls of keep
	held  *backlog
	why   causes
	keys  func(key []byte) map[string]any

	failures failures // of rows that may be retracted

	source *recorder // of the batch that a source lane is processing, or nil
}

// BadRecordError stops a job that must not skip bad records.
type BadRecordError struct {
	Letter  deadletter.Letter
	Subject string // the user's name for the letter's operator
}

func (e *BadRecordError) Error() string {
	return fmt.Sprintf("bad record in %q at %s: %s (stopped by --on-bad-record fail)",
		e.Subject, e.Letter.Origin(), e.Letter.Reason)
}

// add records a dead letter. The optional column and remedy name the bad value and a fix.
func (d *deadLetters) add(l deadletter.Letter, column, remedy string) error {
	if d.fail && l.Replays == 0 {
		return base.WithKind(base.Invalid, &BadRecordError{Letter: l, Subject: d.names.Of(l.Operator)})
	}
	before := len(d.lines)
	var err error
	if d.lines, err = l.AppendLine(d.lines); err != nil {
		return err
	}
	d.held.add(int64(len(d.lines) - before))
	d.n++
	if l.Replays > 0 {
		return nil
	}
	if d.why == nil {
		d.why = causes{}
	}
	d.why.add(&l, column, remedy)
	return nil
}

// row dead-letters row i of b. Node is the name in the plan, and operator the name to show.
func (d *deadLetters) row(node, operator string, b *batch.Batch, i int, reason string) error {
	return d.value(node, operator, b, i, reason, "", "")
}

// failure records that row i of a changelog, which l describes, fails, or that its retraction does.
// The coordinator decides whether that stops the job, once the failure can no longer cancel out.
func (d *deadLetters) failure(node string, l deadletter.Letter, b *batch.Batch, i int) error {
	l.Node, l.Split, l.Row = node, "", nil // a retraction has another position than its row
	sign := int64(1)
	if b.Signs != nil {
		sign = int64(b.Signs[i])
	}
	bytes, err := d.failures.add(l, sign)
	d.held.add(bytes)
	return err
}

// value is like row, but blames a column.
func (d *deadLetters) value(node, operator string, b *batch.Batch, i int, reason, column, remedy string) error {
	l := d.letter(operator, b, i, reason)
	if was := d.source.retryOf(node, b, i); was != nil {
		was.Operator, was.Reason, was.Refused = l.Operator, reason, ""
		return d.keep(was)
	}
	if row, ok := d.source.rowOf(node, b, i); ok {
		d.source.saveRow(&l, row)
	}
	if d.source != nil && d.source.retried != nil {
		l.Row = nil // a replayed row has no number in its split
	}
	return d.add(l, column, remedy)
}

// keep writes a letter again after its replay has failed. It does not count as another bad record.
func (d *deadLetters) keep(l *deadletter.Letter) error {
	l.Replays++
	d.kept++
	return d.add(*l, "", "")
}

// letter describes row i of b.
func (d *deadLetters) letter(operator string, b *batch.Batch, i int, reason string) deadletter.Letter {
	l := deadletter.Letter{Operator: operator, Reason: reason, Columns: columnsOf(b.Schema, b.Cols, i)}
	if b.Source != "" {
		row := b.RowNumber(i)
		l.Split, l.Row = b.Split, &row
	}
	if b.Hashes != nil {
		l.Key = d.keys(b.Keys.At(i))
	}
	if b.Times != nil {
		l.Time = base.Time(b.Times[i]).UTC().Format(time.RFC3339Nano)
	}
	return l
}

// columnsOf returns a row as JSON-compatible values by column name.
func columnsOf(schema *arrow.Schema, cols []arrow.Array, i int) map[string]any {
	values := make(map[string]any, len(cols))
	for c, f := range schema.Fields() {
		v := cols[c].GetOneForMarshal(i)
		if d, ok := cols[c].(*array.Decimal128); ok && d.IsValid(i) {
			v = json.Number(decimal.Format(d.Value(i), d.DataType().(*arrow.Decimal128Type).Scale))
		}
		if word := infinityAt(cols[c], i); word != "" && v != nil {
			v = word
		}
		switch x := v.(type) {
		case string:
			if !utf8.ValidString(x) {
				v = []byte(x)
			}
		case float64, float32: // JSON has no NaN and no infinities
			v = jsonFloat(x)
		}
		values[f.Name] = v
	}
	return values
}

// infinityAt returns the name of an infinite time or date, and "" for any other value.
func infinityAt(c arrow.Array, i int) string {
	switch c := c.(type) {
	case *array.Timestamp:
		return types.Infinity(int64(c.Value(i)), types.InfiniteTime)
	case *array.Date32:
		return types.Infinity(int64(c.Value(i)), types.InfiniteDate)
	}
	return ""
}

// jsonFloat returns v, or its text if JSON cannot represent it.
func jsonFloat(v any) any {
	if s := fmt.Sprint(v); s == "NaN" || s == "+Inf" || s == "-Inf" {
		return s
	}
	return v
}

// timerLetter describes a failure that has a key and a time but no row, as in a timer callback.
func timerLetter(operator string, key map[string]any, at base.Time, reason string) deadletter.Letter {
	return deadletter.Letter{
		Operator: operator,
		Reason:   reason,
		Key:      key,
		Time:     at.UTC().Format(time.RFC3339Nano),
	}
}

// take returns and resets the collected lines, their count and their causes.
func (d *deadLetters) take() ([]byte, int64, causes) {
	lines, n, why := d.lines, d.n, d.why
	d.lines, d.n, d.why = nil, 0, nil
	return lines, n, why
}
