package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// Sink publishes each output of a job as one file, <URL>/<id>.<format>, as a whole or not at all.
// If the file exists, the output has been published before. If a consumer removes files, one may
// reappear when a stopped process of an earlier run continues.
//
// With PartitionBy, an output has one file for each combination of the columns' values, in folders such
// as dt=2026-01-02/hour=7/. They appear one after another, each as a whole.
type Sink struct {
	URL       string        // a folder: path (created if necessary), file:// or bucket URL
	Format    Format        // empty: as the folder's name says, such as out.csv, or else Parquet
	RollBytes int64         // size at which an output is closed; 0: 128 MiB
	RollAge   time.Duration // age at which an output is closed; 0: a minute
	// PartitionBy are the columns whose values are in the names of folders, and not in the files. A Source
	// reads them back as its Partitions.
	PartitionBy []string
}

// Identity implements connectors.Identifier.
func (s Sink) Identity() string {
	if len(s.PartitionBy) > 0 {
		return fmt.Sprintf("%s (%s by %s)", s.URL, s.format(), strings.Join(s.PartitionBy, ", "))
	}
	return s.URL + " (" + string(s.format()) + ")"
}

// TakesDictionaries implements connectors.DictionarySink.
func (s Sink) TakesDictionaries() bool { return s.format() == Parquet && len(s.PartitionBy) == 0 }

// TakesParts implements connectors.PartSink.
func (Sink) TakesParts() {}

// Roll implements connectors.Roller.
func (s Sink) Roll() (int64, time.Duration) { return s.RollBytes, s.RollAge }

func (s Sink) format() Format {
	if s.Format != "" {
		return s.Format
	}
	folder, _, _ := strings.Cut(s.URL, "?")
	return cmp.Or(byExtension[strings.ToLower(path.Ext(strings.TrimRight(folder, "/")))], Parquet)
}

func (s Sink) open(ctx context.Context) (objstore.Bucket, error) {
	if s.URL == "" {
		return nil, sabot.WithKind(sabot.Invalid, errors.New("the sink's URL is empty"))
	}
	return bucketurl.Open(ctx, s.URL)
}

// Check implements connectors.Checker.
func (s Sink) Check(ctx context.Context, _ connectors.Env, schema *arrow.Schema) error {
	if _, err := formatOf("", s.format()); err != nil {
		return err
	}
	by, err := s.partitionColumns(schema)
	if err != nil {
		return err
	}
	schema, _ = withoutColumns(schema, by)
	b, err := s.open(ctx)
	if err != nil {
		return err
	}
	defer b.Close()
	for _, err := range b.List(ctx, "check") { // checks that the folder can be reached
		if err != nil {
			return err
		}
		break
	}
	empty, err := array.NewRecordReader(schema, nil)
	if err != nil {
		return err
	}
	defer empty.Release()
	if _, err := encode(s.format(), empty); err != nil {
		return sabot.WithKind(sabot.Invalid, fmt.Errorf("the rows cannot be written as %s: %w", s.format(), err))
	}
	return nil
}

// Publish implements connectors.Sink.
func (s Sink) Publish(ctx context.Context, id connectors.OutputID, rec arrow.RecordBatch) error {
	r, err := array.NewRecordReader(rec.Schema(), []arrow.RecordBatch{rec})
	if err != nil {
		return err
	}
	defer r.Release()
	return s.PublishAll(ctx, id, r)
}

// PublishAll implements connectors.StreamSink.
func (s Sink) PublishAll(ctx context.Context, id connectors.OutputID, rows array.RecordReader) error {
	b, err := s.open(ctx)
	if err != nil {
		return err
	}
	defer b.Close()
	if len(s.PartitionBy) > 0 {
		return s.publishDivided(ctx, b, id, rows)
	}
	body, err := encode(s.format(), rows)
	if err != nil {
		return sabot.WithKind(sabot.Invalid, fmt.Errorf("encode as %s: %w", s.format(), err))
	}
	if err := s.mayPublish(ctx, b, id); err != nil {
		return err
	}
	return s.put(ctx, b, id, "", body)
}

// fileName returns the name of an output's files. The names of sinks may contain a slash, and so does the range of rows
// that a sink has refused. A file in a folder of its own would not be found by a glob, nor deleted by --fresh.
func (s Sink) fileName(id connectors.OutputID) string {
	return strings.ReplaceAll(id.String(), "/", "%2F") + "." + string(s.format())
}

// put creates a file of an output, unless it has been published before.
func (s Sink) put(ctx context.Context, b objstore.Bucket, id connectors.OutputID, folder string, body objstore.Pieces) error {
	if strings.Contains(id.String(), "/") { // earlier versions made a folder for it
		if _, _, err := b.Stat(ctx, folder+id.String()+"."+string(s.format())); !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
	}
	_, err := objstore.PutPiecesIf(ctx, b, folder+s.fileName(id), body, objstore.Absent)
	if errors.Is(err, objstore.ErrPrecondition) {
		return nil
	}
	return err
}

// publishDivided publishes an output as one file for each partition.
func (s Sink) publishDivided(ctx context.Context, b objstore.Bucket, id connectors.OutputID, rows array.RecordReader) error {
	by, err := s.partitionColumns(rows.Schema())
	if err != nil {
		return err
	}
	if err := s.mayPublish(ctx, b, id); err != nil {
		return err
	}
	files, err := newDivision(s.format(), rows.Schema(), by)
	if err != nil {
		return err
	}
	defer files.release()
	files.put = func(ctx context.Context, folder string, body objstore.Pieces) error {
		return s.put(ctx, b, id, folder, body)
	}
	for rows.Next() {
		if err := files.add(ctx, rows.RecordBatch()); err != nil {
			return err
		}
	}
	if err := rows.Err(); err != nil {
		return err
	}
	return files.encode(ctx, true)
}

// Sweep implements connectors.Sweeper.
func (s Sink) Sweep(ctx context.Context, job, sink string, runs []string) (int, error) {
	b, err := s.open(ctx)
	if err != nil {
		return 0, err
	}
	defer b.Close()
	n := 0
	for o, err := range b.List(ctx, "") {
		if err != nil {
			return n, err
		}
		name, ok := inPartition(o.Key)
		if !ok || !slices.ContainsFunc(runs, func(run string) bool {
			rest, of := strings.CutPrefix(name, job+"-"+run+"-"+sink+"-")
			return of && isOutput(rest, s.format())
		}) {
			continue
		}
		if err := b.Delete(ctx, o.Key); err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

// isOutput reports whether rest, the part of a name after job, run and sink, is
// <range>-<number>.<format>, where the number may be followed by _<part>.
func isOutput(rest string, f Format) bool {
	name, ok := strings.CutSuffix(rest, "."+string(f))
	rng, number, found := strings.Cut(name, "-")
	number, part, _ := strings.Cut(number, "_")
	if !ok || !found || rng == "" || len(number) < 8 {
		return false
	}
	return strings.Trim(number+part, "0123456789") == "" && !strings.ContainsAny(rng, "/")
}
