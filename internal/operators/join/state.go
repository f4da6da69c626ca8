package join

import (
	"iter"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// joinState is the table of one side. An entry is a row of that table.
type joinState struct {
	*joinSide
	rows *rowstore.Rows
	cols []objstate.Column // indexed by entry

	// Exactly one of ordered and table is set; see joinSide.isOrdered.
	ordered *objstate.Ordered
	table   *objstate.Entries
	expires *objstate.TimedEntries // nil if rows do not expire

	time       int            // state column of the event time; -1 if the expiry time implies it
	degree     int            // state column of the degree; -1 if it is not stored
	input      []int          // maps stored columns to batch columns
	key        []int          // key columns in the batch
	until      int            // batch column with the expiry time; see expiry.until
	log        *batchLog      // nil if all rows go to the table
	unmatched  *unmatchedRows // outer rows that have expired
	filter     *sideFilter    // nil if no predicate was pushed down to this side
	sortKeys   *sortKeys      // nil unless a dynamicFilter sorts this side
	newRows    []int32        // batch rows whose values are not written yet
	newEntries []uint32       // their entries
	suffixes   [2][]byte      // scratch
}

// open opens the table of side i.
func (j *join) open(t joinTable, i int, n *operator.Node) (*joinState, error) {
	s := &joinState{joinSide: &j.sides[i], rows: t.rows, time: t.time, degree: t.degree}
	stored, err := operator.NewStoredTable(t.Table)
	if err != nil {
		return nil, err
	}
	for _, f := range s.fields {
		s.input = append(s.input, n.In[i].Columns.FieldIndices(f.Name)[0])
	}
	s.key = operator.ColumnsAt(n.In[i].Columns, n.In[i].Key)
	if s.expiry.until != "" {
		s.until = n.In[i].Columns.FieldIndices(s.expiry.until)[0]
	}
	spec := objstate.Spec{Name: t.Name, Schema: stored.Schema}
	switch {
	case s.isOrdered:
		s.ordered = j.keys.Ordered(spec)
		s.cols = s.ordered.Cols
		return s, nil
	case s.expiry.ends():
		s.expires = j.keys.TimedEntries(spec, j.periodWidth(s.expiry), 0)
		s.table, s.unmatched = s.expires.Entries, newUnmatchedRows(t.rows)
	default:
		s.table = j.keys.Entries(spec)
	}
	s.cols = s.table.Cols
	return s, nil
}

// periodWidth returns the granularity at which expired state is dropped from the bucket.
func (j *join) periodWidth(e expiry) base.Time {
	switch {
	case e.window:
		return base.Time(j.windows.Slide())
	case e.timed && e.after > 0:
		return max(1, e.after/8)
	}
	return base.Time(1_000_000)
}

// entriesOf iterates over the entries of a key. The loop may delete the current entry.
func (s *joinState) entriesOf(slot uint32) iter.Seq[uint32] {
	if s.ordered == nil {
		return s.table.Of(slot)
	}
	return func(yield func(uint32) bool) {
		for c := s.ordered.First(slot); c.Valid() && yield(c.Row()); c.Next() {
		}
	}
}

// hasRows reports whether a key has an entry.
func (s *joinState) hasRows(slot uint32) bool {
	if s.ordered == nil {
		return s.table.First(slot) != objstate.NoSlot
	}
	c := s.ordered.First(slot)
	return c.Valid()
}

// touch must precede a write to the columns of an entry.
func (s *joinState) touch(e uint32) {
	if s.ordered == nil {
		s.table.Touch(e)
	} else {
		s.ordered.Touch(e)
	}
}

// delete deletes an entry with all its copies.
func (s *joinState) delete(e uint32) {
	if s.ordered == nil {
		s.table.Delete(e)
	} else {
		s.ordered.Delete(e)
	}
}

func (s *joinState) suffixOf(e uint32) []byte {
	if s.ordered == nil {
		return s.table.Suffix(e)
	}
	return s.ordered.Suffix(e)
}

// timeOf returns the event time of a stored row.
func (s *joinState) timeOf(e uint32) base.Time {
	if s.time >= 0 {
		return base.Time(s.cols[s.time].Ints[e])
	}
	return s.expires.Time(e) - 1 - s.expiry.after
}

// width returns the bytes of the strings in a stored row.
func (s *joinState) width(e uint32) (n int64) {
	for i := range s.cols {
		if strings := s.cols[i].Strings; strings != nil {
			n += int64(len(strings[e]))
		}
	}
	return n
}

// bind selects the batch whose rows are stored or compared next.
func (s *joinState) bind(b *batch.Batch) { s.rows.Bind(s.columnsOf(b)) }

// columnsOf returns the batch columns that this side stores.
func (s *joinState) columnsOf(b *batch.Batch) []arrow.Array {
	cols := make([]arrow.Array, len(s.input))
	for i, c := range s.input {
		cols[i] = b.Cols[c]
	}
	return cols
}

// appendFingerprint appends the identity of a row of the bound batch b.
func (s *joinState) appendFingerprint(dst []byte, b *batch.Batch, row int32) []byte {
	time := int64(0)
	if s.time >= 0 {
		time = b.Times[row]
	}
	return s.rows.AppendFingerprint(dst, row, time)
}

// store adds a probe row to its table, or retracts it. Neither reads the table. The row's values are
// written later, by writeValues.
func (j *join) store(me *joinState, x *probeRow) {
	var e uint32
	fresh := true
	switch {
	case me.expires != nil:
		e = me.expires.Add(x.slot, x.at)
	case me.ordered == nil:
		e = me.table.Add(x.slot)
	case me.retracts || me.sortKeys != nil:
		suffix := me.suffixes[0][:0]
		if me.sortKeys != nil {
			suffix = me.sortKeys.append(suffix, x.row)
		}
		me.suffixes[0] = me.appendFingerprint(suffix, j.b, x.row)
		e, fresh = me.ordered.Add(x.slot, me.suffixes[0], int64(j.sign(x.row)))
	default:
		e = me.ordered.Append(x.slot)
	}
	// Cursors skip an entry without copies, so its degree may be outdated even if it is not fresh.
	if me.degree >= 0 {
		me.cols[me.degree].Ints[e] = int64(x.degree)
	}
	if !fresh {
		return
	}
	if me.time >= 0 {
		me.cols[me.time].Ints[e] = j.b.Times[x.row]
	}
	me.newRows, me.newEntries = append(me.newRows, x.row), append(me.newEntries, e)
}

// writeValues copies the values of the new entries, column by column.
func (s *joinState) writeValues() {
	s.rows.Put(s.cols, s.newRows, s.newEntries)
	s.newRows, s.newEntries = s.newRows[:0], s.newEntries[:0]
}

// dropUnchanged removes the probes of updates that change no column in use. Each would retract and
// insert all the matches of its row.
func (j *join) dropUnchanged(me *joinState) {
	kept := j.probes[:0]
	for v := 0; v < len(j.probes); v++ {
		if v+1 < len(j.probes) && j.cancelOut(me, &j.probes[v], &j.probes[v+1]) {
			v++
			continue
		}
		kept = append(kept, j.probes[v])
	}
	j.probes = kept
}

// cancelOut reports whether one probe row retracts what the other inserts.
func (j *join) cancelOut(me *joinState, x, y *probeRow) bool {
	if x.slot != y.slot || j.sign(x.row) == j.sign(y.row) {
		return false
	}
	me.suffixes[0] = me.appendFingerprint(me.suffixes[0][:0], j.b, x.row)
	me.suffixes[1] = me.appendFingerprint(me.suffixes[1][:0], j.b, y.row)
	return slices.Equal(me.suffixes[0], me.suffixes[1])
}
