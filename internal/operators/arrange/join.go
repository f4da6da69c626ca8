package arrange

import (
	"bytes"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// JoinKind joins the rows of a delta join, its second input, with one dimension. Its first input is an import of
// that dimension, whose columns plan.Node.Project it appends. It has no state.
type JoinKind struct{ operator.Stateless }

// Bind implements Kind.
func (JoinKind) Bind(n *plan.Node, in []operator.RowType) (out operator.RowType, err error) {
	dimension, rows, how := in[0], in[1], n.Delta.How
	if rows.Columns.Field(causeAt).Name != plan.CauseColumn {
		return out, errors.New("its second input must belong to a delta join")
	}
	if how == plan.RightJoin || how == plan.FullJoin || (!emitsPairs(how) && len(n.Project) > 0) {
		return out, errors.New("it must be an inner or left join, or else a semi or anti join without columns")
	}
	fields, names, err := selectFields(n.Project, dimension)
	if err != nil {
		return out, err
	}
	for i := range fields {
		fields[i].Nullable = fields[i].Nullable || how == plan.LeftJoin
	}
	out.Columns = arrow.NewSchema(slices.Concat(rows.Columns.Fields(), fields), nil)
	out.Reads = [][]string{names, rows.Names()}
	added := selectTraits(n.Project, dimension)
	out.Changelog = rows.Changelog || dimension.Changelog || how == plan.LeftJoin || how == plan.AntiJoin
	out.Partitioning, out.Firings = operator.PartitionedBy(rows.Key), rows.Firings
	if out.Firings.Window == "" {
		out.Firings = added.Firings
	}
	// The unique keys of an input survive if each of its rows has at most one match, and it is never padded.
	if !emitsPairs(how) || dimension.IsUnique(dimension.Key) {
		out.Unique = rows.Unique
	}
	if how == plan.InnerJoin && rows.IsUnique(rows.Key) {
		out.Unique = slices.Concat(out.Unique, added.Unique)
	}
	return out, nil
}

func emitsPairs(how plan.JoinKind) bool { return how != plan.SemiJoin && how != plan.AntiJoin }

// Open implements Kind.
func (JoinKind) Open(n *operator.Node, lane operator.Lane) (_ operator.Operator, err error) {
	fields := n.Out.Columns.Fields()
	own := slices.Concat(fields[:ownColumns], fields[n.In[1].Columns.NumFields():])
	j := &join{spec: n.Spec.Delta, schema: n.Out.Columns, added: batch.NewBuilder(arrow.NewSchema(own, nil))}
	j.index, err = newIndex(n, lane)
	return j, err
}

// join is the operator of JoinKind.
type join struct {
	operator.Forward
	*index
	spec   *plan.DeltaSpec
	schema *arrow.Schema

	// These describe the current batch.
	in       *batch.Batch
	out      operator.Collector
	causes   []int32
	selected []int32
	// Adjacent rows with the same matches form a group, which is looked up and decoded once. Facts that
	// are indexed by the join's key arrive like that.
	leaders []int32 // the first row of each group
	starts  []int   // where each group begins in selected, and where the last one ends
	group   []int32 // the rows of the current one

	// Each buffered result has a row of the batch, a sign, and the columns that the join adds or replaces.
	rows           []int32
	signs          []int8
	hasRetractions bool
	added          *batch.Builder
	addedAt        []int32 // the row of added for each result
	addedBytes     int64   // of the strings in these rows
}

// Batch implements Operator.
func (j *join) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	j.in, j.out, j.causes = b, out, causesOf(b)
	defer func() { j.in, j.causes = nil, nil }()
	j.selected = operator.Selected(b, j.selected)
	needsStep := slices.ContainsFunc(j.selected, func(row int32) bool { return j.causes[row] != causeReplay })
	if err := j.open(needsStep); err != nil {
		return err
	}
	j.findGroups()
	starts := j.starts
	for rows := range j.versions.Steps(j.leaders) {
		for _, row := range rows {
			j.want(row)
		}
		j.prefetch(b.Hashes, b.Keys, emitsPairs(j.spec.How))
		for _, row := range rows {
			j.group, starts = j.selected[starts[0]:starts[1]], starts[1:]
			if err := j.joinRow(row); err != nil {
				return err
			}
		}
	}
	return j.flush()
}

// findGroups sets leaders and starts.
func (j *join) findGroups() {
	j.leaders, j.starts = j.leaders[:0], j.starts[:0]
	for i, row := range j.selected {
		if i == 0 || !j.joinAlike(j.selected[i-1], row) {
			j.leaders, j.starts = append(j.leaders, row), append(j.starts, i)
		}
	}
	j.starts = append(j.starts, len(j.selected))
}

// joinAlike reports whether the join adds the same columns and signs to two rows of the batch.
func (j *join) joinAlike(x, y int32) bool {
	b := j.in
	return b.Hashes[x] == b.Hashes[y] && j.causes[x] == j.causes[y] &&
		operator.SignAt(b.Signs, x) == operator.SignAt(b.Signs, y) &&
		bytes.Equal(b.Keys.At(int(x)), b.Keys.At(int(y))) &&
		b.Cols[carriedAt].IsNull(int(x)) && b.Cols[carriedAt].IsNull(int(y))
}

