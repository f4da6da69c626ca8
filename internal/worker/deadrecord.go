package worker

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
)

// DeadSchema is the schema of dead letters in a sink.
var DeadSchema = arrow.NewSchema([]arrow.Field{
	{Name: "operator", Type: arrow.BinaryTypes.String},
	{Name: "reason", Type: arrow.BinaryTypes.String},
	{Name: "split", Type: arrow.BinaryTypes.String, Nullable: true},
	{Name: "row", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
	{Name: "letter", Type: arrow.BinaryTypes.String}, // the complete letter as JSON
}, nil)

// deadRecord converts lines of JSON into a record of DeadSchema. The caller releases it.
func deadRecord(lines []byte, names plan.UserNames) (arrow.RecordBatch, error) {
	b := array.NewRecordBuilder(memory.DefaultAllocator, DeadSchema)
	defer b.Release()
	for line := range bytes.Lines(lines) {
		var l deadletter.Letter
		if err := json.Unmarshal(line, &l); err != nil {
			return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode dead letter: %w", err))
		}
		if l.Replays > 0 { // the sink already has it
			continue
		}
		b.Field(0).(*array.StringBuilder).Append(names.Of(l.Operator))
		b.Field(1).(*array.StringBuilder).Append(l.Reason)
		if l.Split == "" {
			b.Field(2).AppendNull()
		} else {
			b.Field(2).(*array.StringBuilder).Append(l.Split)
		}
		if l.Row == nil {
			b.Field(3).AppendNull()
		} else {
			b.Field(3).(*array.Int64Builder).Append(*l.Row)
		}
		b.Field(4).(*array.StringBuilder).Append(string(bytes.TrimSuffix(line, []byte("\n"))))
	}
	return b.NewRecordBatch(), nil
}
