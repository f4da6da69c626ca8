package column

import (
	"slices"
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

// Inherit returns the cell that the column has after a foreign key has given it the value of its parent. InnoDB
// copies the stored form.
func (w *Writer) Inherit(parent *Writer, v Cell) Cell {
	switch {
	case w.isChar():
		return w.unpadded(v)
	case w.kind == text:
		return parent.padded(v)
	case w.Type.Name == "binary":
		v.Text += strings.Repeat("\x00", max(0, w.Type.Number(0)-len(v.Text)))
	case w.kind == enum, w.kind == set:
		// The catalog lacks some characters of labels, so the parent's text is better if it applies.
		if w.Charset != parent.Charset || !slices.Equal(w.Type.Arguments, parent.Type.Arguments) {
			v.Text = w.labelsOf(v.Number)
		}
	}
	return v
}

// Weights returns the functions by which a foreign key matches the values of the column with those of its parent.
// InnoDB ignores the padding of a char only if the parent is one. That matters under NO PAD, where the parent 'a'
// of type varchar has no children of type char(5).
func (w *Writer) Weights(parent *Writer) (ofChild, ofParent func(dst []byte, v Cell) []byte) {
	weigh := func(convert func(Cell) Cell) func([]byte, Cell) []byte {
		return func(dst []byte, v Cell) []byte {
			dst, _ = w.AppendWeight(dst, convert(v))
			return dst
		}
	}
	if parent.isChar() {
		return weigh(w.unpadded), weigh(w.unpadded)
	}
	return weigh(w.padded), weigh(parent.padded)
}

// DependsOnPadding reports whether Inherit or Weights depend on the row format of either table.
func (w *Writer) DependsOnPadding(parent *Writer) bool { return w.isChar() != parent.isChar() }

func (w *Writer) isChar() bool { return w.Type.Name == "char" }

// space returns a space in the column's character set. No character is shorter.
func (w *Writer) space() string {
	space, _ := w.charset.encode(" ")
	return space
}

// padded returns a cell as InnoDB stores it. A char(n) has at least the size of n spaces.
func (w *Writer) padded(v Cell) Cell {
	if w.isChar() {
		space := w.space()
		size := max(w.FixedBytes, w.Type.Number(0)*len(space))
		v.Text += strings.Repeat(space, max(0, size-len(v.Text))/len(space))
	}
	return v
}

func (w *Writer) unpadded(v Cell) Cell {
	for space := w.space(); strings.HasSuffix(v.Text, space); {
		v.Text = v.Text[:len(v.Text)-len(space)]
	}
	return v
}

// labelsOf returns the text of an enum's index, or of a set's members.
func (w *Writer) labelsOf(n uint64) string {
	var labels []string
	for i, label := range w.Type.Arguments {
		if (w.kind == enum && n == uint64(i+1)) || (w.kind == set && n>>i&1 != 0) {
			labels = append(labels, label)
		}
	}
	text, _ := w.charset.encode(strings.Join(labels, ","))
	return text
}
