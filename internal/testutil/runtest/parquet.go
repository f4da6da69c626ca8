package runtest

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"math/rand/v2"
	"runtime/debug"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/codec/parquet"
)

// LargeRows is the number of rows in a LargeParquet.
const LargeRows = 220_000

// LargeParquet returns a file of 11 row groups that is just large enough to be read in four parts.
// The column id counts from 0, at ascends with it, and word has ten values.
func LargeParquet(t testing.TB) []byte {
	// An earlier job may have left a memory limit that allows fewer parts.
	debug.SetMemoryLimit(max(1<<30, debug.SetMemoryLimit(-1)))
	const groupRows = LargeRows / 11
	schema := arrow.NewSchema([]arrow.Field{{Name: "id", Type: types.Int64}, {Name: "at", Type: types.TimestampTZ},
		{Name: "word", Type: types.String}, {Name: "padding", Type: types.String}}, nil)
	var body bytes.Buffer
	w, err := parquet.NewWriter(&body, schema)
	if err != nil {
		t.Fatal(err)
	}
	random, padding := rand.NewChaCha8([32]byte{}), make([]byte, 60)
	b := batch.NewBuilder(schema)
	for id := range int64(LargeRows) {
		_, _ = random.Read(padding) // it never fails
		b.AppendInt(0, id)
		b.AppendInt(1, id*1000)
		b.AppendString(2, string(rune('a'+id%10)))
		b.AppendString(3, base64.StdEncoding.EncodeToString(padding))
		if b.Len() == groupRows {
			err = cmp.Or(err, w.Write(array.NewRecordBatch(schema, b.Build(), groupRows)), w.EndRowGroup())
		}
	}
	if err := cmp.Or(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return body.Bytes()
}
