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

	"github.com/sabot-stream/sabot"
)

// textStream is the decompressed content of a CSV or JSON lines input.
type textStream interface {
	// Read implements io.Reader. A stream returns errNotYet if no data has arrived.
	io.ReadCloser
	// seek moves to an offset and reports whether it could. If not, the caller must read up to it.
	seek(offset int64) bool
	// passed is called while the text is read only to reach a position. The data before the mark is
	// no longer needed.
	passed(mark)
	// done returns the consumed share of the text, given the reader's offset.
	done(offset int64) float64
}

// errNotYet reports that more data may arrive later.
var errNotYet = errors.New("no data has arrived yet")

// openText opens the text of a location.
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

// newText returns the text of an input and closes the input when it is closed.
func newText(path string, in input) (textStream, error) {
	var magic [4]byte
	n, err := in.ReadAt(magic[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	t := &compressedText{path: path, in: in, packed: errReader{r: in}}
	if t.unpacked, err = decompress(magic[:n], &t.packed); err != nil {
		return nil, t.damaged(err)
	}
	if t.unpacked == nil {
		return &plainText{in}, nil
	}
	return t, nil
}

// maxWindow is the largest window of zstd data, which limits the memory for decompression. The zstd
// program has the same default.
const maxWindow = 128 << 20

// decompress returns a reader of the decompressed data, or nil if r is not compressed. Magic holds
// the first bytes of r, which in compressed data are never the start of a text.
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

// errReader keeps the error of the reader below it, which a decompressor may replace with its own.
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

// plainText is an uncompressed text.
type plainText struct{ input }

func (t *plainText) seek(offset int64) bool {
	_, err := t.Seek(offset, io.SeekStart)
	return err == nil
}

func (t *plainText) passed(mark) {}

func (t *plainText) done(offset int64) float64 { return float64(offset) / float64(max(1, t.Size())) }

// compressedText is a compressed text, which can be read only from its beginning.
type compressedText struct {
	path     string
	in       input
	packed   errReader // reads from in
	unpacked io.ReadCloser
}

// Read implements io.Reader.
func (t *compressedText) Read(p []byte) (int, error) {
	n, err := t.unpacked.Read(p)
	if err != nil && err != io.EOF {
		err = t.damaged(err)
	}
	return n, err
}

// damaged returns the error of decompression. If in itself could not be read, it returns that
// error, because a retry may help.
func (t *compressedText) damaged(err error) error {
	if t.packed.err != nil {
		return t.packed.err
	}
	return sabot.WithKind(sabot.Invalid, fmt.Errorf("decompress %s: the file is damaged or truncated: %w", t.path, err))
}

func (t *compressedText) Close() error {
	_ = t.unpacked.Close() // it only repeats an error of Read
	return t.in.Close()
}

func (t *compressedText) seek(int64) bool { return false }

func (t *compressedText) passed(mark) {}

func (t *compressedText) done(int64) float64 {
	at, err := t.in.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0
	}
	return float64(at) / float64(max(1, t.in.Size()))
}

// touchedText is a plain text that may have changed before the position to resume from. It is read
// from its beginning to compare the checksum.
type touchedText struct{ textStream }

func (t touchedText) seek(int64) bool { return false }

// compressedExtensions are the extensions of compressed files.
var compressedExtensions = []string{".gz", ".gzip", ".zst", ".zstd"}

// trimCompression returns a path without the extension of a compressed file, and whether it had
// one.
func trimCompression(path string) (string, bool) {
	ext := filepath.Ext(path)
	if !slices.Contains(compressedExtensions, strings.ToLower(ext)) {
		return path, false
	}
	return strings.TrimSuffix(path, ext), true
}
