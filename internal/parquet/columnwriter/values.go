package columnwriter

import "github.com/apache/arrow-go/v18/arrow"

// values encodes the values of one type, and collects the limits of those of a row group.
type values interface {
	// fit returns how many of n rows to add to a page that has room for so many bytes, which may be negative.
	fit(a arrow.Array, at, n, room int) int
	// add appends the plain values of n rows to dst. Valid has the bits of the whole array; nil: no row is null.
	add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte
	// dictionary returns an empty dictionary, or nil if the type has none.
	dictionary() dictionary
	// note extends the limits to plain values.
	note(plain []byte)
	// limits returns the least and the largest of the values so far, as the footer has them.
	limits() (least, most []byte, ok bool)
	// seal converts the values of a full page, which follow the headroom, to their encoding in the file.
	seal(page []byte) []byte
	reset()
}

// fixed has the methods of types whose values have the same size, so that a page always has room for them.
type fixed struct{}

func (fixed) fit(_ arrow.Array, _, n, _ int) int { return n }
func (fixed) seal(page []byte) []byte            { return page }

// nothing is the type of columns in which all rows are null.
type nothing struct{ fixed }

func (nothing) add(dst []byte, _ arrow.Array, _, _ int, _ []byte) []byte { return dst }
func (nothing) dictionary() dictionary                                   { return nil }
func (nothing) note([]byte)                                              {}
func (nothing) limits() (least, most []byte, ok bool)                    { return nil, nil, false }
func (nothing) reset()                                                   {}
