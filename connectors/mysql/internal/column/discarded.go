package column

import "errors"

// Discarded replaces a value in a row of the log that was too large to keep. It is the value's size in bytes.
type Discarded int64

// ErrDiscarded is the error of a Writer for the cell of a Discarded value.
var ErrDiscarded = errors.New("was too large to keep")

// Cell returns the cell for the value. Its Number has the size, which is free in a column of strings.
func (d Discarded) Cell() Cell { return Cell{Number: uint64(d)} }

// DiscardedBytes returns the size of the Discarded value that a cell stands for, or 0 for any other cell.
func (w *Writer) DiscardedBytes(v Cell) int64 {
	switch w.kind {
	case text, binary, json, geometry:
		return int64(v.Number)
	}
	return 0
}

// MayBeLarge reports whether the column's type allows values of megabytes.
func (w *Writer) MayBeLarge() bool {
	switch w.Type.Name {
	case "mediumtext", "longtext", "mediumblob", "longblob":
		return true
	}
	return w.kind == json || w.kind == geometry
}
