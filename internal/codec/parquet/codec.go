package parquet

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/parquet/compress"
)

// privateCodecs is added to a codec's ID to select this package's decoder. arrow-go finds codecs
// only in a global table, and private IDs leave its other users in the process unaffected.
const privateCodecs = 1 << 40

// The table has no lock, so it can be changed only during initialization.
func init() {
	all := compress.Codecs
	for _, id := range []compress.Compression{all.Snappy, all.Gzip, all.Brotli, all.Zstd, all.Lz4Raw} {
		c, _ := compress.GetCodec(id) // built in
		compress.RegisterCodec(privateCodecs+id, codec{Codec: c})
		if id == all.Lz4Raw {
			compress.RegisterCodec(privateCodecs+all.Lz4, codec{Codec: c, hadoop: true})
		}
	}
}

// substituteCodec replaces a codec ID in the footer by its private ID, if it has one.
func substituteCodec[ID ~int64](id *ID) {
	if _, err := compress.GetCodec(compress.Compression(*id + privateCodecs)); err == nil {
		*id += privateCodecs
	}
}

// codec extends a codec of arrow-go to pages that other writers produce.
type codec struct {
	compress.Codec
	hadoop bool // the deprecated LZ4 codec, which has Hadoop's framing only with some writers
}

// DecodeWithError implements compress.ErrorCodec. dst has the size of the uncompressed page.
func (c codec) DecodeWithError(dst, src []byte) ([]byte, error) {
	// A V2 page of nulls may have no value bytes at all, which is not a valid compressed block.
	if (len(src) == 0 && len(dst) == 0) || (c.hadoop && c.decodeFrames(dst, src)) {
		return dst, nil
	}
	return compress.Decode(c.Codec, dst, src)
}

// decodeFrames reports whether src consists of Hadoop frames that exactly fill dst. A frame has its
// uncompressed size, followed by length-prefixed blocks. Both sizes are big-endian uint32 values.
func (c codec) decodeFrames(dst, src []byte) bool {
	left := 0 // uncompressed bytes that remain in the frame
	for len(src) >= 4 {
		size := int(binary.BigEndian.Uint32(src))
		src = src[4:]
		if left == 0 {
			left = size
			continue
		}
		if size > len(src) || left > len(dst) {
			return false
		}
		block, err := compress.Decode(c.Codec, dst[:left], src[:size])
		if err != nil {
			return false
		}
		dst, src, left = dst[len(block):], src[size:], left-len(block)
	}
	return len(src) == 0 && len(dst) == 0 && left == 0
}