// versionFor returns the rows of the dimension with which a row of the batch is joined; see the package comment.
func (j *join) versionFor(row int32) version {
	switch cause := j.causes[row]; {
	case int(cause) == j.spec.Position:
		return changedRows
	case int(cause) > j.spec.Position:
		return keptRows
	case cause == causeReplay, operator.SignAt(j.in.Signs, row) < 0:
		return oldRows
	}
	return newRows
}

// want adds the reads for a row to the next prefetch.
func (j *join) want(row int32) {
	v := j.versionFor(row)
	if emitsPairs(j.spec.How) {
		j.wantRows(row, v)
	}
	if j.spec.How != plan.InnerJoin {
		j.wantPresence(row, v)
	}
}

// joinRow buffers the results for the current group, which row leads.
func (j *join) joinRow(row int32) error {
	v, isNull := j.versionFor(row), j.hasNull(j.keys.At(int(row)))
	if emitsPairs(j.spec.How) && !isNull {
		err := j.each(row, v, func(stored objstate.StoredRow, copies int64) error {
			return j.add(row, &stored, copies)
		})
		if err != nil {
			return err
		}
	}
	if j.spec.How == plan.InnerJoin {
		return nil
	}
	// alone returns 1 if a version yields the row without the columns of the dimension, and otherwise 0.
	alone := func(v version) int64 {
		if hasMatch := !isNull && j.has(row, v); hasMatch == (j.spec.How == plan.SemiJoin) {
			return 1
		}
		return 0
	}
	switch v {
	case keptRows:
		return j.add(row, nil, min(alone(oldRows), alone(newRows)))
	case changedRows:
		return j.add(row, nil, alone(newRows)-alone(oldRows))
	}
	return j.add(row, nil, alone(v))
}

// add buffers copies of each row of the current group with a stored row, or with nulls if that is nil. If
// their number is negative, it retracts them.
func (j *join) add(leader int32, stored *objstate.StoredRow, copies int64) error {
	sign := signOf(copies) * int8(operator.SignAt(j.in.Signs, leader))
	at, width := -1, 0
	for range max(copies, -copies) {
		for _, row := range j.group {
			if at < 0 {
				before := j.added.StringBytes()
				at = j.added.Len()
				if err := j.appendMatch(leader, stored); err != nil {
					return err
				}
				width = j.added.StringBytes() - before
			}
			j.rows, j.addedAt, j.addedBytes = append(j.rows, row), append(j.addedAt, int32(at)), j.addedBytes+int64(width)
			j.signs, j.hasRetractions = append(j.signs, sign), j.hasRetractions || sign < 0
			if n := len(j.rows); !operator.EstimatesWidth(n) || !operator.FullOfPairs(n, j.in, j.addedBytes/int64(n)) {
				continue
			}
			if err := j.flush(); err != nil {
				return err
			}
			at = -1
		}
	}
	return nil
}

// appendMatch appends one row to added.
func (j *join) appendMatch(row int32, stored *objstate.StoredRow) (err error) {
	var invalid []batch.Invalid
	if stored == nil {
		for i := range j.columns {
			j.added.AppendNull(ownColumns + i)
		}
	} else if invalid, err = j.appendRow(j.added, ownColumns, row, *stored); err != nil {
		return err
	}
	if carried := j.in.Cols[carriedAt].(*array.String); carried.IsValid(int(row)) {
		earlier, err := decodeCarried(carried.Value(int(row)))
		if err != nil {
			return err
		}
		invalid = append(earlier, invalid...)
	}
	cause := j.causes[row]
	if int(cause) == j.spec.Position {
		cause = causeChange
	}
	j.added.AppendInt(causeAt, int64(cause))
	appendCarried(j.added, carriedAt, invalid)
	return nil
}

// flush emits the buffered results, if any.
func (j *join) flush() error {
	if len(j.rows) == 0 {
		return nil
	}
	added := j.added.Drain()
	for i, column := range added {
		if column.Len() < len(j.rows) {
			added[i] = batch.Take(column, j.addedAt)
			column.Release()
		}
	}
	j.addedAt, j.addedBytes = j.addedAt[:0], 0
	cols := slices.Clone(added[:ownColumns])
	for _, column := range j.in.Cols[ownColumns:] {
		cols = append(cols, batch.Take(column, j.rows))
	}
	cols = append(cols, added[ownColumns:]...)
	b := batch.New(batch.SchemaOf(j.schema, cols), cols, len(j.rows), nil)
	keys := batch.Rows{Hashes: j.in.Hashes, Keys: j.in.Keys}
	b.Rows = keys.Take(j.rows)
	if j.hasRetractions {
		b.Signs = slices.Clone(j.signs)
	}
	j.rows, j.signs, j.hasRetractions = j.rows[:0], j.signs[:0], false
	return j.out.Emit(b)
}
