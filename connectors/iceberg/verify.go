package iceberg

import (
	"context"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// errUnverified means that a compaction would have changed the rows of the table.
var errUnverified = errors.New("the new files failed verification, so the table is unchanged")

// rowDigest summarizes a multiset of rows with all columns of a table.
type rowDigest struct {
	rows     int64
	checksum uint64  // the sum of the rows' hashes, which does not depend on their order
	values   []int64 // by column, the number of values that are not null
}

// add includes a batch, which the caller keeps.
func (d *rowDigest) add(stored arrow.RecordBatch) error {
	rows, err := batch.Normalize(stored)
	if err != nil {
		return err
	}
	defer rows.Release()
	encoder, err := rowkey.NewEncoder(rows.Schema().Fields())
	if err != nil {
		return err
	}
	var encoded rowkey.Column
	encoder.Encode(rows.Columns(), int(rows.NumRows()), &encoded)
	for _, hash := range rowkey.Hash(encoded, nil) {
		d.checksum += hash
	}
	d.rows += rows.NumRows()
	if d.values == nil {
		d.values = make([]int64, rows.NumCols())
	}
	for k, c := range rows.Columns() {
		d.values[k] += int64(c.Len() - c.NullN())
	}
	return nil
}

// verify returns errUnverified unless the written files have exactly the live rows of the replaced
// files. A comparison with the copied rows finds bugs in the writer. A bug in the reader would
// affect both sides, so the rows are also checked against the manifests and the delete files.
func (c *stagedCompaction) verify(ctx context.Context, t *lake.Table) error {
	var deletes []lake.File
	for _, f := range c.replaced {
		deletes = append(deletes, c.deletes.of(f)...)
	}
	defer t.Storage.ReadAhead(ctx, deletes)()
	stored, err := digestOf(ctx, t, c.written)
	if err != nil {
		return fmt.Errorf("read the new files back: %w", err)
	}
	if stored.rows != c.copied.rows || stored.checksum != c.copied.checksum {
		return fmt.Errorf("%w: they have %d rows with the checksum %x, instead of %d with %x", errUnverified,
			stored.rows, stored.checksum, c.copied.rows, c.copied.checksum)
	}
	columns := t.CurrentSchema().Fields()
	liveRows, leastValues := int64(0), make([]int64, len(columns))
	var cache fileCache
	for _, f := range c.replaced {
		positions, err := cache.deletedFrom(ctx, t, f, c.deletes.of(f))
		if err != nil {
			return err
		}
		deleted := int64(positions.GetCardinality())
		liveRows += f.Count() - deleted
		for k, column := range columns {
			leastValues[k] += max(0, knownValues(f, column.ID)-deleted)
		}
	}
	if listed := rowsIn(c.written); stored.rows != liveRows || listed != liveRows {
		return fmt.Errorf("%w: they have %d rows and are listed with %d, but the old files have %d live rows",
			errUnverified, stored.rows, listed, liveRows)
	}
	for k, values := range stored.values {
		if values < leastValues[k] {
			return fmt.Errorf("%w: column %q has %d values, but at least %d in the old files", errUnverified,
				columns[k].Name, values, leastValues[k])
		}
	}
	return nil
}

// knownValues returns the number of a column's values that are not null, or 0 if the manifest does not say.
func knownValues(f ice.DataFile, column int) int64 {
	if nulls, known := f.NullValueCounts()[column]; known {
		return max(0, f.ValueCounts()[column]-nulls)
	}
	return 0
}

// digestOf reads all rows of files without deletes.
func digestOf(ctx context.Context, t *lake.Table, files []ice.DataFile) (d rowDigest, err error) {
	scanner, all := scan.New(t, nil), scan.Options{Fields: t.CurrentSchema().Fields()}
	for _, f := range files {
		if err := scanner.Each(ctx, scan.Whole(f), all, d.add); err != nil {
			return d, err
		}
	}
	return d, nil
}
