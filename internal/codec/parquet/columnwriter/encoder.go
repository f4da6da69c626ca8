package columnwriter

import "github.com/apache/arrow-go/v18/arrow"

// encoder PLAIN-encodes one type and tracks the column chunk's min/max statistics.
type encoder interface {
	// fit returns how many of n rows fit into free bytes. free may be negative.
	fit(a arrow.Array, at, n, free int) int
	// add appends the non-null values of n rows. valid is the whole array's bitmap, or nil.
	add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte
	// dictionary returns an empty dictionary, or nil if the type has none.
	dictionary() dictionary
	// updateStats includes PLAIN values in the statistics.
	updateStats(plain []byte)
	// stats returns the encoded minimum and maximum.
	stats() (minimum, maximum []byte, ok bool)
	// seal converts the values after the headroom to their final encoding.
	seal(page []byte) []byte
	reset()
}

// fixed provides defaults for fixed-width types, whose pages are limited only by pageRows.
type fixed struct{}

func (fixed) fit(_ arrow.Array, _, n, _ int) int { return n }
func (fixed) seal(page []byte) []byte            { return page }

// nullEncoder handles Arrow's null type.
type nullEncoder struct{ fixed }

func (nullEncoder) add(dst []byte, _ arrow.Array, _, _ int, _ []byte) []byte { return dst }
func (nullEncoder) dictionary() dictionary                                   { return nil }
func (nullEncoder) updateStats([]byte)                                       {}
func (nullEncoder) stats() (minimum, maximum []byte, ok bool)                { return nil, nil, false }
func (nullEncoder) reset()                                                   {}
