package lane

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// DeadLetter describes a row or record that could not be processed. It is stored as a JSON line.
type DeadLetter struct {
	Operator string         `json:"operator"`
	Reason   string         `json:"reason"`
	Split    string         `json:"split,omitempty"`    // set before the first shuffle
	Row      *int64         `json:"row,omitempty"`      // number in the split, from 0
	Position string         `json:"position,omitempty"` // of a record that could not be decoded
	Raw      string         `json:"raw,omitempty"`      // the record, if it is valid UTF-8
	RawBytes []byte         `json:"raw_bytes,omitempty"`
	Columns  map[string]any `json:"columns,omitempty"`
	Key      map[string]any `json:"key,omitempty"` // set after a shuffle
	Time     string         `json:"time,omitempty"`
}

// deadLetters collects the dead letters of a lane until its next barrier.
type deadLetters struct {
	fail  bool // return an error instead, which stops the job
	lines []byte
	n     int64
	held  *backlog
	why   causes
	keys  func(key []byte) map[string]any
}

// BadRecordError stops a job that must not skip bad records.
type BadRecordError struct{ Letter DeadLetter }

func (e *BadRecordError) Error() string {
	return fmt.Sprintf("bad record in %q at %s: %s (stopped by --on-bad-record fail)",
		e.Letter.Operator, e.Letter.origin(), e.Letter.Reason)
}

// origin describes where the record comes from, for messages.
func (l *DeadLetter) origin() string {
	at := l.Split
	switch {
	case l.Position != "":
		at = strings.TrimSpace(at + " " + l.Position)
	case l.Row != nil:
		at += fmt.Sprintf(" row %d", *l.Row)
	case l.Key != nil:
		at = fmt.Sprintf("key %v", l.Key)
		if key, err := json.Marshal(l.Key); err == nil {
			at = "key " + string(key)
		}
	}
	return at
}

// add records a dead letter. The optional column and remedy name the bad value and a fix.
func (d *deadLetters) add(l DeadLetter, column, remedy string) error {
	if d.fail {
		return base.WithKind(base.Invalid, &BadRecordError{l})
	}
	before := len(d.lines)
	var err error
	if d.lines, err = l.AppendLine(d.lines); err != nil {
		return err
	}
	d.held.add(int64(len(d.lines) - before))
	d.n++
	if d.why == nil {
		d.why = causes{}
	}
	d.why.add(&l, column, remedy)
	return nil
}

// AppendLine appends the letter as a line of JSON.
func (l DeadLetter) AppendLine(to []byte) ([]byte, error) {
	line, err := json.Marshal(l)
	if err != nil { // keep the letter even if a value cannot be encoded
		l.Columns = map[string]any{"unprintable": err.Error()}
		if line, err = json.Marshal(l); err != nil {
			return to, fmt.Errorf("encode dead letter: %w", err)
		}
	}
	return append(append(to, line...), '\n'), nil
}

// row dead-letters row i of b.
func (d *deadLetters) row(operator string, b *batch.Batch, i int, reason string) error {
	return d.value(operator, b, i, reason, "", "")
}

// value is like row, but blames a column.
func (d *deadLetters) value(operator string, b *batch.Batch, i int, reason, column, remedy string) error {
	return d.add(d.letter(operator, b, i, reason), column, remedy)
}

// letter describes row i of b.
func (d *deadLetters) letter(operator string, b *batch.Batch, i int, reason string) DeadLetter {
	l := DeadLetter{Operator: operator, Reason: reason, Columns: columnsOf(b.Schema, b.Cols, i)}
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

// RefusedRow returns the dead letter for row i, which a sink refused. where describes its position.
func RefusedRow(sink string, rows arrow.RecordBatch, i int, reason, where string) DeadLetter {
	columns := columnsOf(rows.Schema(), rows.Columns(), i)
	return DeadLetter{Operator: sink, Reason: reason, Position: where, Columns: columns}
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

// key dead-letters a failed timer callback.
func (d *deadLetters) key(operator string, key map[string]any, at base.Time, reason string) error {
	return d.add(DeadLetter{
		Operator: operator,
		Reason:   reason,
		Key:      key,
		Time:     at.UTC().Format(time.RFC3339Nano),
	}, "", "")
}

// record dead-letters a record that could not be decoded.
func (d *deadLetters) record(source, split string, r connectors.BadRecord) error {
	l := DeadLetter{Operator: source, Reason: r.Reason, Split: split, Position: r.Position}
	if utf8.Valid(r.Raw) {
		l.Raw = string(r.Raw)
	} else {
		l.RawBytes = r.Raw
	}
	return d.add(l, r.Column, r.Remedy)
}

// take returns and resets the collected lines, their count and their causes.
func (d *deadLetters) take() ([]byte, int64, causes) {
	lines, n, why := d.lines, d.n, d.why
	d.lines, d.n, d.why = nil, 0, nil
	return lines, n, why
}
