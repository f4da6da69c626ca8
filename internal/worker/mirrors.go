package worker

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstate"
)

// The tables of a mirror are published together, because a commit mostly waits for its destination.
// They may have far more rows than fit into memory, so their publications share a budget of bytes.
// A destination that has few connections limits its calls further.
const (
	// maxMirrorMemory is the budget of a mirror, unless the memory limit allows less.
	maxMirrorMemory = 256 << 20
	// publicationBytes is the memory for the buffers and the metadata of one publication.
	publicationBytes = 1 << 20
	// rowCopies allows for the rows being decoded, converted and encoded again.
	rowCopies = 4
	// largeOutputs is how many outputs of any size fit the budget. A sink that streams holds only a
	// part of its output, and the outputs of other sinks are divided; see buffering.
	largeOutputs = 4
	// maxStragglers is how many tables may repeat an attempt that has taken slowFailure to fail; see turn.
	maxStragglers = largeOutputs / 2
	slowFailure   = time.Second
)

// mirrorMemory returns the bytes that the publications of each mirror may take. memory may be nil.
func mirrorMemory(mirrors map[string]string, memory *objstate.Memory) int64 {
	if memory == nil {
		return maxMirrorMemory
	}
	count := len(slices.Compact(slices.Sorted(maps.Values(mirrors))))
	return max(largeOutputs, min(maxMirrorMemory, memory.Limit()/2/int64(max(1, count))))
}

// mirrorWeight returns the bytes of a mirror's budget that the publication of an output takes.
func mirrorWeight(o *pb.Output, budget int64) int64 {
	_, bytes := checkpoint.SizeOf(o)
	return min(publicationBytes+rowCopies*bytes, budget/largeOutputs)
}

// blame attributes a permanent error to a mirrored table if it stems from that table's sink. Such
// an error must not stop the other tables.
func (p *publisher) blame(err error) error {
	of, ok := errors.AsType[*sinkError](err)
	if !ok || p.mirrors[of.sink] == "" {
		return err
	}
	cause := pb.Rejection_DESTINATION
	if change, ok := errors.AsType[*connectors.ChangeError](err); ok && !change.Kind.ConcernsColumn() {
		cause = pb.Rejection_CHANGED_DESTINATION
	} else if errors.Is(err, errRefusedRow) {
		cause = pb.Rejection_OPERATOR
	}
	return lane.Rejected(err, checkpoint.NewRejection(of.sink, cause, errors.Unwrap(of.err).Error()))
}

// withoutRows returns the reader of an output that only brings the columns of a mirrored table to its destination.
func withoutRows(encoded []byte) readPart {
	return func() ([]arrow.RecordBatch, bool, error) {
		schema, err := schemacodec.Decode(encoded)
		if err != nil {
			return nil, false, err
		}
		columns := batch.NewBuilder(schema).Build()
		defer pack.Release(columns)
		return []arrow.RecordBatch{array.NewRecordBatch(schema, columns, 0)}, false, nil
	}
}
