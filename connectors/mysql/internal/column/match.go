package column

import (
	"encoding/hex"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Match says how an index finds the rows whose value in a column equals a given one in Sabot. It may find
// further rows. The zero Match means that the index could miss some.
type Match struct {
	Parameter    string // an expression with one placeholder, which the column must equal
	Argument     any
	IsImpossible bool // the column cannot hold the value
}

// Match returns the Match for a value of the writer's type. Prefix is the number of characters in the
// index, or 0 if it has all.
func (w *Writer) Match(v types.Value, prefix int) Match {
	switch w.kind {
	case text:
		return w.matchText(v, prefix)
	case binary:
		return Match{Parameter: "unhex(?)", Argument: hex.EncodeToString([]byte(v.Bytes))}
	case integer, year, bits, decimal, date, datetime, timestamp, duration, uuid:
	default: // the server rounds floats, and the catalog misreports some labels
		return Match{}
	}
	cell, ok := w.Parse(types.Format(w.as, v))
	if !ok {
		return Match{IsImpossible: true}
	}
	// A cast turns a value that does not fit into another one or into null, where a comparison could fail.
	as := "datetime(6)"
	switch w.kind {
	case integer, year, bits:
		if w.isSigned {
			return Match{Parameter: "?", Argument: int64(cell.Number)}
		}
		return Match{Parameter: "?", Argument: cell.Number}
	case decimal:
		as = fmt.Sprintf("decimal(%d, %d)", w.Type.Number(0), w.Type.Number(1))
	case date, uuid:
		as = w.Type.Name
	case duration:
		as = "time(6)"
	}
	return Match{Parameter: "cast(? as " + as + ")", Argument: cell.Text}
}

func (w *Writer) matchText(v types.Value, prefix int) Match {
	if w.as.ID() == arrow.BINARY { // the bytes may be invalid in the character set
		return Match{}
	}
	isCollated := !arrow.TypeEqual(w.as, types.String)
	if isCollated && !arrow.TypeEqual(w.as, w.DefaultType()) {
		return Match{}
	}
	// The index cuts a value to its own length, although a longer one may be equal, as "ss" is to "ß".
	if isCollated && (prefix > 0 || utf8.RuneCountInString(v.Bytes) > w.Type.Number(0)) {
		return Match{}
	}
	// In other code pages, several codes are read as one character, such as the question mark.
	if _, isCodePage := w.charset.(*codePage); isCodePage && w.Charset != "latin1" && !isPlain(v.Bytes) {
		return Match{}
	}
	encoded, ok := w.charset.encode(v.Bytes)
	if w.Charset == "utf8mb3" || w.Charset == "utf8" || w.Charset == "ucs2" {
		ok = ok && !strings.ContainsFunc(v.Bytes, func(r rune) bool { return r > 0xFFFF })
	}
	if !ok { // under a collation, it may equal a value that the column can hold
		return Match{IsImpossible: !isCollated}
	}
	return Match{
		Parameter: fmt.Sprintf("convert(unhex(?) using %s) collate %s", w.Charset, w.Collation),
		Argument:  hex.EncodeToString([]byte(encoded)),
	}
}

// isPlain reports whether text has only characters that have a single code in every code page.
func isPlain(s string) bool {
	return strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-") == ""
}
