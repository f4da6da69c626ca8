package iceberg

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/parquet/metadata"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/codec/parquet"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// fileWriter writes data files, one for each partition at a time. Files are in memory until they are
// complete, so it completes them all when they exceed the limit together.
type fileWriter struct {
	table  *lake.Table
	schema *arrow.Schema // with field IDs
	tag    string
	limit  int64 // encoded bytes
	// uploads may hold complete files back until their commit, so nothing can read them. It may be
	// nil.
	uploads *lake.Uploads

	open map[string]*newFile
	done []ice.DataFile
}

// newFile is a Parquet file in memory.
type newFile struct {
	partition
	*parquet.Writer
	body uncleared.Chunks
}

func startFile(p partition, schema *arrow.Schema) (f *newFile, err error) {
	f = &newFile{partition: p}
	f.Writer, err = parquet.NewWriter(&f.body, schema)
	return f, err
}

// write appends rows, which the caller keeps. If the next rows may belong to another partition, alone
// must be set, which frees the buffers of the file's row group.
func (w *fileWriter) write(p partition, rows arrow.RecordBatch, alone bool) error {
	if w.open == nil {
		w.open = map[string]*newFile{}
	}
	if w.open[p.key] == nil {
		f, err := startFile(p, w.schema)
		if err != nil {
			return err
		}
		w.open[p.key] = f
	}
	if err := w.open[p.key].Write(rows); err != nil || !alone {
		return err
	}
	return w.open[p.key].EndRowGroup()
}

// roll completes the open files if they have reached the limit.
func (w *fileWriter) roll(ctx context.Context) error {
	size := 0
	for _, f := range w.open {
		size += f.body.Len()
	}
	if int64(size) < w.limit {
		return nil
	}
	return w.flush(ctx)
}

// flush completes and uploads the open files, and adds them to done.
func (w *fileWriter) flush(ctx context.Context) error {
	files := make([]ice.DataFile, len(w.open))
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(lake.Concurrency)
	for i, key := range slices.Sorted(maps.Keys(w.open)) {
		f := w.open[key]
		all.Go(func() (err error) {
			files[i], err = f.upload(ctx, w.table, w.tag, w.uploads, table.DataFileArgs{Schema: w.table.CurrentSchema()})
			return err
		})
	}
	err := all.Wait()
	w.open = nil
	if err == nil {
		w.done = append(w.done, files...)
	}
	return err
}

// upload completes the file, and returns its entry for a manifest. args has its schema and content.
// uploads may be nil.
func (f *newFile) upload(ctx context.Context, t *lake.Table, tag string, uploads *lake.Uploads,
	args table.DataFileArgs) (ice.DataFile, error) {
	if err := f.Close(); err != nil {
		return nil, err
	}
	const trailer = 8 // the length of the footer, and the magic number
	footer := tail(f.body.List(), trailer+int(binary.LittleEndian.Uint32(tail(f.body.List(), trailer))))
	parsed, err := metadata.NewFileMetaData(footer[:len(footer)-trailer], nil)
	if err != nil {
		return nil, err
	}
	args.Spec, args.PartitionValues = *t.PartitionSpecByID(int(f.spec)), f.values
	args.Format, args.FormatVersion, args.Metadata, args.Properties = ice.ParquetFile, 2, parsed, t.Properties()
	args.FilePath, args.FileSize = t.NewDataLocation(tag), int64(f.body.Len())
	entry, err := table.DataFileFromMetadata(args)
	if err != nil {
		return nil, errors.Join(errors.New("describe a new file"), err)
	}
	return entry, uploads.Add(ctx, t.Storage, args.FilePath, f.body.List())
}

// tail returns a copy of the last n bytes.
func tail(pieces [][]byte, n int) []byte {
	out := make([]byte, n)
	for _, piece := range slices.Backward(pieces) {
		k := min(n, len(piece))
		n -= copy(out[n-k:n], piece[len(piece)-k:])
	}
	return out
}
