package formats

import (
	"context"
	"io"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
)

// Container is a self-describing file format. The file connector uses it through this interface, so
// that only programs that need the format link it. Errors for damaged files are of kind Invalid.
type Container interface {
	// Describe returns the columns of a file.
	Describe(file *io.SectionReader) (*arrow.Schema, error)
	// NewReader returns a reader for the rows after a position, which is empty at the start. The
	// columns that the file lacks are null. Closing the reader leaves the file open.
	NewReader(file *io.SectionReader, t Topic, columns *arrow.Schema, at connectors.Position, maxRows int) (
		connectors.Reader, error)
	// NewDecoder returns a decoder for the bad records of a reader that have the given
	// connectors.BadRecord.Context.
	NewDecoder(ctx context.Context, saved []byte, t Topic, columns []Column) (Decoder, error)
	// NewWriter starts a file. The same rows always produce the same bytes.
	NewWriter(to io.Writer, columns *arrow.Schema) (FileWriter, error)
}

// FileWriter encodes one file.
type FileWriter interface {
	// Write appends rows, and does not retain them.
	Write(arrow.RecordBatch) error
	// Close finishes the file, but does not close its destination.
	Close() error
}

// PacedReader is an optional interface of the reader of a container file.
type PacedReader interface {
	// SetPace is called before the first read.
	SetPace(connectors.Pace)
}
