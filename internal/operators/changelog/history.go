package changelog

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
	"github.com/sabot-stream/sabot/objstate"
)

// HistoryKind turns the upserts of a table into an append-only stream; see plan.HistoryKind. Its
// operator and its state are the same as for NormalizeKind.
type HistoryKind struct{ NormalizeKind }

// columnsBeforeTime returns the columns of a table without the columns that package changecodec adds.
func columnsBeforeTime(in operator.RowType) []arrow.Field {
	return in.Columns.Fields()[:in.Columns.FieldIndices(changecodec.TimeColumn)[0]]
}

// Bind implements Kind.
func (HistoryKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	table := columnsBeforeTime(in[0])
	out := operator.RowType{Timed: in[0].Timed, Reads: [][]string{in[0].Names()[len(table):]}, Passes: true}
	if !in[0].ExactKey {
		out.Partitioning = operator.PartitionedBy(in[0].Key)
	}
	if out.Timed {
		out.Time, out.EventTime = []string{plan.ChangeTimeColumn}, eventtime.Of(plan.ChangeTimeColumn)
	}
	fields := append(slices.Clone(table),
		arrow.Field{Name: plan.ChangeColumn, Type: types.String, Nullable: true},
		arrow.Field{Name: plan.ChangeTimeColumn, Type: types.TimestampTZ, Nullable: true})
	if n.History.As == plan.Changes {
		for _, f := range table {
			old := arrow.Field{Name: plan.OldPrefix + f.Name, Type: f.Type, Nullable: true}
			fields, out.Copies = append(fields, old), append(out.Copies, operator.Copy{Name: old.Name, Column: f.Name})
		}
	}
	out.Columns = arrow.NewSchema(fields, nil)
	out.Keeps = []plan.Retention{{Rows: "the current rows of the table", Bound: plan.BoundedByTable, Note: operator.SizeOfRow(table)}}
	out.Extent = plan.Unbounded
	if n.History.As != plan.Changes { // their only consumer keeps one version of each key
		out.Extent = plan.BoundedByTable
	}
	return out, nil
}

// CanScan implements operator.Scannable. The stored rows are only the end of the history.
func (HistoryKind) CanScan(*plan.Node) bool { return false }

// historyWriter converts the inserts and retractions of normalize into a history. For each change,
// normalize first calls begin, and then emit for the old row, the new row, or both.
type historyWriter struct {
	as           plan.HistoryKind
	width        int // number of the table's columns, which is also the index of changecodec.TimeColumn
	byCommitTime bool
	rows         *rowstore.Rows
	out          *rowstore.ChangeBuilder
	truncatedAt  base.Time

	// These describe the current change.
	at       base.Time
	isDelete bool
	old      []objstate.Column // like the table's columns; the packed one has the replaced row, if there is one

	// Either of these makes a version an update instead of an insert, which tells an as-of join
	// that the later deletes of its key remain in effect.
	precedesVersion, precedesDelete bool
}

func newHistoryWriter(n *operator.Node, rows *rowstore.Rows) *historyWriter {
	return &historyWriter{
		as:           n.Spec.History.As,
		width:        len(tableColumns(n)),
		byCommitTime: slices.Contains(n.In[0].Time, changecodec.TimeColumn),
		rows:         rows,
		out:          rowstore.NewChangeBuilder(n.Out),
		truncatedAt:  base.NoTime,
		old:          make([]objstate.Column, rows.First+1),
	}
}

// begin starts the change in a row of b, and returns the event time to store with its new row.
// stored is the time that is stored with the old row.
func (h *historyWriter) begin(b *batch.Batch, row int, op string, stored base.Time) int64 {
	h.isDelete = op == connectors.OpDelete
	h.at = changecodec.TimeAt(b.Cols[h.width], row)
	if b.Times == nil {
		return int64(base.NoTime)
	}
	switch own := base.Time(b.Times[row]); {
	case h.byCommitTime, own == base.NoTime, h.isDelete && own <= stored:
		// The columns of a delete are null, or else show when its row was last written.
		h.at = max(h.at, stored)
	default:
		h.at = own
	}
	h.precedesVersion = h.as == plan.Versions && h.at < stored
	if h.precedesVersion {
		return int64(stored)
	}
	return int64(h.at)
}

// beginDelete is begin for a delete whose time is known.
func (h *historyWriter) beginDelete(at base.Time) { h.isDelete, h.at = true, at }

// noteTruncation records the time of a truncation from batch.Batch.TruncateAt.
func (h *historyWriter) noteTruncation(encoded []byte, isVersion bool) {
	if !isVersion {
		h.truncatedAt = changecodec.DecodeTime(encoded)
		return
	}
	v, _ := connectors.ParseChangeVersion(encoded)
	h.truncatedAt = commitTime(v)
}

// beginTruncated is begin for a row that a truncation deletes.
func (h *historyWriter) beginTruncated(stored base.Time) {
	h.beginDelete(max(h.truncatedAt, stored))
}

// emit adds the stored row of a key, which begins if sign is positive and otherwise ends.
func (h *historyWriter) emit(keys *objstate.KeyRows, slot uint32, sign int8, invalid []connectors.Invalid,
	out operator.Collector) error {
	old := &h.old[h.rows.First]
	if sign < 0 && h.as == plan.Changes {
		old.Strings = append(old.Strings[:0], keys.Cols[h.rows.First].Strings[slot]) // packed rows are immutable
		if !h.isDelete {
			return nil
		}
	}
	op, oldSlot := connectors.OpInsert, uint32(objstate.NoSlot)
	if len(old.Strings) > 0 {
		op, oldSlot = connectors.OpUpdate, 0
	} else if h.precedesVersion || h.precedesDelete {
		op = connectors.OpUpdate
	}
	if sign < 0 {
		op, invalid = connectors.OpDelete, nil // its insert has been reported
	}
	if invalid != nil { // such a row needs a batch of its own
		if err := h.out.Flush(out); err != nil {
			return err
		}
	}
	h.rows.AppendRow(h.out.Builder, 0, keys.Cols, slot)
	h.out.AppendString(h.width, op)
	changecodec.AppendTime(h.out.Builder, h.width+1, h.at)
	if h.as == plan.Changes {
		h.rows.AppendRow(h.out.Builder, h.width+2, h.old, oldSlot)
	}
	old.Strings = old.Strings[:0]
	h.out.AddMetadata(1, int64(h.at), keys.Hash(slot), keys.Key(slot))
	if invalid != nil {
		return h.out.Flush(markInvalid{out, invalid})
	}
	return h.out.FlushFull(out)
}
