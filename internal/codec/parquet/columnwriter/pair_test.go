package columnwriter_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/sabot-stream/sabot/internal/codec/parquet/columnreader"
)

// FuzzPair writes strings and numbers derived from the input, and reads them back with package
// columnreader.
func FuzzPair(f *testing.F) {
	f.Add(uint64(0), uint16(1), []byte("a text, another one, and one more"))
	f.Add(uint64(7), uint16(500), []byte{0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 2, 3, 0xff})
	f.Fuzz(func(t *testing.T, seed uint64, repeat uint16, data []byte) {
		rng := rand.New(rand.NewPCG(seed, 0))
		strs, numbers := array.NewStringBuilder(memory.DefaultAllocator), array.NewInt64Builder(memory.DefaultAllocator)
		for range 1 + int(repeat)%1000 {
			for rest := data; len(rest) > 0; {
				n := min(len(rest), int(rest[0]%32))
				if n == 0 {
					strs.AppendNull()
					numbers.AppendNull()
				} else {
					strs.Append(string(rest[1:n]))
					numbers.Append(int64(rest[0]) << (rest[n-1] % 64))
				}
				rest = rest[max(1, n):]
			}
			if strs.Len() > 100_000 {
				break
			}
		}
		for _, want := range []arrow.Array{strs.NewArray(), numbers.NewArray()} {
			readBack(t, rng, write(t, rng, true, want, want.Len()+1), want)
		}
	})
}

// readBack compares a file, as package column reads it in parts, with the rows it should have.
func readBack(t *testing.T, rng *rand.Rand, body []byte, want arrow.Array) {
	t.Helper()
	f, err := file.NewParquetReader(bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	at := 0
	for g := range f.NumRowGroups() {
		pages, err := f.RowGroup(g).GetColumnPageReader(0)
		if err != nil {
			t.Fatal(err)
		}
		r := columnreader.NewReader(pages, want.DataType(), true, memory.DefaultAllocator)
		for {
			got, err := r.Next(1 + rng.IntN(10_000))
			if err != nil {
				t.Fatal(err)
			}
			if got.Len() == 0 {
				break
			}
			equal(t, fmt.Sprintf("%s from row %d", want.DataType(), at), arrow.NewChunked(want.DataType(), []arrow.Array{got}),
				array.NewSlice(want, int64(at), int64(at+got.Len())))
			at += got.Len()
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if at != want.Len() {
		t.Fatalf("%d rows, want %d", at, want.Len())
	}
}
