package server

import (
	"cmp"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/sql/settings"
)

const (
	binaryHeader  = "PGCOPY\n\xff\r\n\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00" // signature, flags, extension
	binaryTrailer = "\xff\xff"
)

// copyRows is the session.Output of COPY TO STDOUT. Each row is one message.
type copyRows struct {
	*sender
	settings  session.Settings
	format    *parser.CopyFormat
	appendRow rowEncoder
	to        transcoder
	// header is not sent by itself, because clients expect it in one message with the first row.
	header string
}

func (r *copyRows) Begin(columns []session.Column) error {
	if len(columns) > maxColumns {
		return refusal(sqlstate.TooComplex, "a result may have at most %d columns", maxColumns)
	}
	encoding, err := settings.FindEncoding(cmp.Or(r.format.Encoding, r.settings.Value("client_encoding")))
	if err != nil {
		return err
	}
	if r.format.Binary {
		r.beginBinary(columns)
		return r.err
	}
	lines, err := session.NewLineEncoder(r.format, columns, r.settings)
	if err != nil {
		return err
	}
	r.to.encoding = encoding
	r.appendRow = func(dst []byte, columns []vector.Vector, i int) []byte {
		return r.to.convert(lines.AppendRow(dst, columns, i), len(dst))
	}
	r.send(&pgproto3.CopyOutResponse{ColumnFormatCodes: make([]uint16, len(columns))})
	if r.format.Header {
		header, err := encoding.Encode(lines.AppendHeader(nil), 0)
		if err != nil {
			return err
		}
		r.send(&pgproto3.CopyData{Data: header})
	}
	return r.err
}

func (r *copyRows) beginBinary(columns []session.Column) {
	const code = pgproto3.BinaryFormat
	r.to.encoding = r.settings.Encoding() // as in Postgres, the option ENCODING does not apply
	tuples := newTupleEncoder(columns, []int16{code}, r.settings, &r.to)
	r.header = binaryHeader
	r.appendRow = func(dst []byte, columns []vector.Vector, i int) []byte {
		dst, r.header = append(dst, r.header...), ""
		return tuples.appendRow(dst, columns, i)
	}
	r.send(&pgproto3.CopyOutResponse{OverallFormat: code, ColumnFormatCodes: slices.Repeat([]uint16{code}, len(columns))})
}

func (r *copyRows) Rows(rec arrow.RecordBatch) error { return r.sendEach('d', rec, r.appendRow, &r.to) }

func (r *copyRows) End(tag string) error {
	if r.format.Binary {
		r.send(&pgproto3.CopyData{Data: []byte(r.header + binaryTrailer)})
	}
	r.send(&pgproto3.CopyDone{})
	r.send(&pgproto3.CommandComplete{CommandTag: []byte(tag)})
	return r.err
}
