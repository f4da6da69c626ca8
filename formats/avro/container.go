package avro

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/bzip2"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"github.com/sabot-stream/sabot/internal/base"
)

// An object container file is the magic, a map of metadata and a sync marker, followed by blocks.
// A block is a record count, a byte size, the compressed records and the sync marker.
const (
	magic    = "Obj\x01"
	syncSize = 16

	maxHeaderBytes = 16 << 20
	maxBlockBytes  = 128 << 20 // both before and after decompression
)

var errBlockTooLarge = errors.New("the block is too large")

func damaged(format string, args ...any) error {
	return base.WithKind(base.Invalid, fmt.Errorf(format, args...))
}

// container reads the blocks of a file in order.
type container struct {
	file   *io.SectionReader
	schema *schema
	saved  []byte // the schema as a JSON string, for dead letters
	codec  string
	sync   []byte
	next   int64         // offset of the next block
	in     *bufio.Reader // positioned at next

	maxBlock   int // in bytes; a low memory limit lowers it from maxBlockBytes
	raw, plain []byte
	flate      io.ReadCloser
	zstd       *zstd.Decoder
}

// openContainer reads the header, whose size is unknown, from ever longer prefixes of the file.
func openContainer(file *io.SectionReader) (*container, error) {
	for size := int64(4 << 10); ; size *= 8 {
		in := input{m: make([]byte, min(size, file.Size()))}
		if _, err := file.ReadAt(in.m, 0); err != nil && err != io.EOF {
			return nil, err
		}
		if string(in.take(len(magic))) != magic {
			return nil, damaged("it is not an Avro object container file")
		}
		meta := map[string]string{}
		in.each(func() {
			key := in.bytes()
			meta[string(key)] = string(in.bytes())
		})
		sync := in.take(syncSize)
		if in.err == nil {
			s, err := parse(meta["avro.schema"])
			c := &container{file: file, schema: s, codec: meta["avro.codec"], sync: sync, next: int64(in.at)}
			c.maxBlock = maxBlockBytes
			c.saved, _ = json.Marshal(meta["avro.schema"]) // a string cannot fail
			return c, base.WithKind(base.Invalid, err)
		}
		if size >= min(maxHeaderBytes, file.Size()) {
			return nil, damaged("its Avro header is damaged or truncated")
		}
	}
}

// seek moves to a block, or to the end of the file.
func (c *container) seek(offset int64) error {
	c.next = offset
	c.in = bufio.NewReaderSize(io.NewSectionReader(c.file, offset-syncSize, c.file.Size()), 64<<10)
	return c.readSync()
}

// readSync verifies the marker that precedes the next block.
func (c *container) readSync() error {
	var marker [syncSize]byte
	if _, err := io.ReadFull(c.in, marker[:]); err != nil {
		return fmt.Errorf("read the sync marker before byte %d: %v", c.next, err)
	}
	if !bytes.Equal(marker[:], c.sync) {
		return damaged("the file is damaged: there is no sync marker before byte %d", c.next)
	}
	return nil
}

// block returns the next block, which is valid until the next call, or io.EOF. Reading may continue
// after errBlockTooLarge.
func (c *container) block() (records int64, data []byte, err error) {
	head, err := c.in.Peek(2 * binary.MaxVarintLen64)
	if err != nil && (err != io.EOF || len(head) == 0) {
		return 0, nil, err
	}
	in, start := input{m: head}, c.next
	records, size := in.long(), in.long()
	if in.err != nil || records < 0 || size < 0 || size > c.file.Size()-start-int64(in.at)-syncSize {
		return 0, nil, damaged("the file is truncated or damaged in the block at byte %d", start)
	}
	c.next += int64(in.at) + size + syncSize
	if size > int64(c.maxBlock) {
		c.raw = append(c.raw[:0], head...)
		return records, nil, cmp.Or(c.seek(c.next), errBlockTooLarge)
	}
	c.raw = slices.Grow(c.raw[:0], in.at+int(size))[:in.at+int(size)]
	if _, err := io.ReadFull(c.in, c.raw); err != nil {
		return 0, nil, err
	}
	if err := c.readSync(); err != nil {
		return 0, nil, err
	}
	if data, err = c.decompress(c.raw[in.at:]); err != nil && err != errBlockTooLarge {
		err = damaged("decompress the block at byte %d: %v", start, err)
	}
	return records, data, err
}

func (c *container) decompress(block []byte) (_ []byte, err error) {
	var open func(io.Reader) (io.Reader, error)
	switch c.codec {
	case "", "null":
		return block, nil
	case "snappy":
		return c.snappy(block)
	case "deflate":
		if c.flate == nil {
			c.flate = flate.NewReader(bytes.NewReader(nil))
		}
		open = func(r io.Reader) (io.Reader, error) { return c.flate, c.flate.(flate.Resetter).Reset(r, nil) }
	case "zstandard", "zstd":
		if c.zstd == nil { // without concurrency it has no goroutines, and so needs no Close
			c.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxBlockBytes))
		}
		open = func(r io.Reader) (io.Reader, error) { return c.zstd, c.zstd.Reset(r) }
	case "bzip2":
		open = func(r io.Reader) (io.Reader, error) { return bzip2.NewReader(r), nil }
	default:
		err = fmt.Errorf("the codec %.30q is not supported; write the file with deflate, snappy, zstandard or bzip2",
			c.codec)
	}
	if err == nil {
		err = c.inflate(block, open)
	}
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		err = errBlockTooLarge
	}
	return c.plain, err
}

// inflate decompresses a block into plain. If the block does not fit, it measures the block and
// starts again, so a decompression bomb allocates nothing.
func (c *container) inflate(block []byte, open func(io.Reader) (io.Reader, error)) error {
	for {
		r, err := open(bytes.NewReader(block))
		if err != nil {
			return err
		}
		for c.plain = c.plain[:0]; len(c.plain) < cap(c.plain); {
			n, err := r.Read(c.plain[len(c.plain):cap(c.plain)])
			c.plain = c.plain[:len(c.plain)+n]
			if err == io.EOF {
				return nil
			} else if err != nil {
				return err
			}
		}
		more, err := io.CopyN(io.Discard, r, int64(c.maxBlock+1-len(c.plain)))
		if err != io.EOF {
			return cmp.Or(err, errBlockTooLarge)
		}
		if more == 0 {
			return nil
		}
		size := len(c.plain) + int(more)
		c.plain = make([]byte, 0, min(size+size/4, c.maxBlock))
	}
}

// snappy decodes a block that ends with the CRC-32 of its content.
func (c *container) snappy(block []byte) (_ []byte, err error) {
	body := block[:max(0, len(block)-crc32.Size)]
	if size, err := s2.DecodedLen(body); err != nil || size > c.maxBlock {
		return nil, cmp.Or(err, errBlockTooLarge)
	}
	c.plain, err = s2.Decode(c.plain[:cap(c.plain)], body)
	if err == nil && crc32.ChecksumIEEE(c.plain) != binary.BigEndian.Uint32(block[len(body):]) {
		err = errors.New("its checksum does not match")
	}
	return c.plain, err
}
