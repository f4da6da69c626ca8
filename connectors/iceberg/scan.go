package iceberg

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/arrow/scalar"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
)

// fileScan reads data files in the current schema of a table, with their deletes applied.
type fileScan struct {
	*table.Scan
	metadata table.Metadata
}

func newFileScan(t *lake.Table, options ...table.ScanOption) fileScan {
	options = append(options, table.WithMaxConcurrency(1), table.WithArrowBatchSize(8192))
	return fileScan{t.Reader().Scan(options...), t.Metadata}
}

// read returns the batches of one file, which the caller releases.
func (s fileScan) read(ctx context.Context, task table.FileScanTask) (iter.Seq2[arrow.RecordBatch, error], error) {
	_, batches, err := s.ReadTasks(ctx, []table.FileScanTask{task})
	return func(yield func(arrow.RecordBatch, error) bool) {
		for rows, err := range batches {
			if err == nil {
				rows, err = s.fillPartitionColumns(rows, task.File)
			}
			if !yield(rows, err) {
				return
			}
		}
	}, err
}

// fillPartitionColumns takes the values of identity partitions from the manifest if the file lacks them, as
// files from Hive do. iceberg-go returns nulls there. It consumes the batch.
func (s fileScan) fillPartitionColumns(rows arrow.RecordBatch, f ice.DataFile) (arrow.RecordBatch, error) {
	defer rows.Release()
	columns := slices.Clone(rows.Columns())
	for _, field := range s.metadata.PartitionSpecByID(int(f.SpecID())).Fields() {
		name, _ := s.metadata.CurrentSchema().FindColumnName(field.SourceID())
		at := rows.Schema().FieldIndices(name)
		if field.Transform != (ice.IdentityTransform{}) || at == nil || columns[at[0]].NullN() == 0 {
			continue
		}
		var text string
		switch v := f.Partition()[field.FieldID].(type) {
		case nil:
			continue
		case string, bool, int, int32, int64, float32, float64:
			text = fmt.Sprint(v)
		case ice.Date:
			text = v.ToTime().Format(time.DateOnly)
		default:
			return nil, invalidf("it lacks the partition column %q: rewrite the file with another engine", name)
		}
		value, err := scalar.ParseScalar(columns[at[0]].DataType(), text)
		if err == nil {
			columns[at[0]], err = scalar.MakeArrayFromScalar(value, int(rows.NumRows()), memory.DefaultAllocator)
		}
		if err != nil {
			return nil, invalidf("convert the partition value of column %q: %w", name, err)
		}
		defer columns[at[0]].Release()
	}
	return array.NewRecordBatch(rows.Schema(), columns, rows.NumRows()), nil
}

// planFiles returns a task for each data file of a scan, by its path.
func planFiles(ctx context.Context, scan *table.Scan) (map[string]table.FileScanTask, error) {
	parts, err := scan.PlanFiles(ctx)
	tasks := map[string]table.FileScanTask{}
	for _, task := range parts {
		tasks[task.File.FilePath()] = wholeFile(task)
	}
	return tasks, err
}

func wholeFile(task table.FileScanTask) table.FileScanTask {
	task.Start, task.Length = 0, task.File.FileSizeBytes()
	return task
}
