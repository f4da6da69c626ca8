package iceberg

import (
	"context"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

// openAhead is the number of files that a follower opens in advance. A step has one split, so nothing else
// hides the latency of many small files.
const openAhead = 4

// emitStep emits the rest of the current step's rows.
func (f *follower) emitStep(ctx context.Context, diff lake.Diff) error {
	columns := f.req.Schema.Fields()
	inserts, err := f.scanOptions(columns)
	if err != nil || len(diff.Added)+len(diff.Removed) == 0 {
		return err
	}
	deletes, key := inserts, []int(nil)
	if len(f.req.Key) > 0 { // the job finds the other values by the key
		deletes, err = f.scanOptions(slices.DeleteFunc(slices.Clone(columns), func(c arrow.Field) bool {
			return !slices.Contains(f.req.Key, c.Name)
		}))
		if err != nil {
			return err
		}
		for _, field := range deletes.Fields {
			key = append(key, field.ID)
		}
	}
	step, err := scan.PlanStep(ctx, f.table, f.at.From.Sequence, f.table.SnapshotByID(f.at.To.ID), diff, key)
	if err != nil {
		return err
	}
	f.warnOfScans(step)
	scanner := scan.New(f.table, &f.cache)
	if f.at.Phase == deleting {
		if err := f.emitChanges(ctx, scanner, step.Deletes, deletes, connectors.OpDelete); err != nil {
			return err
		}
		f.at = logPosition{Table: f.at.Table, From: f.at.From, To: f.at.To, Phase: inserting}
	}
	return f.emitChanges(ctx, scanner, step.Inserts, inserts, connectors.OpInsert)
}

func (f *follower) scanOptions(columns []arrow.Field) (scan.Options, error) {
	fields, err := newResolver(f.table, f.req.Described).fields(columns)
	return scan.Options{Fields: fields, Schema: arrow.NewSchema(columns, nil), MaxRows: f.maxRows, Pace: f.pace}, err
}

// warnOfScans tells the user once that equality deletes make each step read old files.
func (f *follower) warnOfScans(step scan.Step) {
	for _, c := range step.Deletes {
		if f.warned || c.Other == nil {
			continue
		}
		added := lake.Without(c.Other.Deletes, c.Deletes)
		if i := slices.IndexFunc(added, scan.IsEquality); i >= 0 {
			f.warned = true
			f.log.Warn("each commit with equality deletes needs a scan of the older files; that is avoided if their "+
				"columns are the key of the source, and determine the partition",
				"columns", columnNames(f.table.CurrentSchema(), added[i].EqualityFieldIDs()))
		}
	}
}

func columnNames(schema *ice.Schema, ids []int) (names []string) {
	for _, id := range ids {
		name, _ := schema.FindColumnName(id)
		names = append(names, name)
	}
	return names
}

// openedChange is a file that has been opened in advance.
type openedChange struct {
	at   logPosition // of its first row
	rows *scan.Rows  // nil if there are none
	err  error
}

// emitChanges emits those rows of one phase that follow the position.
func (f *follower) emitChanges(ctx context.Context, scanner *scan.Scanner, changes []scan.Change, o scan.Options,
	op string) error {
	ctx, cancel := context.WithCancel(ctx)
	var ahead []chan openedChange
	defer func() {
		cancel()
		for _, result := range ahead {
			if opened := <-result; opened.rows != nil {
				opened.rows.Close()
			}
		}
	}()
	starts := remainingStarts(f.at, changes)
	changes = changes[len(changes)-len(starts):]
	for next := 0; next < len(changes) || len(ahead) > 0; {
		for ; next < len(changes) && len(ahead) < openAhead; next++ {
			result, change, opened, options := make(chan openedChange, 1), changes[next], openedChange{at: starts[next]}, o
			options.Start = opened.at.Row
			ahead = append(ahead, result)
			go func() {
				opened.rows, opened.err = scanner.OpenChange(ctx, change, options)
				result <- opened
			}()
		}
		opened := <-ahead[0]
		ahead = ahead[1:]
		if err := f.emitFile(ctx, opened, op); err != nil {
			return err
		}
	}
	return nil
}

// remainingStarts returns where to begin each of the changes that do not precede a position.
func remainingStarts(at logPosition, changes []scan.Change) (starts []logPosition) {
	start := at
	for i, c := range changes {
		if i > 0 && c.File.ID() == start.File {
			start.Copy++
		} else {
			start.File, start.Copy, start.Row = c.File.ID(), 0, 0
		}
		switch order := start.File.Compare(at.File); {
		case at.File == lake.FileID{}, order > 0, order == 0 && start.Copy > at.Copy:
			starts = append(starts, start)
		case order == 0 && start.Copy == at.Copy:
			starts = append(starts, at)
		}
	}
	return starts
}

func (f *follower) emitFile(ctx context.Context, file openedChange, op string) error {
	if file.err != nil || file.rows == nil {
		return file.err
	}
	defer file.rows.Close()
	// Loading the table renews the credentials that its catalog vends.
	if f.source.Catalog != nil && clock.Real().Now().Sub(f.loaded) > reloadEvery {
		if err := f.load(ctx); err != nil {
			return err
		}
	}
	for {
		b, err := file.rows.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		file.at.Row = b.End
		if err := f.emit(ctx, changeRows(f.req.Schema, op, b.Rows), file.at); err != nil {
			return err
		}
	}
}

// emit sends a chunk, which may have no rows, and moves to the position after it.
func (f *follower) emit(ctx context.Context, chunk connectors.Chunk, next logPosition) error {
	// The files of a step are in no order of time, so the watermark rises only at its end.
	inside := next.Phase != atSnapshot
	chunk.After, chunk.Unordered = next.encode(), inside
	if err := f.send(ctx, logEvent{chunk: chunk, inside: inside}); err != nil {
		return err
	}
	f.at = next
	f.outage.Store(nil)
	return nil
}

// changeRows returns rows as changes, with nulls for the columns that they lack. It consumes the
// rows. If they are nil, it returns one row of nulls.
func changeRows(schema *arrow.Schema, op string, rows arrow.RecordBatch) connectors.Chunk {
	n := 1
	if rows != nil {
		defer rows.Release()
		n = int(rows.NumRows())
	}
	columns := make([]arrow.Array, schema.NumFields())
	defer vector.Release(columns)
	for i, f := range schema.Fields() {
		if rows != nil && rows.Schema().HasField(f.Name) {
			columns[i] = rows.Column(rows.Schema().FieldIndices(f.Name)[0])
			columns[i].Retain()
		} else {
			columns[i] = batch.Nulls(f.Type, n)
		}
	}
	return connectors.Chunk{
		Rows:    array.NewRecordBatch(schema, columns, int64(n)),
		Changes: connectors.Changes{Ops: slices.Repeat([]string{op}, n)},
	}
}
