package parquet

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/parquet/metadata"
	"github.com/apache/arrow-go/v18/parquet/schema"
	"github.com/apache/thrift/lib/go/thrift"

	"github.com/sabot-stream/sabot/internal/codec/parquet/arrowcheck"
)

// maxSchemaDepth bounds recursion over a schema. It exceeds the limit for column types, so that a
// file stays readable if a job does not use its deepest column.
const maxSchemaDepth = 512

var errNoFooter = errors.New("it is not a Parquet file, or it is truncated")

// readFooter decodes the file metadata. Unlike arrow-go, it validates the schema before building it.
func readFooter(in Input) (*metadata.FileMetaData, error) {
	b, err := footerBytes(in)
	if err != nil {
		return nil, err
	}
	m := &metadata.FileMetaData{}
	allocate(&m.FileMetaData)
	limits := &thrift.TConfiguration{MaxMessageSize: int32(len(b))}
	from := thrift.NewTCompactProtocolConf(&thrift.TMemoryBuffer{Buffer: bytes.NewBuffer(b)}, limits)
	if err := m.Read(context.Background(), from); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoFooter, err)
	}
	m.SetSourceFileSize(in.Size())
	m.WriterVersion() // initializes a field that row groups need
	var rows int64
	for _, g := range m.RowGroups {
		rows += g.NumRows
		for _, c := range g.Columns {
			if c.MetaData != nil {
				substituteCodec(&c.MetaData.Codec)
			}
		}
	}
	if m.NumRows == 0 { // early versions of parquet-rs did not set it
		m.NumRows = rows
	}
	return m, buildSchema(m)
}

// allocate sets *p to a new value of a type that arrow-go does not export.
func allocate[T any](p **T) { *p = new(T) }

func footerBytes(in Input) ([]byte, error) {
	var end [8]byte // the length of the footer, and the magic number
	at := in.Size() - int64(len(end))
	if at <= 0 {
		return nil, errNoFooter
	}
	if _, err := io.ReadFull(io.NewSectionReader(in, at, int64(len(end))), end[:]); err != nil {
		return nil, err
	}
	size := int64(binary.LittleEndian.Uint32(end[:]))
	switch magic := string(end[4:]); {
	case magic == "PARE":
		return nil, errors.New("it uses Parquet's modular encryption, which is not supported: decrypt it first")
	case magic != "PAR1" || size > min(at, math.MaxInt32):
		return nil, errNoFooter
	}
	b := make([]byte, size)
	_, err := io.ReadFull(io.NewSectionReader(in, at-size, size), b)
	return b, err
}

func buildSchema(m *metadata.FileMetaData) error {
	elements := m.FileMetaData.Schema
	var pending []int32 // for each open group, the number of children that have not started
	for _, e := range elements {
		// The format requires readers to ignore annotations from later versions.
		if e.LogicalType != nil && e.LogicalType.CountSetFieldsLogicalType() == 0 {
			e.LogicalType = nil
		}
		for len(pending) > 0 && pending[len(pending)-1] == 0 {
			pending = pending[:len(pending)-1]
		}
		if len(pending) > 0 {
			pending[len(pending)-1]--
		}
		n := e.GetNumChildren()
		if pending = append(pending, n); n < 0 || int(n) >= len(elements) || len(pending) > maxSchemaDepth {
			return errors.New("its schema is damaged, or nested too deeply")
		}
	}
	root, err := schema.FromParquet(elements)
	if err == nil {
		m.Schema = schema.NewSchema(root.(*schema.GroupNode))
	}
	return err
}

// embeddedSchema returns the Arrow schema that some writers store in the footer, or nil.
func embeddedSchema(m *metadata.FileMetaData) (*arrow.Schema, error) {
	stored := m.KeyValueMetadata().FindValue("ARROW:schema")
	if stored == nil {
		return nil, nil
	}
	message, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(*stored, "="))
	if err != nil {
		return nil, fmt.Errorf("its Arrow metadata is damaged: %w", err)
	}
	if _, _, err := arrowcheck.Message(bytes.NewReader(message), 0); err != nil {
		return nil, err
	}
	r, err := ipc.NewReader(bytes.NewReader(message))
	if err != nil {
		return nil, err
	}
	defer r.Release()
	return r.Schema(), nil
}
