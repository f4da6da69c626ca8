package columnwriter

import "encoding/binary"

const (
	// pageRows is the number of rows of a full page. Values of eight bytes then stay in the processor's cache from the
	// copy to the compression.
	pageRows = 1 << 15
	// pageBytes is the size at which a page of long texts is full.
	pageBytes = 512 << 10
	// dictionaryBytes bounds the plain values of a dictionary. Readers hold them as long as they read the column.
	dictionaryBytes = 1 << 20
	// headroom is the space in front of the values of a page for its levels, which are known only when the page is full.
	// It keeps the values aligned.
	headroom = (4 + binary.MaxVarintLen32 + pageRows/8 + 7) &^ 7
	// lengthBytes is the size of the length in front of a plain text.
	lengthBytes = 4
)
