package file

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// textStream is the decompressed content of a CSV or JSON lines input.
type textStream interface {
	// Read implements io.Reader. A stream returns errNotYet if no data has arrived.
	io.ReadCloser
	// seek moves to an offset and reports whether it could. If not, the caller must read up to it.
	seek(offset int64) bool
	// passed is called while skipping to a position. The data before the cursor may be discarded.
	passed(cursor)
	// progress returns the consumed fraction, given the reader's offset.
	progress(offset int64) float64
}

// errNotYet reports that more data may arrive later.
var errNotYet = errors.New("no data has arrived yet")

func openText(ctx context.Context, location string) (textStream, error) {
	if isStream(location) {
		return &streamText{s: beginStream(location, false), sample: ctx}, nil
	}
	in, err := openInput(ctx, location)
	if err != nil {
		return nil, err
	}
	t, err := newText(location, in)
	if err != nil {
		in.Close()
	}
	return t, err
}

// newText decompresses an input if necessary. Closing the result closes the input.
func newText(path string, in input) (textStream, error) {
	var magic [4]byte
	n, err := in.ReadAt(magic[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	t := &compressedText{path: path, in: in, compressed: errReader{r: in}}
	if t.decompressed, err = decompress(magic[:n], &t.compressed); err != nil {
		return nil, t.damaged(err)
	}
	if t.decompressed == nil {
		return &plainText{in}, nil
	}
	return t, nil
}

// maxWindow limits the memory for zstd decompression. It matches the zstd command's default.
const maxWindow = 128 << 20

// decompress returns a decompressor for r, or nil if magic, the first bytes of r, is not gzip or
// zstd.
func decompress(magic []byte, r io.Reader) (io.ReadCloser, error) {
	switch m := string(magic); {
	case strings.HasPrefix(m, "\x1f\x8b"):
		return gzip.NewReader(bufio.NewReaderSize(r, readAhead))
	case m == "\x28\xb5\x2f\xfd", len(m) == 4 && m[0]&0xf0 == 0x50 && m[1:] == "\x2a\x4d\x18": // or a skippable frame
		d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return nil, err
		}
		return d.IOReadCloser(), nil
	}
	return nil, nil
}

// mayBeCompressed reports whether compressed data may begin with b.
func mayBeCompressed(b byte) bool { return b == 0x1f || b == 0x28 || b&0xf0 == 0x50 }

// errReader records the underlying reader's error, which a decompressor may mask.
type errReader struct {
	r   io.Reader
	err error
}

func (n *errReader) Read(p []byte) (int, error) {
	k, err := n.r.Read(p)
	if err != nil && err != io.EOF {
		n.err = err
	}
	return k, err
}

type plainText struct{ input }

func (t *plainText) seek(offset int64) bool {
	_, err := t.Seek(offset, io.SeekStart)
	return err == nil
}

func (t *plainText) passed(cursor) {}

func (t *plainText) progress(offset int64) float64 {
	return float64(offset) / float64(max(1, t.Size()))
}

// compressedText is a gzip or zstd file. It cannot seek.
type compressedText struct {
	path         string
	in           input
	compressed   errReader // reads from in
	decompressed io.ReadCloser
}

// Read implements io.Reader.
func (t *compressedText) Read(p []byte) (int, error) {
	n, err := t.decompressed.Read(p)
	if err != nil && err != io.EOF {
		err = t.damaged(err)
	}
	return n, err
}

// damaged classifies a decompression error. An I/O error takes precedence, because it is retryable.
func (t *compressedText) damaged(err error) error {
	if t.compressed.err != nil {
		return t.compressed.err
	}
	return invalidf("decompress %s: the file is damaged or truncated: %w", t.path, err)
}

func (t *compressedText) Close() error {
	_ = t.decompressed.Close() // it only repeats an error of Read
	return t.in.Close()
}

func (t *compressedText) seek(int64) bool { return false }

func (t *compressedText) passed(cursor) {}

func (t *compressedText) progress(int64) float64 {
	at, err := t.in.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0
	}
	return float64(at) / float64(max(1, t.in.Size()))
}

// unseekableText forces a resuming reader to read, and so verify, the consumed prefix.
type unseekableText struct{ textStream }

func (t unseekableText) seek(int64) bool { return false }

var compressedExtensions = []string{".gz", ".gzip", ".zst", ".zstd"}

// trimCompression removes a compression extension and reports whether there was one.
func trimCompression(path string) (string, bool) {
	ext := filepath.Ext(path)
	if !slices.Contains(compressedExtensions, strings.ToLower(ext)) {
		return path, false
	}
	return strings.TrimSuffix(path, ext), true
}
