// Package rowkey encodes keys so that their bytes sort like their values, hashes them, and divides
// the hash space into ranges.
//
// The encoding is known as normalized or memcomparable keys (Graefe, "Implementing Sorting in
// Database Systems", 2006). A key is the concatenation of its fields. A field is a marker byte, 0
// for null and 1 otherwise, followed by the value, whose encoding depends only on its layout:
//
//	Bool      1 byte, 0 or 1
//	Int       8 bytes, big-endian, sign bit flipped
//	Uint      8 bytes, big-endian
//	Float     8 bytes, big-endian; sign bit flipped if positive, all bits flipped if negative
//	Decimal   16 bytes, big-endian, sign bit flipped
//	Bytes     the bytes, with 0x00 escaped as 0x00 0xff; then 0x00 0x01
//
// Null sorts before all values, and a prefix before longer strings. All NaNs are encoded alike
// and sort last; -0 is encoded as +0. Fields are self-delimiting, given their layouts.
//
// A value with the layout Bytes is encoded in its key form, so equal values have equal keys. If its
// type has a sort key, as numeric and collated strings do, the order of its keys means nothing.
//
// The hash of a key is the xxh3-64 of its bytes. The upper 32 bits, called hash32, determine the
// partition and the order of stored state. Hash tables use the lower 32.
//
// Encoding and hash are part of the stored format and must not change.
package rowkey
