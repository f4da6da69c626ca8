package types

// The physical value of a nested type is the concatenation of its elements: the fields of a struct,
// the elements of a list, or the alternating keys and values of a map, sorted by key. Each element
// starts with a tag, as in FoundationDB's tuple layer. Values sort by their bytes as rows and arrays
// do in PostgreSQL: element by element, nulls last, and a prefix first.
//
// The encoding is part of the stored format and must not change.
const (
	tagEnd     = 0x01 // closes tagNested
	tagNested  = 0x02 // elements, then tagEnd
	tagBytes   = 0x03 // the bytes, with 0x00 escaped as 0x00 0xff; then 0x00 0x01
	tagFloat   = 0x04 // 8 bytes; see ExactOrderedFloat
	tagDecimal = 0x05 // 16 bytes, big-endian, sign bit flipped
	tagZero    = 0x80 // an integer or bool of n big-endian bytes has tagZero+n, or tagZero-1-n if negative
	tagNull    = 0xff

	signBit = 1 << 63
)
