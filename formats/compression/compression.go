// Package compression decompresses files and messages, and detects their codec by its magic number.
//
// Concatenated members or frames are read as one stream. Data that was compressed twice, as when
// Firehose compresses the output of CloudWatch Logs, is decompressed twice.
package compression

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Codec names a compression format.
type Codec string

// The codecs. LZ4 and Snappy are the framed formats.
const (
	Auto   Codec = "auto" // detect the codec, and accept uncompressed data too
	None   Codec = "none"
	Gzip   Codec = "gzip"
	Zstd   Codec = "zstd"
	Zlib   Codec = "zlib"
	LZ4    Codec = "lz4"
	Snappy Codec = "snappy"
)

const (
	// MagicBytes is the number of bytes that Detect needs.
	MagicBytes = 4

	maxLayers   = 3 // some gzip files decompress to themselves
	bufferBytes = 64 << 10
)

// Validate returns an error unless c is empty or a known codec.
func (c Codec) Validate() error {
	if slices.Contains([]Codec{"", Auto, None, Gzip, Zstd, Zlib, LZ4, Snappy}, c) {
		return nil
	}
	return fmt.Errorf("unknown compression %q: use auto, none, gzip, zstd, zlib, lz4 or snappy", c)
}

// Detect returns the codec of data that starts with head, or None. It never mistakes printable
// UTF-8 text for compressed data, so it recognizes zlib only at the default level.
func Detect(head []byte) Codec {
	if len(head) < 2 || !mayBeMagic(head[0]) {
		return None
	}
	switch m := string(head[:min(len(head), MagicBytes)]); {
	case m[:2] == "\x1f\x8b":
		return Gzip
	case m == "\x28\xb5\x2f\xfd", m[0]&0xf0 == 0x50 && m[1:] == "\x2a\x4d\x18": // or a skippable frame
		return Zstd
	case m[:2] == "\x78\x9c":
		return Zlib
	case m == "\x04\x22\x4d\x18":
		return LZ4
	case m == "\xff\x06\x00\x00":
		return Snappy
	}
	return None
}

func mayBeMagic(b byte) bool {
	return b == 0x1f || b == 0x28 || b&0xf0 == 0x50 || b == 0x78 || b == 0x04 || b == 0xff
}

// NewReader returns the decompressed content of r. It may block to read a header. The reader starts
// no goroutines, and fails if zstd data needs more than maxWindow bytes of history.
func (c Codec) NewReader(r io.Reader, maxWindow int) (io.Reader, error) {
	switch c {
	case Auto:
		return unwrap(r, maxWindow)
	case Gzip:
		return gzip.NewReader(r)
	case Zstd:
		return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(uint64(maxWindow)))
	case Zlib:
		return &zlibStreams{in: bufio.NewReader(r)}, nil
	case LZ4:
		return lz4.NewReader(r), nil
	case Snappy:
		return snappy.NewReader(r), nil
	}
	return r, nil
}

// unwrap removes layers of compression until it finds no magic number.
func unwrap(r io.Reader, maxWindow int) (io.Reader, error) {
	for range maxLayers {
		in := bufio.NewReaderSize(r, bufferBytes)
		// Wait for more bytes only if necessary, because a slow writer may have sent just one.
		head, err := in.Peek(1)
		if err == nil && mayBeMagic(head[0]) {
			head, err = in.Peek(MagicBytes)
		}
		if err != nil && err != io.EOF {
			return nil, err
		}
		c := Detect(head)
		if c == None {
			return in, nil
		}
		if r, err = c.NewReader(in, maxWindow); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// Decompressor decompresses whole messages, and reuses its tables between them. It is not safe for
// concurrent use.
type Decompressor struct {
	Codec Codec
	Limit int // maximum decompressed size in bytes; must not change after the first use

	gzip gzip.Reader
	zstd *zstd.Decoder
}

// Decompress returns the content of a message in new memory, or the message itself if it is not
// compressed. It fails if the message is damaged or expands beyond the limit.
func (d *Decompressor) Decompress(message []byte) (_ []byte, err error) {
	if d.Codec != Auto {
		return d.layer(d.Codec, message)
	}
	for n := 0; n < maxLayers && err == nil && Detect(message) != None; n++ {
		message, err = d.layer(Detect(message), message)
	}
	return message, err
}

func (d *Decompressor) layer(c Codec, message []byte) (out []byte, err error) {
	var r io.Reader
	switch c {
	case None:
		return message, nil
	case Gzip:
		r, err = &d.gzip, d.gzip.Reset(bytes.NewReader(message))
	case Zstd: // unlike a stream, DecodeAll allocates no window
		if d.zstd == nil {
			d.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(d.Limit)))
		}
		if err == nil {
			out, err = d.zstd.DecodeAll(message, []byte{})
		}
	default:
		r, err = c.NewReader(bytes.NewReader(message), d.Limit)
	}
	if err == nil && r != nil {
		out, err = io.ReadAll(io.LimitReader(r, int64(d.Limit)+1))
	}
	switch {
	case len(out) > d.Limit || err == zstd.ErrDecoderSizeExceeded || err == zstd.ErrWindowSizeExceeded:
		return nil, fmt.Errorf("it needs more than %d bytes to decompress", d.Limit)
	case err != nil:
		return nil, fmt.Errorf("it is not valid %s data: %w", c, err)
	}
	return out, nil
}

// zlibStreams reads concatenated streams. Package zlib stops after the first stream.
type zlibStreams struct {
	in      *bufio.Reader
	current io.Reader
}

func (z *zlibStreams) Read(p []byte) (n int, err error) {
	if z.current == nil {
		if z.current, err = zlib.NewReader(z.in); err != nil {
			return 0, err
		}
	}
	if n, err = z.current.Read(p); err == io.EOF {
		if _, err = z.in.Peek(1); err == nil {
			z.current = nil
		}
	}
	return n, err
}
