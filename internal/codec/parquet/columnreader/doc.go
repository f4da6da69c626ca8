// Package columnreader is a vectorized decoder from flat Parquet column chunks to Arrow arrays.
//
// arrow-go reads and decompresses the pages. This package decodes the PLAIN and RLE_DICTIONARY
// encodings (Encodings.md in apache/parquet-format) of fixed-width and byte array columns, and
// copies each value only once. For other encodings it returns ErrUnsupported, and the caller falls
// back to package assembly.
//
// A malformed page causes an error or a panic, but never an out-of-bounds access. The caller
// recovers.
//
// The readers of arrow-go are too slow for these common encodings: they append strings to a builder
// one by one, and make several interface calls for each value.
package columnreader
