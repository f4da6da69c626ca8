// Package columnwriter is a vectorized Parquet writer for flat and nested Arrow columns.
//
// It uses only encodings that every reader supports (see apache/parquet-format):
//
//	column chunk = [dictionary page] data page...
//	data page    = V1 header, Snappy(repetition levels, definition levels, values)
//	values       = PLAIN or RLE_DICTIONARY
//
// Each column buffers a page of values before encoding it. As in parquet-java, a chunk starts with
// dictionary encoding and falls back to PLAIN if the first page is mostly distinct or the
// dictionary fills up. Finished pages stay in memory until the row group ends, because each chunk
// must be contiguous. arrow-go writes the footer.
//
// The output is deterministic: equal batches produce identical bytes.
//
// The writer of arrow-go would dominate the CPU time of simple jobs: it computes levels and
// statistics value by value, and grows its buffers by copying. Snappy takes about a third of the
// time of zstd, at the price of larger files if strings are mostly distinct.
package columnwriter
