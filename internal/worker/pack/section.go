package pack

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/parquet/arrowcheck"
)

// Decode returns the records of a section; the caller releases them. The caller must have
// verified the section's checksum. As a second line of defense, metadata, messages and columns get
// no more memory than a section of this size can need.
func Decode(b []byte) (recs []arrow.RecordBatch, err error) {
	if err := checkMetadata(b); err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode output section: %w", err))
	}
	n := int64(len(b))
	mem := &bounded{memory.DefaultAllocator, 2*len(b) + sectionSlack}
	messages := ipc.NewMessageReader(bytes.NewReader(b),
		ipc.WithMetadataSizeLimit(n), ipc.WithBodySizeLimit(n), ipc.WithAllocator(mem))
	r, err := ipc.NewReaderFromMessageReader(messages, ipc.WithAllocator(mem))
	if err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode output section: %w", err))
	}
	defer r.Release()
	for {
		rec, err := r.Read()
		if err == io.EOF {
			return recs, nil
		}
		if err == nil {
			err = checkLengths(rec)
		}
		if err != nil {
			Release(recs)
			return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode output section: %w", err))
		}
		rec.Retain()
		recs = append(recs, rec)
	}
}

// checkMetadata bounds the lengths for which arrow-go allocates memory without its allocator.
func checkMetadata(b []byte) (err error) {
	defer func() {
		if v := recover(); v != nil { // see package arrowcheck
			err = fmt.Errorf("malformed metadata: %v", v)
		}
	}()
	for in, at := bytes.NewReader(b), int64(0); ; {
		kind, end, err := arrowcheck.Message(in, at)
		if kind == 0 || err != nil {
			return err
		}
		at = end
	}
}

// WithoutDictionaries replaces each record with one that has no dictionary columns.
func WithoutDictionaries(recs []arrow.RecordBatch) ([]arrow.RecordBatch, error) {
	for i, r := range recs {
		if !slices.ContainsFunc(r.Columns(), func(c arrow.Array) bool { return c.DataType().ID() == arrow.DICTIONARY }) {
			continue
		}
		plain, err := batch.Normalize(r)
		if err != nil {
			return nil, err
		}
		r.Release()
		recs[i] = plain
	}
	return recs, nil
}

// sectionSlack allows for the alignment of buffers.
const sectionSlack = 64 << 10

// bounded is an allocator that panics above a budget. arrow-go turns the panic into an error.
type bounded struct {
	memory.Allocator
	left int
}

var errTooLarge = errors.New("metadata demands more memory than a section of this size can need")

func (a *bounded) Allocate(n int) []byte {
	a.take(n)
	return a.Allocator.Allocate(n)
}

func (a *bounded) Reallocate(n int, b []byte) []byte {
	a.take(n - len(b))
	return a.Allocator.Reallocate(n, b)
}

func (a *bounded) take(n int) {
	if n > a.left {
		panic(errTooLarge)
	}
	a.left -= max(0, n)
}

// checkLengths checks that each column has as many rows as the record.
func checkLengths(rec arrow.RecordBatch) error {
	for i, c := range rec.Columns() {
		if int64(c.Len()) != rec.NumRows() {
			return fmt.Errorf("column %d has %d rows of %d", i, c.Len(), rec.NumRows())
		}
	}
	return nil
}
