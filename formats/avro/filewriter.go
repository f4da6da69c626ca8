package avro

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/klauspost/compress/flate"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
)

// blockBytes is the uncompressed size at which a block ends.
const blockBytes = 64 << 10

// compressors are shared, because a partitioned sink has many files open.
var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // fails only for an invalid level
	return w
}}

// NewWriter implements formats.Container. Its schema can express every value of the columns, except
// those that do not fit formats.StoredDecimal.
func (Files) NewWriter(to io.Writer, columns *arrow.Schema) (formats.FileWriter, error) {
	nullable := arrow.NewSchema(types.StructOf(columns.Fields()...).Fields(), nil)
	text := (&generator{wide: true}).schemaText(formats.Topic{Name: "Row"}, nullable)
	s, err := parse(text)
	if err == nil {
		err = checkWritable(s, columns)
	}
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256([]byte(text)) // a random marker would make a replayed output differ
	header := binary.AppendVarint([]byte(magic), 2)
	for _, part := range []string{"avro.schema", text, "avro.codec", "deflate"} {
		header = appendBytes(header, []byte(part))
	}
	_, err = to.Write(append(append(header, 0), sum[:syncSize]...))
	return &fileWriter{to: to, schema: s, sync: sum[:syncSize]}, err
}

type fileWriter struct {
	to      io.Writer
	schema  *schema
	sync    []byte
	block   []byte
	records int64 // in block
}

// Write implements formats.FileWriter.
func (w *fileWriter) Write(rows arrow.RecordBatch) error {
	fields, err := writersOf(w.schema, rows.Schema().Fields(), rows.Columns())
	for i := 0; i < int(rows.NumRows()) && err == nil; i++ {
		for k, write := range fields {
			if w.block, err = write(w.block, i); err != nil {
				return formats.Unencodable("Avro", rows.ColumnName(k), err)
			}
		}
		w.records++
		if len(w.block) >= blockBytes {
			err = w.flush()
		}
	}
	return err
}

// Close implements formats.FileWriter.
func (w *fileWriter) Close() error { return w.flush() }

func (w *fileWriter) flush() error {
	if w.records == 0 {
		return nil
	}
	var packed bytes.Buffer
	z := compressors.Get().(*flate.Writer)
	defer compressors.Put(z)
	z.Reset(&packed)
	_, err := z.Write(w.block)
	if err := errors.Join(err, z.Close()); err != nil {
		return err
	}
	framed := append(appendBytes(binary.AppendVarint(w.block[:0], w.records), packed.Bytes()), w.sync...)
	w.block, w.records = framed[:0], 0
	_, err = w.to.Write(framed)
	return err
}
