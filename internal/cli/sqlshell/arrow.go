package sqlshell

import (
	"bufio"
	"errors"
	"io"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// typeKey is the key of a field's metadata under which its SQL type is named. It lets a reader tell
// a numeric that is exported as text from a string.
const typeKey = "sql_type"

// Arrow returns an output that writes each result as an Arrow IPC stream, with the types of an Arrow file.
// Each commit of a subscription is a stream too, so a reader knows where it ends.
func Arrow(w io.Writer) session.Output { return &arrowOutput{w: bufio.NewWriterSize(w, 64<<10)} }

type arrowOutput struct {
	w      *bufio.Writer
	schema *arrow.Schema
	stream formats.FileWriter // nil between two streams
}

func (o *arrowOutput) Begin(columns []session.Column) error {
	fields := make([]arrow.Field, len(columns))
	for i, c := range columns {
		fields[i] = arrow.Field{Name: c.Name, Type: c.Type, Nullable: true,
			Metadata: arrow.NewMetadata([]string{typeKey}, []string{session.TypeName(c.Type)})}
	}
	o.schema = arrow.NewSchema(fields, nil)
	o.stream = file.NewArrowStream(o.w, o.schema)
	return nil
}

func (o *arrowOutput) Rows(rec arrow.RecordBatch) error {
	if o.stream == nil { // a subscription continues after a commit
		o.stream = file.NewArrowStream(o.w, o.schema)
	}
	fields := o.schema.Fields() // the batch has internal names, which must not appear in an error
	for i, c := range rec.Columns() {
		fields[i].Type = c.DataType()
	}
	named := array.NewRecordBatch(arrow.NewSchema(fields, nil), rec.Columns(), rec.NumRows())
	defer named.Release()
	err := o.stream.Write(named)
	if bad, ok := errors.AsType[*formats.Bad](err); ok { // such as NaN in a decimal
		return &parser.Error{State: sqlstate.OutOfRange, Message: bad.Reason + ": " + bad.Remedy}
	}
	return err
}

func (o *arrowOutput) End(string) error {
	if o.stream == nil { // the statement is not a query
		return nil
	}
	stream := o.stream
	o.stream = nil
	if err := stream.Close(); err != nil {
		return err
	}
	return o.w.Flush()
}
