package avro_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/avro/ocf"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
)

// readFile returns a file's rows and bad records. It reopens the file after every chunk.
func readFile(body []byte, maxRows int) (lines []string, err error) {
	file := io.NewSectionReader(bytes.NewReader(body), 0, int64(len(body)))
	schema, err := avro.Files{}.Describe(file)
	var c connectors.Chunk
	for err == nil && len(lines) < 10_000 {
		var r connectors.Reader
		if r, err = (avro.Files{}).NewReader(file, formats.Topic{}, schema, c.After, maxRows); err != nil {
			break
		}
		if c, err = r.Read(context.Background()); c.Rows != nil {
			lines = append(lines, nestedtest.Lines(c.Rows)...)
		}
		for _, bad := range c.Bad {
			lines = append(lines, bad.Reason)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return lines, err
}

// The reference library reads our files and rewrites them with each of its codecs.
func TestFilesRoundTrip(t *testing.T) {
	for seed := range uint64(24) {
		g := generator(seed)
		g.Samples = func(t arrow.DataType) []string {
			if types.IsJSONText(t) { // without a declaration, it is read as jsonb
				t = types.JSON
			}
			// The library uses package time, and mistakes the map key null for a union tag.
			return slices.DeleteFunc(slices.Clone(types.Describe(t).Samples), func(s string) bool {
				return strings.HasSuffix(s, "infinity") || s == "24:00:00" || s == "null"
			})
		}
		rows := g.Batch(g.Schema(3), 40)
		var ours, theirs bytes.Buffer
		w, err := avro.Files{}.NewWriter(&ours, rows.Schema())
		must(t, err)
		must(t, errors.Join(w.Write(rows), w.Close()))
		from, err := ocf.NewReader(&ours)
		must(t, err)
		codec := []ocf.Codec{ocf.DeflateCodec(1), ocf.SnappyCodec(), ocf.MustZstdCodec(nil, nil)}[seed%3]
		to, err := ocf.NewWriter(&theirs, from.Schema(), ocf.WithCodec(codec), ocf.WithBlockCount(7))
		must(t, err)
		for range rows.NumRows() {
			var row any
			must(t, from.Decode(&row))
			must(t, to.Encode(row))
		}
		must(t, to.Close())
		got, err := readFile(theirs.Bytes(), 14-int(seed%2))
		must(t, err)
		nestedtest.Equal(t, got, nestedtest.Lines(rows))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fileOf builds a file of strings, with two records per block.
func fileOf(codec string, blocks ...string) []byte {
	const sync = "0123456789abcdef"
	sized := func(s string) string { return string(binary.AppendVarint(nil, int64(len(s)))) + s }
	file := "Obj\x01\x04" + sized("avro.schema") + sized(`"string"`) + sized("avro.codec") + sized(codec) + "\x00" + sync
	for _, b := range blocks {
		file += "\x04" + sized(b) + sync
	}
	return []byte(file)
}

func TestDamagedFiles(t *testing.T) {
	const ab, rows = "\x02a\x02b", `{"value":"a"} {"value":"b"}`
	z, err := zstd.NewWriter(nil)
	must(t, err)
	bomb := strings.Repeat(string(z.EncodeAll(make([]byte, 1<<20), nil)), 10_000)
	const bzipped = "\x42\x5a\x68\x39\x31\x41\x59\x26\x53\x59\xcd\xd2\x74\x0c\x00\x00\x00\x41\x00\x10" +
		"\x00\x30\x00\x20\x00\x30\xcc\x0c\x7a\x82\x71\x77\x24\x53\x85\x09\x0c\xdd\x27\x40\xc0"
	whole := fileOf("null", ab, ab)
	for want, body := range map[string][]byte{
		`UTF-8 {"value":"b"} <nil>`:          fileOf("null", "\x02\xff\x02b"),
		"last 1 records are skipped " + rows: fileOf("null", "\x02a\x7eb", ab),
		"1 bytes follow":                     fileOf("null", ab+"x"),
		"last 2 records are skipped " + rows: fileOf("zstandard", bomb, string(z.EncodeAll([]byte(ab), nil))),
		"larger than 128 MiB":                fileOf("snappy", "\xff\xff\xff\xff\x07crcs"),
		"checksum does not match":            fileOf("snappy", "\x04\x0c"+ab+"crcs"),
		`codec "lzo" is not supported`:       fileOf("lzo", ab),
		rows + " <nil>":                      fileOf("bzip2", bzipped),
		rows + " the file is truncated":      whole[:len(whole)-1],
		rows + " the file is damaged":        append(whole[:len(whole)-1:len(whole)-1], 'x'),
		"header is damaged":                  whole[:20],
	} {
		lines, err := readFile(body, 1)
		if got := fmt.Sprintln(strings.Join(lines, " "), err); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// Any file is read or refused, and chunk boundaries do not change the result.
func FuzzFile(f *testing.F) {
	f.Add(fileOf("null", "\x02a\x02b", "\x02\xff\x7e"))
	f.Add(fileOf("deflate", "\x01\x04\x00\xfb\xff\x02a\x02b"))
	f.Add(fileOf("snappy", ""))
	f.Fuzz(func(t *testing.T, body []byte) {
		a, _ := readFile(body, 3)
		b, err := readFile(body, 1000)
		if (len(a) != len(b) && len(b) < 10_000) || (err != nil && base.KindOf(err) != base.Invalid) {
			t.Errorf("%d and %d lines, with the error %v", len(a), len(b), err)
		}
	})
}
