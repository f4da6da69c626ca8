package server

import (
	"encoding/binary"
	"net"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/sql"
	"github.com/sabot-stream/sabot/sql/internal/pgtypes"
)

// sender buffers the messages to a client.
type sender struct {
	stream  net.Conn
	pending []byte
	err     error // the first failure, which ends the connection
}

const (
	flushBytes = 64 << 10
	maxColumns = 1664 // as in Postgres
)

func (s *sender) send(m pgproto3.BackendMessage) {
	if s.err == nil {
		s.pending, s.err = m.Encode(s.pending)
	}
	if len(s.pending) >= flushBytes {
		s.flush()
	}
}

func (s *sender) flush() {
	if s.err == nil && len(s.pending) > 0 {
		_, s.err = s.stream.Write(s.pending)
	}
	if s.pending = s.pending[:0]; cap(s.pending) > 4*flushBytes {
		s.pending = nil
	}
}

func (s *sender) describeRows(columns []sql.Column, formats []int16) {
	if columns == nil {
		s.send(&pgproto3.NoData{})
		return
	}
	fields := make([]pgproto3.FieldDescription, len(columns))
	for c, column := range columns {
		f := &fields[c]
		f.DataTypeOID, f.DataTypeSize, f.TypeModifier = pgtypes.Describe(column.TextType())
		f.Name = []byte(column.Name)
		if isBinary(formats, c) {
			f.Format = pgproto3.BinaryFormat
		}
	}
	s.send(&pgproto3.RowDescription{Fields: fields})
}

// validFormats reports whether there are no format codes, one for all values, or one for each.
func validFormats(codes []int16, values int) bool {
	return (len(codes) <= 1 || len(codes) == values) &&
		!slices.ContainsFunc(codes, func(c int16) bool { return c&^1 != 0 })
}

func isBinary(codes []int16, i int) bool {
	return len(codes) > 0 && codes[min(i, len(codes)-1)] == pgproto3.BinaryFormat
}

// rows is the sql.Output of one statement.
type rows struct {
	*sender
	session   *sql.Session
	described bool // the client has been told the columns already
	columns   []sql.Column
	formats   []int16
}

func (r *rows) Begin(columns []sql.Column) error {
	sameType := func(a, b sql.Column) bool {
		x, _, _ := pgtypes.Describe(a.Type)
		y, _, _ := pgtypes.Describe(b.Type)
		return x == y
	}
	switch {
	case len(columns) > maxColumns:
		return refusal(sqlstate.TooComplex, "a result may have at most %d columns", maxColumns)
	case !r.described:
		r.describeRows(append([]sql.Column{}, columns...), nil)
	case !slices.EqualFunc(columns, r.columns, sameType):
		return refusal(sqlstate.Unsupported, "cached plan must not change result type") // drivers look for these words
	}
	r.columns = columns
	return r.err
}

func (r *rows) Rows(rec arrow.RecordBatch) error {
	vectors, encoders := make([]vector.Vector, len(r.columns)), make([]encoder, len(r.columns))
	for c, column := range r.columns {
		vectors[c].Reset(rec.Column(c))
		encoders[c] = textEncoder(column, r.session.Settings)
		if isBinary(r.formats, c) {
			encoders[c] = binaryEncoder(column.TextType())
		}
	}
	for i := 0; i < int(rec.NumRows()) && r.err == nil; i++ {
		start := len(r.pending) + 1
		b := binary.BigEndian.AppendUint16(append(r.pending, 'D', 0, 0, 0, 0), uint16(len(vectors)))
		for c := range vectors {
			if vectors[c].IsNull(i) {
				b = appendNull(b)
			} else {
				b = encoders[c].appendWithLength(b, vectors[c].Value(i))
			}
		}
		binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start))
		r.pending = b
		if len(b) >= flushBytes {
			r.flush()
		}
	}
	return r.err
}

func (r *rows) End(tag string) error {
	r.send(&pgproto3.CommandComplete{CommandTag: []byte(tag)})
	return r.err
}
