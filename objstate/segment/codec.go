package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Codec is the compression of a segment's buffers.
type Codec uint8

// The codecs.
const (
	None Codec = iota
	LZ4        // fast; used for state
	Zstd       // smaller files, but slower
)

// maxBuffer is the size of the largest buffer after decompression.
const maxBuffer = 1 << 30

// lz4Frame is the header of an LZ4 frame with independent blocks of up to 4 MiB and without
// checksums.
var lz4Frame = [...]byte{0x04, 0x22, 0x4d, 0x18, 0x60, 0x70, 0x73}

// lz4Block is the uncompressed size of the LZ4 blocks that we write. Small blocks make point reads
// cheap. Frames with blocks of up to maxLZ4Block are readable too, but must be decompressed in
// full.
const (
	lz4Block    = 1 << 10
	maxLZ4Block = 4 << 20
)

// compressor compresses buffers. It is not safe for concurrent use.
type compressor struct {
	codec   Codec
	backoff []backoff // by buffer index within a block
	tmp     []byte
}

// backoff implements linear backoff for one column. If a buffer compresses poorly, the same buffer
// in the next block probably does too.
type backoff struct{ wait, failed int }

// maxWait is the maximum number of blocks between two attempts to compress a column.
const maxWait = 16

var zstdEncoders = sync.Pool{New: func() any {
	e, err := zstd.NewWriter(nil,
		zstd.WithEncoderConcurrency(1),
		zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithEncoderCRC(false))
	if err != nil {
		panic(err) // the options are constants
	}
	return e
}}

var zstdDecoders = sync.Pool{New: func() any {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxBuffer))
	if err != nil {
		panic(err) // the options are constants
	}
	return d
}}

// headerBytes is the size of the prefix of a non-empty buffer, which holds the uncompressed length,
// or -1 if the buffer is not compressed.
const headerBytes = 8

// rawSpace returns the spare capacity of dst where append would put an uncompressed buffer of n
// bytes. Building the buffer there saves a copy. The capacity must be sufficient.
func (c *compressor) rawSpace(dst []byte, n int) []byte {
	at := len(dst)
	if c.codec != None {
		at += headerBytes
	}
	return dst[at : at+n : at+n]
}

// append appends buffer number of a block in Arrow's format: a length prefix and the compressed
// bytes. If compression saves less than 1/divisor, the buffer is stored uncompressed. That applies
// to most key buffers, which can then be searched in place.
func (c *compressor) append(dst, raw []byte, number, divisor int) []byte {
	if c.codec == None || len(raw) == 0 {
		return appendInPlace(dst, raw)
	}
	if c.skip(number) || !c.compress(raw, divisor) {
		return appendInPlace(binary.LittleEndian.AppendUint64(dst, math.MaxUint64), raw)
	}
	c.backoff[number] = backoff{}
	return append(binary.LittleEndian.AppendUint64(dst, uint64(len(raw))), c.tmp...)
}

// appendInPlace appends raw, and skips the copy if raw already lies at the end of dst.
func appendInPlace(dst, raw []byte) []byte {
	if at := len(dst); len(raw) > 0 && at+len(raw) <= cap(dst) && &dst[:at+1][at] == &raw[0] {
		return dst[:at+len(raw)]
	}
	return append(dst, raw...)
}

// skip reports whether the buffer is backing off. If not, it records a failure in advance, which
// the caller clears on success.
func (c *compressor) skip(number int) bool {
	for number >= len(c.backoff) {
		c.backoff = append(c.backoff, backoff{})
	}
	t := &c.backoff[number]
	if t.wait > 0 {
		t.wait--
		return true
	}
	t.failed = min(t.failed+1, maxWait)
	t.wait = t.failed
	return false
}

// sampleBytes is the prefix of a large buffer that is compressed first to test its compressibility.
const sampleBytes = 4 * lz4Block

// compress compresses raw into c.tmp and reports whether that saves at least 1/divisor.
func (c *compressor) compress(raw []byte, divisor int) bool {
	if c.codec == Zstd {
		e := zstdEncoders.Get().(*zstd.Encoder)
		c.tmp = e.EncodeAll(raw, c.tmp[:0])
		zstdEncoders.Put(e)
		return len(c.tmp) <= len(raw)-len(raw)/divisor
	}
	if len(raw) > 2*sampleBytes {
		c.tmp = appendLZ4(c.tmp[:0], raw[:sampleBytes])
		if len(c.tmp) > sampleBytes-sampleBytes/divisor {
			return false
		}
	}
	c.tmp = appendLZ4(c.tmp[:0], raw)
	return len(c.tmp) <= len(raw)-len(raw)/divisor
}

// appendLZ4 appends a buffer as an LZ4 frame.
func appendLZ4(dst, raw []byte) []byte {
	dst = append(dst, lz4Frame[:]...)
	var last, encoded []byte // the previous block
	for block := range slices.Chunk(raw, lz4Block) {
		if bytes.Equal(block, last) { // as in a constant column
			dst = append(dst, encoded...)
			continue
		}
		at := len(dst)
		dst = appendLZ4Block(append(dst, 0, 0, 0, 0), block)
		head := uint32(len(dst) - at - 4)
		if int(head) >= len(block) {
			dst = append(dst[:at+4], block...)
			head = uint32(len(block)) | 1<<31 // uncompressed
		}
		binary.LittleEndian.PutUint32(dst[at:], head)
		last, encoded = block, dst[at:]
	}
	return binary.LittleEndian.AppendUint32(dst, 0)
}

