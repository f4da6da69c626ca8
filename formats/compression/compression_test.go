package compression

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

var writers = map[Codec]func(io.Writer) io.WriteCloser{
	Gzip:   func(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) },
	Zlib:   func(w io.Writer) io.WriteCloser { return zlib.NewWriter(w) },
	LZ4:    func(w io.Writer) io.WriteCloser { return lz4.NewWriter(w) },
	Snappy: func(w io.Writer) io.WriteCloser { return snappy.NewBufferedWriter(w) },
	Zstd: func(w io.Writer) io.WriteCloser {
		z, _ := zstd.NewWriter(w) // it has no options
		return z
	},
}

func compress(c Codec, data []byte) []byte {
	var b bytes.Buffer
	w := writers[c](&b)
	w.Write(data)
	w.Close()
	return b.Bytes()
}

const limit = 1 << 20

func TestCodecs(t *testing.T) {
	d := Decompressor{Codec: Auto, Limit: limit}
	for c := range writers {
		members := append(compress(c, []byte("first,")), compress(c, []byte("second"))...)
		for _, data := range [][]byte{members, compress(Gzip, members)} {
			if got, err := d.Decompress(data); err != nil || string(got) != "first,second" {
				t.Errorf("%s message: %q, %v", c, got, err)
			}
			r, err := Auto.NewReader(bytes.NewReader(data), limit)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(r); err != nil || string(got) != "first,second" {
				t.Errorf("%s stream: %q, %v", c, got, err)
			}
		}
		if got, err := d.Decompress(members[:len(members)-2]); err == nil {
			t.Errorf("truncated %s: %q, want an error", c, got)
		}
		if _, err := d.Decompress(compress(c, make([]byte, limit+1))); err == nil ||
			!strings.Contains(err.Error(), "more than 1048576 bytes") {
			t.Errorf("%s bomb: %v", c, err)
		}
	}
}

func FuzzDecompress(f *testing.F) {
	for c := range writers {
		f.Add(compress(c, []byte("some text")))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		d := Decompressor{Codec: Auto, Limit: limit}
		if got, err := d.Decompress(message); err == nil && len(got) > max(limit, len(message)) {
			t.Fatalf("%d bytes", len(got))
		}
	})
}
