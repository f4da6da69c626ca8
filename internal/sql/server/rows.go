package server

import (
	"encoding/binary"
	"net"
	"slices"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/sql/backend"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// sender buffers the messages to a client.
type sender struct {
	stream  net.Conn
	pending []byte
	err     error // the first failure, which ends the connection

	flushes atomic.Uint64 // counts the beginnings and ends of writes, so it is odd during one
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
		s.flushes.Add(1)
		_, s.err = s.stream.Write(s.pending)
		s.flushes.Add(1)
	}
	if s.pending = s.pending[:0]; cap(s.pending) > 4*flushBytes {
		s.pending = nil
	}
}

func (s *sender) describeRows(columns []session.Column, formats []int16, settings session.Settings) error {
	if columns == nil {
		s.send(&pgproto3.NoData{})
		return nil
	}
	to := transcoder{encoding: settings.Encoding()}
	fields := make([]pgproto3.FieldDescription, len(columns))
	for c, column := range columns {
		f := &fields[c]
		f.DataTypeOID, f.DataTypeSize, f.TypeModifier = pgtypes.Describe(column.TextType())
		if column.IsVoid {
			f.DataTypeOID, f.DataTypeSize = pgtypes.Void.OID, pgtypes.Void.Size
		}
		f.Name = to.convert([]byte(column.Name), 0)
		f.TableOID, f.TableAttributeNumber = column.Table, column.Number
		if column.Modifier != nil {
			f.TypeModifier = *column.Modifier
		}
		if isBinary(formats, c) {
			f.Format = pgproto3.BinaryFormat
		}
	}
	if to.err == nil {
		s.send(&pgproto3.RowDescription{Fields: fields})
	}
	return to.err
}

// validFormats reports whether there are no format codes, one for all values, or one for each.
func validFormats(codes []int16, values int) bool {
	return (len(codes) <= 1 || len(codes) == values) &&
		!slices.ContainsFunc(codes, func(c int16) bool { return c&^1 != 0 })
}

func isBinary(codes []int16, i int) bool {
	return len(codes) > 0 && codes[min(i, len(codes)-1)] == pgproto3.BinaryFormat
}

// rows is the session.Output of one statement.
type rows struct {
	*sender
	session   *session.Session
	described bool // the client has been told the columns already
	columns   []session.Column
	formats   []int16
}

func (r *rows) Begin(columns []session.Column) error {
	switch {
	case len(columns) > maxColumns:
		return refusal(sqlstate.TooComplex, "a result may have at most %d columns", maxColumns)
	case !r.described:
		if err := r.describeRows(append([]session.Column{}, columns...), r.formats, r.session.Settings); err != nil {
			return err
		}
	case !backend.SameColumns(columns, r.columns):
		return refusal(sqlstate.Unsupported, backend.ChangedResultType)
	}
	r.columns = columns
	return r.err
}

func (r *rows) Rows(rec arrow.RecordBatch) error {
	to := &transcoder{encoding: r.session.Settings.Encoding()}
	return r.sendEach('D', rec, newTupleEncoder(r.columns, r.formats, r.session.Settings, to).appendRow, to)
}

// rowEncoder appends row i of some columns.
type rowEncoder func(dst []byte, columns []vector.Vector, i int) []byte

// sendEach sends a message of the given type for each row, until the transcoder of appendRow fails.
func (s *sender) sendEach(kind byte, rec arrow.RecordBatch, appendRow rowEncoder, to *transcoder) error {
	columns, n := session.Vectors(rec), int(rec.NumRows())
	for i := 0; i < n && s.err == nil; i++ {
		start := len(s.pending) + 1
		s.pending = appendRow(append(s.pending, kind, 0, 0, 0, 0), columns, i)
		if to.err != nil {
			s.pending = s.pending[:start-1]
			return to.err
		}
		binary.BigEndian.PutUint32(s.pending[start:], uint32(len(s.pending)-start))
		if len(s.pending) >= flushBytes {
			s.flush()
		}
	}
	return s.err
}

// tupleEncoder writes the body of a DataRow, which is also a row of a binary COPY.
type tupleEncoder []encoder

func newTupleEncoder(columns []session.Column, formats []int16, settings session.Settings, to *transcoder) tupleEncoder {
	e := make(tupleEncoder, len(columns))
	for c, column := range columns {
		if isBinary(formats, c) {
			e[c] = binaryEncoder(column.TextType(), to)
		} else {
			e[c] = to.wrap(column.TextEncoder(settings))
		}
	}
	return e
}

func (e tupleEncoder) appendRow(dst []byte, columns []vector.Vector, i int) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(e)))
	for c := range e {
		if columns[c].IsNull(i) {
			dst = appendNull(dst)
		} else {
			dst = e[c].appendWithLength(dst, columns[c].Value(i))
		}
	}
	return dst
}

func (r *rows) End(tag string) error {
	r.send(&pgproto3.CommandComplete{CommandTag: []byte(tag)})
	return r.err
}

// changedResultTypeRoutine is the routine that reports backend.ChangedResultType in Postgres. Some
// drivers look for it instead of the message.
const changedResultTypeRoutine = "RevalidateCachedQuery"