var errBuffer = errors.New("a compressed buffer is malformed")

// declaredSize splits a compressed buffer into the length that it declares and the compressed
// bytes. MaxUint64 means that the bytes are stored uncompressed.
func declaredSize(b []byte) (size uint64, rest []byte, err error) {
	if len(b) < 8 {
		return 0, nil, errBuffer
	}
	size, rest = binary.LittleEndian.Uint64(b), b[8:]
	if size != math.MaxUint64 && (size > maxBuffer || size > 512*uint64(len(rest))+1<<20) {
		return 0, nil, fmt.Errorf("a compressed buffer of %d bytes declares a content of %d", len(rest), size)
	}
	return size, rest, nil
}

// decompress returns the content of a buffer. The result aliases b or *tmp, which grows if
// necessary.
func decompress(codec Codec, b []byte, tmp *[]byte) ([]byte, error) {
	if codec == None || len(b) == 0 {
		return b, nil
	}
	size, b, err := declaredSize(b)
	if err != nil || size == math.MaxUint64 {
		return b, err
	}
	out := reuse(*tmp, int(size))
	*tmp = out
	if codec == LZ4 {
		return out, decompressLZ4(out, b)
	}
	d := zstdDecoders.Get().(*zstd.Decoder)
	defer zstdDecoders.Put(d)
	got, err := d.DecodeAll(b, out[:0])
	if err != nil {
		return nil, fmt.Errorf("zstd: %w", err)
	}
	if uint64(len(got)) != size {
		return nil, errBuffer
	}
	return got, nil
}

func decompressLZ4(out, b []byte) error {
	// The loop assumes independent blocks without checksums, so no other header is acceptable.
	if len(b) < len(lz4Frame) || string(b[:len(lz4Frame)]) != string(lz4Frame[:]) {
		return errBuffer
	}
	b = b[len(lz4Frame):]
	// Each block starts with its length, whose top bit means uncompressed. Zero ends the frame.
	for {
		if len(b) < 4 {
			return errBuffer
		}
		head := binary.LittleEndian.Uint32(b)
		b = b[4:]
		n := int(head &^ (1 << 31))
		if head == 0 {
			break
		}
		if n > len(b) {
			return errBuffer
		}
		if head>>31 != 0 {
			if n > len(out) {
				return errBuffer
			}
			copy(out, b[:n])
			out, b = out[n:], b[n:]
			continue
		}
		k, err := lz4.UncompressBlock(b[:n], out[:min(len(out), maxLZ4Block)])
		if err != nil {
			return fmt.Errorf("lz4: %w", err)
		}
		out, b = out[k:], b[n:]
	}
	// out is reused memory. A short frame would leave stale bytes at its end.
	if len(out) > 0 || len(b) > 0 {
		return errBuffer
	}
	return nil
}

// decompressRange returns bytes [from,to) of a buffer's content. With LZ4, it decompresses only the
// blocks that overlap the range.
func decompressRange(codec Codec, b []byte, from, to int, tmp *[]byte) ([]byte, error) {
	if codec == LZ4 && len(b) > 0 {
		size, rest, err := declaredSize(b)
		if err != nil {
			return nil, err
		}
		if size != math.MaxUint64 && from >= 0 && from < to && uint64(to) <= size {
			if out, ok := decompressLZ4Range(rest, int(size), from, to, tmp); ok {
				return out, nil
			}
		}
	}
	out, err := decompress(codec, b, tmp)
	if err != nil {
		return nil, err
	}
	if from < 0 || from > to || to > len(out) {
		return nil, errBuffer
	}
	return out[from:to], nil
}

// decompressLZ4Range returns bytes [from,to) of a frame whose content has the given size. It fails
// unless the frame's blocks hold lz4Block bytes each.
func decompressLZ4Range(b []byte, size, from, to int, tmp *[]byte) (divisor []byte, ok bool) {
	if len(b) < len(lz4Frame) || string(b[:len(lz4Frame)]) != string(lz4Frame[:]) {
		return nil, false
	}
	b = b[len(lz4Frame):]
	// A block can only be decompressed whole, so the buffer extends to block boundaries.
	first := from - from%lz4Block
	out := reuse(*tmp, min(to-first+lz4Block, size-first))
	*tmp = out
	// The frame has no index, so walk the block headers up to the range.
	for at := 0; at < to; at += lz4Block {
		if len(b) < 4 {
			return nil, false
		}
		head := binary.LittleEndian.Uint32(b)
		n, want := int(head&^(1<<31)), min(lz4Block, size-at)
		if b = b[4:]; n == 0 || n > len(b) {
			return nil, false
		}
		if at >= first {
			dst := out[at-first : at-first+want]
			if head>>31 != 0 {
				if n != want {
					return nil, false
				}
				copy(dst, b)
			} else if got, err := lz4.UncompressBlock(b[:n], dst); err != nil || got != want {
				return nil, false
			}
		}
		b = b[n:]
	}
	return out[from-first : to-first], true
}
