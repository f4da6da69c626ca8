package lane

import (
	"fmt"
	"hash/crc32"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
)

// staleChange is the reason that the dead letters of a changelog cannot be replayed.
const staleChange = "it is a change of a changelog, and later changes may have made it stale: " +
	"update the row at its origin"

// recorder adds the data for a replay to the dead letters of one source.
type recorder struct {
	source *planner.Node
	// path has the nodes that can reject a source row before it has had any effect.
	path  map[string]bool
	codec rowCodec

	rows    *batch.Batch         // the batch that is passing through the stage
	retried []*deadletter.Letter // by row: the letter being replayed, if any
	partial bool                 // rows has nulls in place of the values that its recipients do not use
}

func newRecorder(source *planner.Node) *recorder {
	r := &recorder{source: source, path: map[string]bool{source.Spec.Name: true}}
	r.codec.columns = source.Out.Columns
	for n := source; len(n.Consumers) == 1; {
		n = n.Consumers[0]
		switch n.Spec.Kind {
		case plan.KindFilter, plan.KindProject, plan.KindEventTime, plan.KindUnion, plan.KindFunc:
			r.path[n.Spec.Name] = true
		default:
			return r
		}
		// After a flat-map, the siblings of a rejected row may have passed.
		if _, filters := n.Spec.Impl.(udf.FilterFunc); n.Spec.Kind == plan.KindFunc && !filters {
			break
		}
	}
	return r
}

func (r *recorder) input() uint32 { return crc32.ChecksumIEEE([]byte(r.source.Spec.Source.Identity)) }

// letterOf returns the letter of a record that could not be decoded.
func (r *recorder) letterOf(split string, bad connectors.BadRecord) deadletter.Letter {
	l := deadletter.Letter{Operator: r.source.Spec.Name, Reason: bad.Reason, Split: split, Position: bad.Position}
	if len(bad.Raw) > connectors.MaxRaw {
		bad.Raw = bad.Raw[:connectors.MaxRaw]
		bad.Incomplete = connectors.Truncated
	}
	if utf8.Valid(bad.Raw) {
		l.Raw = string(bad.Raw)
	} else {
		l.RawBytes = bad.Raw
	}
	switch _, ok := r.source.Spec.Impl.(connectors.Redecoder); {
	case r.source.Spec.Source.Capture != nil:
		l.Refused = staleChange
	case bad.Incomplete != "":
		l.Refused = bad.Incomplete
	case !ok:
		l.Refused = "its source does not implement connectors.Redecoder"
	default:
		l.Record = &deadletter.Record{Source: r.source.Spec.Name, Input: r.input(), Context: bad.Context}
	}
	return l
}

// rowOf returns the index in the source's batch of row i of b. It reports whether the source row has
// had no effect if the given node rejects it. The recorder may be nil.
func (r *recorder) rowOf(node string, b *batch.Batch, i int) (int, bool) {
	if r == nil || !r.path[node] || b.Source == "" {
		return 0, false
	}
	return int(b.RowNumber(i) - r.rows.FirstRow), true
}

// retryOf returns the letter that row i of b replays, if a rejection by the node leaves it intact.
func (r *recorder) retryOf(node string, b *batch.Batch, i int) *deadletter.Letter {
	if row, ok := r.rowOf(node, b, i); ok && r.retried != nil {
		return r.retried[int(r.rows.FirstRow)+row]
	}
	return nil
}

// saveRow adds a row of the source's batch to its letter.
func (r *recorder) saveRow(l *deadletter.Letter, row int) {
	if r.source.Spec.Source.Capture != nil {
		l.Refused = staleChange
		return
	}
	if r.partial {
		l.Refused = "it also has a bad value, and was decoded only in part"
		return
	}
	all := array.NewRecordBatch(batch.SchemaOf(r.rows.Schema, r.rows.Cols), r.rows.Cols, int64(r.rows.N))
	defer all.Release()
	r.codec.save(l, deadletter.Record{Source: r.source.Spec.Name, Input: r.input()}, all, row)
}

// restoreRow appends a row that saveRow has stored, if it determines all columns that are read now.
func (r *recorder) restoreRow(to *batch.Builder, stored *deadletter.Record) error {
	switch column, was, now := r.codec.misfit(stored); {
	case column == "":
		return r.codec.decode(to, stored.Row)
	case was == "":
		return fmt.Errorf("it lacks the column %q, which the job did not read at the time", column)
	default:
		return fmt.Errorf("its column %q was decoded as %s, and the job now reads %s", column, was, now)
	}
}
