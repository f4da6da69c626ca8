package iceberg

import (
	"context"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
)

// pathField is the ID of the column of a delete file that names the data file.
var pathField = ice.PositionalDeleteSchema.Field(0).ID

// deleteIndex lists the files of position deletes of a snapshot.
type deleteIndex struct {
	exclusive map[string][]lake.File // by the only data file that they refer to
	shared    []lake.File            // other engines write one for a whole partition
}

func newDeleteIndex(files []lake.File) deleteIndex {
	x := deleteIndex{exclusive: map[string][]lake.File{}}
	for _, f := range files {
		if f.ContentType() != ice.EntryContentPosDeletes {
			continue
		}
		lower, upper := string(f.LowerBoundValues()[pathField]), string(f.UpperBoundValues()[pathField])
		if only := f.ReferencedDataFile(); only != nil {
			lower, upper = *only, *only
		}
		if lower != "" && lower == upper {
			x.exclusive[lower] = append(x.exclusive[lower], f)
		} else {
			x.shared = append(x.shared, f)
		}
	}
	return x
}

// of returns the files of position deletes that may apply to a data file.
func (x deleteIndex) of(data lake.File) []lake.File {
	return slices.DeleteFunc(slices.Concat(x.exclusive[data.FilePath()], x.shared), func(deletes lake.File) bool {
		return !mayDeleteFrom(deletes, data)
	})
}

// mayDeleteFrom reports whether a file of position deletes may apply to a data file.
func mayDeleteFrom(deletes, data lake.File) bool {
	lower, upper := deletes.LowerBoundValues()[pathField], deletes.UpperBoundValues()[pathField]
	inBounds := string(lower) <= data.FilePath() && (upper == nil || data.FilePath() <= string(upper))
	return data.IsCommitted() && data.Sequence() <= deletes.Sequence() && inBounds
}

// writeDeletes writes a file of position deletes for one data file. uploads may be nil.
func writeDeletes(ctx context.Context, t *lake.Table, tag string, uploads *lake.Uploads, data ice.DataFile,
	positions *roaring64.Bitmap) (ice.DataFile, error) {
	schema, err := table.SchemaToArrowSchema(ice.PositionalDeleteSchema, nil, true, false)
	if err != nil {
		return nil, err
	}
	f, err := startFile(partitionOf(data), schema)
	rows, buffer := vector.NewBuilder(schema), make([]uint64, 4096)
	for all := positions.ManyIterator(); err == nil; {
		n := all.NextMany(buffer)
		if n == 0 {
			return f.upload(ctx, t, tag, uploads, table.DataFileArgs{
				Schema:             ice.PositionalDeleteSchema,
				Content:            ice.EntryContentPosDeletes,
				ReferencedDataFile: new(data.FilePath()),
			})
		}
		for _, position := range buffer[:n] {
			rows.Append(0, types.Value{Bytes: data.FilePath()})
			rows.Append(1, types.Value{Int: int64(position)})
		}
		columns := rows.Build()
		part := array.NewRecordBatch(schema, columns, int64(n))
		err = f.Write(part)
		part.Release()
		vector.Release(columns)
	}
	return nil, err
}
