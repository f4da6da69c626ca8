package iceberg

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
)

// otherEngine changes a table in the ways of Spark and Flink, and keeps a model of each snapshot. The table has
// the key k, a version v that no other row of the key has, and a column p that depends on both.
type otherEngine struct {
	t       *testing.T
	at      Table
	table   *lake.Table
	version int64
	rows    map[int64]int64           // v by k
	states  map[int64]map[int64]int64 // rows by snapshot
	stored  map[string][]storedRow    // by data file
}

type storedRow struct{ k, v int64 }

func (r storedRow) String() string { return fmt.Sprintf("%d|%d|%d", r.k, r.v, (r.k+r.v)%2) }

const engineColumns = "k int64; v int64; p int64"

func newOtherEngine(t *testing.T, partitionBy ...string) *otherEngine {
	at := ready(t, &Sink{PartitionBy: partitionBy}, schemaOf(t, engineColumns)).Table
	e := &otherEngine{t: t, at: at, table: load(t, at), rows: map[int64]int64{},
		states: map[int64]map[int64]int64{0: {}}, stored: map[string][]storedRow{}}
	e.states[snapshotID(e.table.CurrentSnapshot())] = map[int64]int64{}
	return e
}

// content returns the rows of a snapshot as contentOf does.
func (e *otherEngine) content(snapshot int64) (rows []string) {
	for k, v := range e.states[snapshot] {
		rows = append(rows, storedRow{k, v}.String())
	}
	slices.Sort(rows)
	return rows
}

func (e *otherEngine) current() []string { return e.content(snapshotID(e.table.CurrentSnapshot())) }

func (e *otherEngine) commit(c lake.Change) {
	e.t.Helper()
	must(e.t, e.table.Commit(e.t.Context(), c))
	e.states[e.table.CurrentSnapshot().SnapshotID] = maps.Clone(e.rows)
}

func (e *otherEngine) files() []lake.File {
	files, err := e.table.Files(e.t.Context(), 0)
	must(e.t, err)
	return files
}

// writeFile stores rows, which are given as for batchOf, in a data or delete file.
func writeFile(t *testing.T, at *lake.Table, p partition, args table.DataFileArgs, rows ...string) ice.DataFile {
	t.Helper()
	schema, err := table.SchemaToArrowSchema(args.Schema, nil, true, false)
	must(t, err)
	plain, err := scan.SchemaOf(args.Schema.Fields())
	must(t, err)
	stored, err := scan.ToStored(batchOf(t, plain, rows...), schema)
	must(t, err)
	f, err := startFile(p, schema)
	must(t, errors.Join(err, f.Write(stored)))
	written, err := f.upload(t.Context(), at, "other", nil, args)
	must(t, err)
	return written
}

// write stores rows in one data file for each of their partitions.
func (e *otherEngine) write(rows []storedRow) (files []ice.DataFile) {
	schema, err := table.SchemaToArrowSchema(e.table.CurrentSchema(), nil, true, false)
	must(e.t, err)
	partitioner, err := newPartitioner(e.table, schema)
	must(e.t, err)
	var texts []string
	var all []int32
	for i, row := range rows {
		texts, all = append(texts, row.String()), append(all, int32(i))
	}
	partitions, groups, err := partitioner.split(batchOf(e.t, schema, texts...).Columns(), all)
	must(e.t, err)
	for g, p := range partitions {
		var own []string
		var stored []storedRow
		for _, i := range groups[g] {
			own, stored = append(own, texts[i]), append(stored, rows[i])
		}
		f := writeFile(e.t, e.table, p, table.DataFileArgs{Schema: e.table.CurrentSchema()}, own...)
		files, e.stored[f.FilePath()] = append(files, f), stored
	}
	return files
}

// newVersions puts new rows for keys into the model.
func (e *otherEngine) newVersions(keys []int64) (rows []storedRow) {
	e.version++
	for _, k := range keys {
		e.rows[k] = e.version
		rows = append(rows, storedRow{k, e.version})
	}
	return rows
}

func (e *otherEngine) isLive(r storedRow) bool { return e.rows[r.k] == r.v }

// deleteStyle is a way to remove rows from a data file. They are no longer in the model.
type deleteStyle func(e *otherEngine, f ice.DataFile, positions []uint64, c *lake.Change)

func byPosition(e *otherEngine, f ice.DataFile, positions []uint64, c *lake.Change) {
	deletes, err := writeDeletes(e.t.Context(), e.table, "other", nil, f, roaring64.BitmapOf(positions...))
	must(e.t, err)
	c.Added = append(c.Added, deletes)
}

// byPartitionPosition is like byPosition, but the manifest does not say which file the deletes refer to.
func byPartitionPosition(e *otherEngine, f ice.DataFile, positions []uint64, c *lake.Change) {
	var rows []string
	for _, position := range positions {
		rows = append(rows, fmt.Sprint(f.FilePath(), "|", position))
	}
	args := table.DataFileArgs{Schema: ice.PositionalDeleteSchema, Content: ice.EntryContentPosDeletes}
	c.Added = append(c.Added, writeFile(e.t, e.table, partitionOf(f), args, append(rows, "~gone|0")...))
}

