package server

import (
	"bytes"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/sql"
	"github.com/sabot-stream/sabot/sql/parser"
)

// heartbeatInterval is how long a subscription may be silent. Only a write shows that its client
// has left.
const heartbeatInterval = 5 * time.Second

// outputFor returns the output that suits a statement.
func (r *rows) outputFor(st sql.Statement) sql.Output {
	s, ok := st.Tree.(*parser.Subscribe)
	if !ok {
		return r
	}
	live := &liveRows{rows: r, written: clock.Real().Now()}
	if s.Copy != nil {
		return &copyRows{live, *s.Copy}
	}
	return live
}

// liveRows is the sql.LiveOutput of SUBSCRIBE.
type liveRows struct {
	*rows
	written time.Time
}

func (r *liveRows) Commit() error {
	r.flush()
	r.written = clock.Real().Now()
	return r.err
}

// Idle repeats a setting, which the protocol allows at any time.
func (r *liveRows) Idle() error {
	if clock.Real().Now().Sub(r.written) < heartbeatInterval {
		return nil
	}
	const name = "server_encoding"
	r.send(&pgproto3.ParameterStatus{Name: name, Value: r.session.Settings.Value(name)})
	return r.Commit()
}

// copyRows is the sql.LiveOutput of COPY (SUBSCRIBE ...) TO STDOUT. Each row is one message.
type copyRows struct {
	*liveRows
	format parser.CopyFormat
}

func (r *copyRows) Begin(columns []sql.Column) error {
	if len(columns) > maxColumns {
		return refusal(sqlstate.TooComplex, "a result may have at most %d columns", maxColumns)
	}
	r.columns = columns
	r.send(&pgproto3.CopyOutResponse{ColumnFormatCodes: make([]uint16, len(columns))})
	if r.format.Header {
		r.sendRow(func(c int) []byte { return []byte(columns[c].Name) })
	}
	return r.err
}

func (r *copyRows) Rows(rec arrow.RecordBatch) error {
	vectors, encoders := make([]vector.Vector, len(r.columns)), make([]encoder, len(r.columns))
	for c, column := range r.columns {
		vectors[c].Reset(rec.Column(c))
		encoders[c] = textEncoder(column, r.session.Settings)
	}
	value := []byte{}
	for i := 0; i < int(rec.NumRows()) && r.err == nil; i++ {
		r.sendRow(func(c int) []byte {
			if vectors[c].IsNull(i) {
				return nil
			}
			value = encoders[c](value[:0], vectors[c].Value(i))
			return value
		})
	}
	return r.err
}

var copyEscapes = strings.NewReplacer(`\`, `\\`, "\b", `\b`, "\f", `\f`, "\n", `\n`, "\r", `\r`, "\t", `\t`, "\v", `\v`)

// sendRow sends a line with the text of each column, which is nil for a null.
func (r *copyRows) sendRow(text func(column int) []byte) {
	separator, null := byte('\t'), `\N`
	if r.format.CSV {
		separator, null = ',', ""
	}
	var line []byte
	for c := range r.columns {
		switch value := text(c); {
		case value == nil:
			line = append(line, null...)
		case !r.format.CSV:
			line = append(line, copyEscapes.Replace(string(value))...)
		case len(value) == 0 || bytes.ContainsAny(value, ",\"\r\n"):
			line = append(line, `"`+strings.ReplaceAll(string(value), `"`, `""`)+`"`...)
		default:
			line = append(line, value...)
		}
		line = append(line, separator)
	}
	line[len(line)-1] = '\n'
	r.send(&pgproto3.CopyData{Data: line})
}
