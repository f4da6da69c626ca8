package file_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// The files in testdata/pyarrow are written by the script in that folder.
func fixture(t *testing.T, name string) []byte {
	t.Helper()
	body, err := os.ReadFile(filepath.Join("testdata", "pyarrow", name))
	if err != nil {
		t.Fatal(err)
	}
	return body
}

// convert reads all rows of a source, and writes each chunk in a format.
func convert(t *testing.T, s file.Source, to file.Format) (string, error) {
	schema, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{})
	if err != nil {
		return "", err
	}
	schema = arrow.NewSchema(slices.DeleteFunc(schema.Fields(), func(f arrow.Field) bool { return !batch.Supported(f.Type) }), nil)
	var out strings.Builder
	for _, split := range splits {
		r, err := s.Open(t.Context(), connectors.OpenRequest{Schema: schema, Split: split})
		if err != nil {
			return "", err
		}
		for err == nil {
			var c connectors.Chunk
			if c, err = r.Read(t.Context()); c.Rows != nil {
				rows, _ := array.NewRecordReader(c.Rows.Schema(), []arrow.RecordBatch{c.Rows}) // the schemas are equal
				err = sabot.WithKind(sabot.Invalid, file.Write(&out, to, rows))
			}
		}
		r.Close()
		if !errors.Is(err, io.EOF) {
			return "", err
		}
	}
	return out.String(), nil
}

func TestValuesOfOtherWriters(t *testing.T) {
	times := arrow.NewSchema([]arrow.Field{
		{Name: "at", Type: arrow.FixedWidthTypes.Timestamp_us},
		{Name: "day", Type: arrow.FixedWidthTypes.Date32, Nullable: true},
	}, nil)
	const infinite = "at,day\ninfinity,-infinity\n-infinity,infinity\n"
	offsets := "at,day\n"
	for _, offset := range []string{"+01", "+0100", "+01:00", ".0+01:00:00", " +0100"} {
		offsets += "2025-10-26 02:30:00" + offset + ",\n"
	}
	for url, want := range map[string]string{
		"testdata/pyarrow/spark.parquet":     "doc,city,until\n[1],K\uFFFDln,9999-12-31T00:00:00\n,\uFFFD,\n{},\uFFFD,0001-01-01T00:00:00\n",
		"testdata/pyarrow/width-*.parquet":   "n,x,price\n1,0.5,1.500\nn,x,price\n5000000000,0.1,1234.125\n",
		write(t, "in.csv", []byte(infinite)): infinite,
		write(t, "in.csv", []byte(offsets)):  "at,day\n" + strings.Repeat("2025-10-26T01:30:00Z,\n", 5),
	} {
		if got, err := convert(t, file.Source{URL: url, Schema: times}, file.CSV); got != want {
			t.Errorf("%s has %q, %v; want %q", url, got, err, want)
		}
	}
}

// A flipped bit is found in a dictionary page and in the last of several data pages, also in a bucket.
func TestPageChecksums(t *testing.T) {
	whole := fixture(t, "checksums.parquet")
	for _, value := range []string{"", "in a dictionary", "last page"} {
		body := slices.Clone(whole)
		if value != "" {
			body[bytes.Index(body, []byte(value))] ^= 1
		}
		b := &shelf{Bucket: mem.New()}
		if err := b.Put(t.Context(), "in.parquet", body); err != nil {
			t.Fatal(err)
		}
		for _, url := range []string{write(t, "in.parquet", body), "shelf://b/in.parquet"} {
			_, err := open(b.known(t.Context()), t, url).rest(100)
			if (value == "" && err != nil) || (value != "" && !strings.Contains(fmt.Sprint(err), "checksum")) {
				t.Errorf("%s with damage at %q: %v", url, value, err)
			}
		}
	}
}

var mutations = flag.Int("mutations", 150, "number of mutations of each file in TestMutatedFiles")

// No damage makes a reader or a writer panic, and a watching job can set the file aside.
func TestMutatedFiles(t *testing.T) {
	tier.Integration(t)
	const csv, jsonl = "a,b\n1,\"x\ny\"\n2.5,2024-01-02 03:04:05\n", `{"a":1,"b":["\u00e4",{}]}` + "\n{\"a\":null}\n"
	files := map[string][]byte{
		"in.csv": []byte(csv), "in.csv.gz": packed(t, ".gz", csv),
		"in.jsonl": []byte(jsonl), "in.jsonl.zst": packed(t, ".zst", jsonl),
	}
	for _, name := range []string{"spark.parquet", "types.parquet", "types.arrow", "types.arrows"} {
		files[name] = fixture(t, name)
	}
	formats := []file.Format{file.Parquet, file.Arrow, file.CSV, file.JSONL}
	for name, whole := range files {
		t.Run(name, func(t *testing.T) {
			rng, path := rand.New(rand.NewPCG(1, 2)), write(t, name, whole)
			if _, err := convert(t, file.Source{URL: path}, file.Parquet); err != nil {
				t.Fatal(err)
			}
			for i := range *mutations {
				body, at := slices.Clone(whole), rng.IntN(len(whole))
				damage := [][]byte{{body[at] ^ 1<<rng.IntN(8)}, {byte(rng.IntN(256))}, {0, 0, 0, 0}, {255, 255, 255, 127}}
				copy(body[at:], damage[rng.IntN(len(damage))])
				if err := os.WriteFile(path, body, 0o644); err != nil {
					t.Fatal(err)
				}
				_, err := convert(t, file.Source{URL: path}, formats[i%len(formats)])
				if k := sabot.KindOf(err); err != nil && k != sabot.Invalid && k != sabot.Corrupt {
					t.Errorf("mutation %d at byte %d: the error is of kind %s: %v", i, at, k, err)
				}
			}
		})
	}
}

// The Parquet library panics for such a type, so it must never reach a sink.
func TestDecimalWithoutDigitsIsRefused(t *testing.T) {
	var stream bytes.Buffer
	damaged := arrow.NewSchema([]arrow.Field{{Name: "amount", Type: &arrow.Decimal128Type{Scale: 2}}}, nil)
	if err := ipc.NewWriter(&stream, ipc.WithSchema(damaged)).Close(); err != nil {
		t.Fatal(err)
	}
	job := sabot.NewJob("j")
	job.Source("in", file.Source{URL: write(t, "in.arrows", stream.Bytes())}).
		Sink("out", file.Sink{URL: t.TempDir(), Format: file.Parquet})
	_, err := run.Run(t.Context(), job, run.Options{Store: mem.New()})
	if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "amount") {
		t.Errorf("got %v, want a refusal that names the column", err)
	}
}
