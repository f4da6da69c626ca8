package arrange

import (
	"bytes"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// version selects rows of an index, by their fate between the last barrier and the next.
type version uint8

const (
	oldRows     version = iota // those at the last barrier
	newRows                    // those at the next barrier
	keptRows                   // those at both
	changedRows                // new minus old: a retraction has a negative number of copies
)

// index reads an imported table by its key.
type index struct {
	operator.StoredRows
	table operator.ImportedTable
	// If isSingleRow is set, a change replaces the row of its key. Otherwise it adds to a count.
	isSingleRow bool
	columns     []plan.Expr // that the operator takes from it
	names       []string    // of these in the table

	versions *objstate.Import
	keys     rowkey.Column // of the last call of prefetch
	// These list the rows of a step that need each view.
	needOld, needChanges, needNew []int32

	decoder *rowkey.Decoder // of its key
	ends    []int           // scratch
}

func newIndex(n *operator.Node, lane operator.Lane) (x *index, err error) {
	x = &index{table: lane.Import, columns: n.Spec.Project}
	for _, e := range x.columns {
		x.names = append(x.names, e.Column)
	}
	if x.StoredRows, x.isSingleRow, err = lane.Import.Describe(x.names); err != nil {
		return nil, err
	}
	x.decoder, err = rowkey.NewDecoder(n.In[0].KeyFields())
	return x, err
}

// open takes the versions of the table. If needsStep is set, it waits for the next barrier of the table.
func (x *index) open(needsStep bool) (err error) {
	if needsStep {
		x.versions, err = x.table.Step()
	} else {
		x.versions = x.table.Old()
	}
	return err
}

// hasNull reports whether a field of a key is null. Such a key matches nothing.
func (x *index) hasNull(key []byte) bool {
	x.ends, _ = x.decoder.Split(key, append(x.ends[:0], 0)) // the exchange has encoded it
	return slices.ContainsFunc(x.ends[:len(x.ends)-1], func(at int) bool { return key[at] == nullField })
}

// wantRows adds a row of a batch to the next prefetch, for a call of each.
func (x *index) wantRows(row int32, v version) {
	switch {
	case v == oldRows, v == newRows:
		x.wantPresence(row, v)
	case x.isSingleRow:
		x.wantPresence(row, v)
	case v == keptRows:
		x.needOld, x.needChanges = appendOnce(x.needOld, row), appendOnce(x.needChanges, row)
	default:
		x.needChanges = appendOnce(x.needChanges, row)
	}
}

// wantPresence is like wantRows, for calls of has with oldRows or newRows. The other versions need both.
func (x *index) wantPresence(row int32, v version) {
	if v != newRows || x.versions.New == x.versions.Old {
		x.needOld = appendOnce(x.needOld, row)
	}
	if v != oldRows && x.versions.New != x.versions.Old {
		x.needNew = appendOnce(x.needNew, row)
	}
}

func appendOnce(rows []int32, row int32) []int32 {
	if len(rows) > 0 && rows[len(rows)-1] == row {
		return rows
	}
	return append(rows, row)
}

// prefetch reads the keys of the wanted rows. isWhole is as for objstate.View.Prefetch.
func (x *index) prefetch(hashes []uint64, keys rowkey.Column, isWhole bool) {
	x.keys = keys
	x.versions.Old.Prefetch(hashes, keys, x.needOld, isWhole)
	x.versions.Changes.Prefetch(hashes, keys, x.needChanges, isWhole)
	if x.versions.New != x.versions.Old {
		x.versions.New.Prefetch(hashes, keys, x.needNew, isWhole)
	}
	x.needOld, x.needChanges, x.needNew = x.needOld[:0], x.needChanges[:0], x.needNew[:0]
}

// view returns the view for oldRows or newRows.
func (x *index) view(v version) *objstate.View {
	if v == oldRows {
		return x.versions.Old
	}
	return x.versions.New
}

// first returns the first row that the key of a row of the batch has in oldRows or newRows, if there is one.
func (x *index) first(row int32, v version) (stored objstate.StoredRow, ok bool) {
	for c := x.view(v).Rows(row); c.Valid(); c.Next() {
		if x.Copies(c.Row()) > 0 {
			return c.Row(), true
		}
	}
	return stored, false
}

// has reports whether first finds a row.
func (x *index) has(row int32, v version) bool {
	_, ok := x.first(row, v)
	return ok
}

// visitFunc gets a row of an index, and a number of copies that is not 0.
type visitFunc func(stored objstate.StoredRow, copies int64) error

// each visits the rows that the key of a row of the batch has in a version, until that fails.
func (x *index) each(row int32, v version, visit visitFunc) error {
	switch {
	case v == oldRows, v == newRows:
		return x.eachOf(x.view(v).Rows(row), false, visit)
	case x.isSingleRow:
		return x.compareRow(row, v, visit)
	case v == changedRows:
		return x.eachOf(x.versions.Changes.Rows(row), true, visit)
	}
	// Both cursors are sorted by the same suffix.
	changes := x.versions.Changes.Rows(row)
	return x.eachOf(x.versions.Old.Rows(row), false, func(stored objstate.StoredRow, copies int64) error {
		for changes.Valid() && bytes.Compare(changes.Row().Suffix(0), stored.Suffix(0)) < 0 {
			changes.Next()
		}
		if changes.Valid() && x.Equal(changes.Row(), stored) {
			copies += min(0, x.Copies(changes.Row()))
		}
		if copies <= 0 {
			return nil
		}
		return visit(stored, copies)
	})
}

func (x *index) eachOf(c objstate.ViewCursor, isSigned bool, visit visitFunc) error {
	for ; c.Valid(); c.Next() {
		copies := x.Copies(c.Row())
		if copies == 0 || (copies < 0 && !isSigned) {
			continue
		}
		if err := visit(c.Row(), copies); err != nil {
			return err
		}
	}
	return nil
}

// compareRow is each for keptRows and changedRows, in a table with a single row for each key.
func (x *index) compareRow(row int32, v version, visit visitFunc) (err error) {
	was, hadRow := x.first(row, oldRows)
	now, hasRow := x.first(row, newRows)
	isKept := hadRow && hasRow && x.Equal(was, now)
	switch {
	case isKept && v == keptRows:
		return visit(was, 1)
	case isKept, v == keptRows:
		return nil
	}
	if hadRow {
		err = visit(was, -1)
	}
	if hasRow && err == nil {
		err = visit(now, 1)
	}
	return err
}

// keyVisitor handles the keys that rows selects.
type keyVisitor func(hashes []uint64, keys rowkey.Column, rows []int32) error

// visitKeys visits the keys that a view has in [lo,end), in steps. It chooses end, at most hi.
func (x *index) visitKeys(view *objstate.View, lo, hi uint64, visit keyVisitor) (end uint64, err error) {
	end, hashes, keys := view.Keys(lo, hi)
	all := make([]int32, len(hashes))
	for i := range all {
		all[i] = int32(i)
	}
	for rows := range x.versions.Steps(all) {
		if err := visit(hashes, keys, rows); err != nil {
			return lo, err
		}
	}
	return end, nil
}

// visitChanges visits, in steps, all keys in some ranges that may have changedRows.
func (x *index) visitChanges(ranges []rowkey.Range, visit keyVisitor) (err error) {
	for _, r := range ranges {
		for !r.Empty() {
			if err := x.open(true); err != nil {
				return err
			}
			if r.Lo, err = x.visitKeys(x.versions.Changes, r.Lo, r.Hi, visit); err != nil {
				return err
			}
		}
	}
	return nil
}

// appendRow appends the operator's columns of a stored row to out, starting at column at. It returns the invalid
// values among them, under their new names.
func (x *index) appendRow(out *batch.Builder, at int, row int32, stored objstate.StoredRow) ([]batch.Invalid, error) {
	keyBytes := len(x.keys.At(int(row)))
	invalid, err := x.Invalid(stored, keyBytes)
	if err != nil {
		return nil, err
	}
	invalid = batch.InvalidIn(invalid, x.names)
	for _, v := range invalid {
		for i, column := range v.Columns {
			v.Columns[i] = namesOf(x.columns, column)[0]
		}
	}
	return invalid, x.AppendTo(out, at, stored, keyBytes)
}

// AddReads implements operator.KeyReader.
func (x *index) AddReads(_ int, p *objstate.Prefetch) { p.AddImport(x.table.Old(), false) }
