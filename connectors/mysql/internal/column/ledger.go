package column

import (
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
)

// AppendIdentity implements ledger.Column.Identity. Unlike AppendWeight, it distinguishes all spellings of a text.
func (w *Writer) AppendIdentity(dst []byte, v Cell) []byte {
	switch w.kind {
	case text:
		return append(dst, v.Text...)
	case json: // the server and the library space it differently
		if parsed, ok := types.Parse(types.JSON, v.Text); ok {
			return append(dst, parsed.Bytes...)
		}
	}
	dst, _ = w.AppendWeight(dst, v)
	return dst
}

// Inherit returns the cell that the column has after a foreign key has given it the value of its parent.
func (w *Writer) Inherit(v Cell) Cell {
	switch labels := w.Type.Arguments; {
	case w.Type.Name == "char": // it drops its padding when it is read
		v.Text = strings.TrimRight(v.Text, " ")
	case w.Type.Name == "binary":
		v.Text += strings.Repeat("\x00", max(0, w.Type.Number(0)-len(v.Text)))
	case w.kind == enum && 0 < v.Number && v.Number <= uint64(len(labels)): // InnoDB copies the number
		if own, ok := w.Parse(labels[v.Number-1]); ok {
			return own
		}
	}
	return v
}
