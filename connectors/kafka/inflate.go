package kafka

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"slices"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors"
)

// A broker limits only the compressed size of a batch, and a megabyte can expand to gigabytes. So
// the records of a large batch are decompressed one at a time, and those beyond the limit are discarded.

const (
	// maxInflated is the size in bytes up to which a batch is decompressed at once.
	maxInflated = 8 << 20
	// maxWindow is the most history that zstd uses at any level. A producer needs no more.
	maxWindow = 128 << 20
	// rowsPerMessage converts a connectors.RowLimit to the limit of a message, which may have many rows.
	rowsPerMessage = 4
)

// decompressor reuses one buffer, so each batch invalidates the previous batch.
type decompressor struct {
	limit connectors.RowLimit // of a message

	buf    []byte
	gzip   gzip.Reader
	lz4    *lz4.Reader
	zstd   *zstd.Decoder // Without concurrency it has no goroutines, and so needs no Close.
	snappy kgo.Decompressor
}

func newDecompressor(rowLimit connectors.RowLimit) *decompressor {
	d := &decompressor{limit: rowsPerMessage * rowLimit}
	d.snappy = kgo.DefaultDecompressor(d)
	return d
}

// GetDecompressBytes implements kgo.PoolDecompressBytes.
func (d *decompressor) GetDecompressBytes([]byte, kgo.CompressionCodecType) []byte { return d.buf[:0] }

// PutDecompressBytes implements kgo.PoolDecompressBytes.
func (d *decompressor) PutDecompressBytes([]byte) {}

// open returns the records of a batch, or a stream of them if they are large.
func (d *decompressor) open(body []byte, codec kgo.CompressionCodecType) (whole []byte, stream io.Reader, err error) {
	switch codec {
	case kgo.CodecZstd:
		return d.openZstd(body)
	case kgo.CodecGzip:
		stream, err = &d.gzip, d.gzip.Reset(bytes.NewReader(body))
	case kgo.CodecLz4:
		if d.lz4 == nil {
			d.lz4 = lz4.NewReader(nil)
		}
		d.lz4.Reset(bytes.NewReader(body))
		stream = d.lz4
	default: // Snappy cannot be streamed, but it expands by a factor of 22 at most.
		d.buf, err = d.snappy.Decompress(body, codec)
		return d.buf, nil, err
	}
	if err != nil {
		return nil, nil, err
	}
	first := bytes.NewBuffer(d.buf[:0])
	_, err = first.ReadFrom(io.LimitReader(stream, maxInflated))
	if d.buf = first.Bytes(); err != nil || len(d.buf) < maxInflated {
		return d.buf, nil, err
	}
	d.buf = nil // It is not free until the stream has passed it.
	return nil, io.MultiReader(first, stream), nil
}

func (d *decompressor) openZstd(body []byte) (whole []byte, stream io.Reader, err error) {
	open := func(r io.Reader, memory uint64) (*zstd.Decoder, error) {
		return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxMemory(memory))
	}
	if d.zstd == nil {
		if d.zstd, err = open(nil, maxInflated); err != nil {
			return nil, nil, err
		}
	}
	d.buf, err = d.zstd.DecodeAll(body, d.buf[:0])
	if err != zstd.ErrDecoderSizeExceeded && err != zstd.ErrWindowSizeExceeded {
		return d.buf, nil, err
	}
	d.buf = nil
	stream, err = open(bytes.NewReader(body), maxWindow)
	return nil, stream, err
}

// recordHead is enough for the attributes, the timestamp and the offset of a record.
const recordHead = 1 + 2*binary.MaxVarintLen64

// next reads a record from a stream, and returns its size. Of one beyond the limit, it returns only the head.
func (d *decompressor) next(stream *bufio.Reader) (data []byte, size int64, err error) {
	if size, err = binary.ReadVarint(stream); err != nil || size < 0 || size > 1<<31-1 {
		return nil, 0, errCorrupt
	}
	kept := int(size)
	if !d.limit.Admits(0, size) {
		kept = recordHead
	}
	d.buf = slices.Grow(d.buf[:0], kept)[:kept]
	if _, err := io.ReadFull(stream, d.buf); err != nil {
		return nil, 0, errCorrupt
	}
	if _, err := stream.Discard(int(size) - kept); err != nil {
		return nil, 0, errCorrupt
	}
	return d.buf, size, nil
}