func byEquality(e *otherEngine, f ice.DataFile, positions []uint64, c *lake.Change) {
	var keys []string
	for _, position := range positions {
		keys = append(keys, fmt.Sprint(e.stored[f.FilePath()][position].k))
	}
	c.Added = append(c.Added, equalityDeletes(e.t, e.table, partitionOf(f), e.table.CurrentSchema().Fields()[:1], keys...))
}

func equalityDeletes(t *testing.T, at *lake.Table, p partition, fields []ice.NestedField, keys ...string) ice.DataFile {
	args := table.DataFileArgs{Schema: ice.NewSchema(0, fields...), Content: ice.EntryContentEqDeletes}
	for _, f := range fields {
		for s, ok := f.Type.(*ice.StructType); ok; s, ok = f.Type.(*ice.StructType) {
			f = s.FieldList[0]
		}
		args.EqualityFieldIDs = append(args.EqualityFieldIDs, f.ID)
	}
	return writeFile(t, at, p, args, keys...)
}

func byCopy(e *otherEngine, f ice.DataFile, _ []uint64, c *lake.Change) {
	c.Removed = append(c.Removed, f.(lake.File))
	c.Added = append(c.Added, e.write(slices.DeleteFunc(slices.Clone(e.stored[f.FilePath()]), func(r storedRow) bool {
		return !e.isLive(r)
	}))...)
}

// merge commits a snapshot that deletes some keys, and inserts or updates others.
func (e *otherEngine) merge(style deleteStyle, deleted, written []int64) {
	before := maps.Clone(e.rows)
	for _, k := range deleted {
		delete(e.rows, k)
	}
	c := lake.Change{Added: e.write(e.newVersions(written))}
	for _, f := range e.files() {
		var positions []uint64
		for i, row := range e.stored[f.FilePath()] {
			if before[row.k] == row.v && !e.isLive(row) {
				positions = append(positions, uint64(i))
			}
		}
		if positions != nil {
			style(e, f, positions, &c)
		}
	}
	e.commit(c)
}

// insertAndDelete commits a key with a position delete for it, as Flink does within one checkpoint.
func (e *otherEngine) insertAndDelete(k int64) {
	e.version++
	c := lake.Change{Added: e.write([]storedRow{{k, e.version}})}
	byPosition(e, c.Added[0], []uint64{0}, &c)
	e.commit(c)
}

// compact rewrites all files. Some engines call that an overwrite.
func (e *otherEngine) compact(asReplace bool) {
	var rows []storedRow
	for _, k := range slices.Sorted(maps.Keys(e.rows)) {
		rows = append(rows, storedRow{k, e.rows[k]})
	}
	e.commit(lake.Change{Removed: e.files(), Added: e.write(rows), Rewrites: asReplace})
}

func (e *otherEngine) rollBack(to int64) {
	must(e.t, e.table.Update(e.t.Context(), nil,
		[]table.Update{table.NewSetSnapshotRefUpdate(table.MainBranch, to, table.BranchRef, 0, 0, 0)}))
	e.rows = maps.Clone(e.states[to])
}

// expire removes all snapshots but the current one, with their files.
func (e *otherEngine) expire() {
	retention, err := e.table.Retention(time.Nanosecond)
	must(e.t, errors.Join(err, e.table.Expire(e.t.Context(), retention)))
}

// changeRandomly makes one change of any kind.
func (e *otherEngine) changeRandomly(r *rand.Rand) {
	const keys = 12
	var order []int64
	for _, k := range r.Perm(keys) {
		order = append(order, int64(k))
	}
	history := slices.Collect(e.table.Ancestors(e.table.CurrentSnapshot()))
	switch n := r.IntN(16); {
	case n == 0 && len(history) > 1:
		e.rollBack(history[1+r.IntN(len(history)-1)].SnapshotID)
	case n == 1:
		e.expire()
	case n == 2:
		e.compact(r.IntN(2) == 0)
	case n == 3:
		e.insertAndDelete(order[0])
	default:
		styles := []deleteStyle{byPosition, byPartitionPosition, byEquality, byEquality, byCopy}
		e.merge(styles[r.IntN(len(styles))], order[:r.IntN(3)], order[3:][:r.IntN(6)])
	}
}

// formatRow returns row i of the first columns of a batch in the form of batchOf, if they are integers.
func formatRow(rows arrow.RecordBatch, columns, i int) (text string) {
	for c, column := range rows.Columns()[:columns] {
		if c > 0 {
			text += "|"
		}
		if column.IsNull(i) {
			text += "~"
		} else {
			text += fmt.Sprint(vector.ValueAt(column, i).Int)
		}
	}
	return text
}
