// Package segment implements the sstable format of package objstate: an immutable sorted run of
// rows with a block index and a bloom filter. Blocks are columnar, as in PAX (Ailamaki et al., VLDB
// 2001), and each segment is a valid Arrow IPC file. The package also defines Column, the vector
// that holds state both in memtables and in decoded blocks.
//
// # Layout
//
//	"ARROW1\0\0"
//	schema message
//	block 0, block 1, ...   record batches of about Options.BlockBytes, split at Options.Bounds
//	end of stream
//	filter                  split-block Bloom filter of the hash32s, see Filter; optional
//	index                   see below
//	footer                  Arrow footer, with custom metadata
//	footer length, "ARROW1"
//
// The columns are key (fixed-size binary if all keys have the same length, else binary), op (uint8:
// 0 put, 1 delete, 2 add), and the value columns, of type bool, int64, timestamp[us], float64, utf8
// or binary. A key begins with its hash32, big-endian. Keys are unique and in ascending order.
//
// The index has an entry for each block. Integers are little-endian:
//
//	offset u64 | metadata length u32 | body length u32 | rows u32 | CRC32C of metadata and body u32
//	length u32, lower bound | length u32, upper bound
//
// The bounds are the block's first and last keys, unless these are long. A shortened bound has the
// hash32 of its key, and the bounds of two blocks never overlap.
//
// The custom metadata of the footer:
//
//	sabot.format    format version
//	sabot.rows      number of rows
//	sabot.columns   the value columns, as JSON
//	sabot.key       length of every key, or 0 if lengths differ
//	sabot.filter    offset, length and CRC32C of the filter
//	sabot.index     offset, length and CRC32C of the index
//	sabot.check     CRC32C of the entries above
//
// # Compression
//
// Each Arrow buffer is compressed separately, and only if that saves a quarter of it (more with
// Options.ShortLived). Most key buffers therefore stay uncompressed, and Decoder.Seek searches them
// in place. LZ4 frames use 1 KiB blocks, so Decoder.Pick can decompress just the rows of a point
// lookup. Decoder.Decode decodes a whole block.
//
// # Checksums
//
// All bytes are verified by CRC32C before use. The footer's metadata has its own checksum, and
// holds the checksums of the filter and the index. The index holds the checksum of each block. A
// mismatch is an error of kind Corrupt.
//
// # Scope
//
// The package knows nothing about tables, partitions or time. Package objstate builds point lookups
// from Reader.Filter, Reader.Blocks and Decoder.
package segment
