package worker

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// mirrorPublications is the number of tables of a mirror that are published at once. Together, they may have
// far more outputs than the memory or the destination could take.
const mirrorPublications = 4

// reject records a permanent error if it stems from the sink of a mirrored table, and reports whether it has.
// Such an error must not stop the other tables.
func (p *publisher) reject(err error) bool {
	of, ok := errors.AsType[*sinkError](err)
	if !ok || p.mirrors[of.sink] == "" {
		return false
	}
	cause := pb.Rejection_DESTINATION
	if change, ok := errors.AsType[*connectors.ChangeError](err); ok && !change.Kind.ConcernsColumn() {
		cause = pb.Rejection_CHANGED_DESTINATION
	} else if errors.Is(err, errRefusedRow) {
		cause = pb.Rejection_ROW
	}
	p.mu.Lock()
	p.rejected = append(p.rejected, checkpoint.NewRejection(of.sink, cause, errors.Unwrap(of.err).Error()))
	p.mu.Unlock()
	p.notify()
	return true
}

// rejections returns the errors that reject has recorded.
func (p *publisher) rejections() []*pb.Rejection {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clip(p.rejected)
}

// withoutRows returns the reader of an output that only brings the columns of a mirrored table to its destination.
func withoutRows(encoded []byte) readPart {
	return func() ([]arrow.RecordBatch, bool, error) {
		schema, err := pack.DecodeSchema(encoded)
		if err != nil {
			return nil, false, err
		}
		columns := batch.NewBuilder(schema).Build()
		defer pack.Release(columns)
		return []arrow.RecordBatch{array.NewRecordBatch(schema, columns, 0)}, false, nil
	}
}
