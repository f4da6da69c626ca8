package view

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/internal/storage/viewlog"
)

// History returns how long the job keeps the changes of the view, or 0 if it does not log them.
func (m *Materialized) History() time.Duration { return m.table.published.History }

// QualifiedName returns the name of the view with that of its job, as in shop.totals.
func (m *Materialized) QualifiedName() string { return m.snap.manifest.Job + "." + m.Name }

// hasOwnRows reports whether readers get rows of the definition that the view has in the plan.
func (m *Materialized) hasOwnRows() bool {
	return m.held == nil || (m.held.Stage != nil && m.held.Earlier == nil)
}

// log returns the view's log. The error is of kind Retry if the view has no rows for readers yet.
func (m *Materialized) log() (*pb.ViewLog, error) {
	l := checkpoint.ViewLogOf(m.snap.manifest, m.table.Name)
	// The table of an earlier definition has no log, but another view may have a table of that
	// name.
	if l == nil || !m.hasOwnRows() {
		return nil, m.notBuilt()
	}
	return l, nil
}

// logDecoder builds batches from logged rows, with the columns that readers know.
type logDecoder struct {
	*viewlog.RowDecoder
	out     *arrow.Schema
	sources []int // for each column of out, its index among the decoded ones
}

// newLogDecoder returns a decoder for some columns of m.Schema.
func (m *Materialized) newLogDecoder(columns []string) *logDecoder {
	var logged, out []arrow.Field
	for _, name := range m.table.published.Columns {
		logged = append(logged, arrow.Field{Name: name, Type: m.table.typeOf(name), Nullable: true})
	}
	d := &logDecoder{}
	var selected []string
	for _, name := range columns {
		stored := m.storedName(name)
		if !slices.Contains(selected, stored) { // a view may publish a column twice
			selected = append(selected, stored)
		}
		d.sources = append(d.sources, slices.Index(selected, stored))
		out = append(out, arrow.Field{Name: name, Type: m.table.typeOf(stored), Nullable: true})
	}
	d.RowDecoder, d.out = viewlog.NewRowDecoder(arrow.NewSchema(logged, nil), selected), arrow.NewSchema(out, nil)
	return d
}

// Build is like RowDecoder.Build.
func (d *logDecoder) Build() arrow.RecordBatch {
	decoded := d.RowDecoder.Build()
	if decoded == nil {
		return nil
	}
	columns := make([]arrow.Array, len(d.sources))
	for c, source := range d.sources {
		columns[c] = decoded.Column(source)
	}
	return array.NewRecordBatch(d.out, columns, decoded.NumRows())
}

// logReader reads the end of a view's log. It holds one piece in memory.
type logReader struct {
	view    *Materialized
	isLater func(checkpoint uint64, committedUs int64) bool // selects the checkpoints to read

	// What is left, from the nearest to the farthest:
	changes []viewlog.Change
	frames  []viewlog.Frame
	pieces  []*pb.LogPiece

	frame viewlog.Frame // that of changes
}

func newLogReader(m *Materialized, l *pb.ViewLog, isLater func(uint64, int64) bool) *logReader {
	pieces := checkpoint.WholePieces(l)
	for len(pieces) > 0 && !isLater(pieces[0].Last, pieces[0].LastUs) {
		pieces = pieces[1:]
	}
	return &logReader{view: m, isLater: isLater, pieces: pieces}
}

// seek makes the result of peek exact. It reads only a piece that begins with checkpoints to skip.
func (r *logReader) seek(ctx context.Context) error {
	if len(r.pieces) == 0 || r.isLater(r.pieces[0].First, r.pieces[0].FirstUs) {
		return nil
	}
	return r.fill(ctx)
}

// peek returns the checkpoint of the next change, and reports whether there is one. Before seek,
// the checkpoint may be too low.
func (r *logReader) peek() (checkpoint uint64, ok bool) {
	switch {
	case len(r.changes) > 0:
		return r.frame.Checkpoint, true
	case len(r.frames) > 0:
		return r.frames[0].Checkpoint, true
	case len(r.pieces) > 0:
		return r.pieces[0].First, true
	}
	return 0, false
}

// fill decodes the next frame if no changes are left. At the end of the log, there are none
// afterwards.
func (r *logReader) fill(ctx context.Context) (err error) {
	for len(r.changes) == 0 && len(r.frames) == 0 && len(r.pieces) > 0 {
		if r.frames, err = r.read(ctx, r.pieces[0]); err != nil {
			return err
		}
		r.pieces = r.pieces[1:]
		r.frames = slices.DeleteFunc(r.frames, func(f viewlog.Frame) bool {
			return !r.isLater(f.Checkpoint, f.CommittedUs)
		})
	}
	if len(r.changes) == 0 && len(r.frames) > 0 {
		r.frame, r.frames = r.frames[0], r.frames[1:]
		r.changes, err = r.frame.Changes()
	}
	return err
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (r *logReader) read(ctx context.Context, piece *pb.LogPiece) ([]viewlog.Frame, error) {
	s := piece.Section
	o := r.view.snap.manifest.Objects[s.Object]
	if checkpoint.IsInline(o) { // the checksum of the manifest covers it
		return viewlog.Frames(piece, o.Inline[s.Offset:s.Offset+s.Length])
	}
	cache, name := r.view.view.segments, fmt.Sprint("log at ", s.Offset)
	if body, ok := cache.Decoded(o.Key, name).([]byte); ok {
		return viewlog.Frames(piece, body)
	}
	section := fetch.Range{Object: o.Key, Off: s.Offset, N: s.Length, Size: o.Size}
	bodies, err := r.view.view.fetcher.Scan(ctx, []fetch.Range{section})
	if err != nil {
		return nil, err
	}
	if got := crc32.Checksum(bodies[0], castagnoli); got != s.Crc {
		return nil, base.Damaged(fmt.Errorf("read the history of view %s in %s at %d: checksum %08x, want %08x",
			r.view.QualifiedName(), o.Key, s.Offset, got, s.Crc))
	}
	if s.Length <= r.view.view.smallBytes() { // Other subscribers are about to need it.
		cache.SetDecoded(o.Key, name, slices.Clone(bodies[0]), s.Length)
	}
	return viewlog.Frames(piece, bodies[0])
}
