package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// A position counts the files of a split, and the rows of the next one, including those that are deleted.
const (
	positionFormat = "file %d, position %d"
	endOfSplit     = connectors.Position("end")
)

// reloadEvery renews the credentials that a catalog vends.
const reloadEvery = 10 * time.Minute

// reader reads a part of a span.
type reader struct {
	source  Source
	req     connectors.OpenRequest
	tasks   []scan.Task
	scanner *scan.Scanner
	options scan.Options
	floors  []time.Time // by file; see floorsOf
	loaded  time.Time

	file int   // with row, the position
	row  int64 // within the file

	rows   *scan.Rows // of that file; may be nil
	cancel context.CancelFunc

	downloads *downloads // may be nil
}

// Open implements connectors.Source.
func (s Source) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	if s.OnChange == Follow {
		return s.openChanges(req)
	}
	if err := s.changeError(req.Split); err != nil {
		return nil, s.explain(err)
	}
	r := &reader{source: s, req: req, loaded: clock.Real().Now()}
	if req.Position == endOfSplit {
		return r, nil
	}
	err := s.shared(ctx, req.SharedClient, func(shared *sharedTable) error { return r.prepare(ctx, shared) })
	if err == nil {
		err = r.seek(req.Position)
	}
	if err != nil {
		return nil, s.explain(err)
	}
	r.floors = floorsOf(r.tasks, r.options, req.TimeColumn)
	return r, nil
}

// prepare finds the files of a part, and the job's columns in the current schema of the table.
func (r *reader) prepare(ctx context.Context, shared *sharedTable) error {
	t := shared.table
	p, isPart := parsePart(r.req.Split.ID)
	isPlanned := isPart && shared.span == p.span // one load serves all parts of a span
	if !isPlanned {
		if err := t.Load(ctx); err != nil {
			return err
		}
	}
	lost := &connectors.Lost{After: r.req.Position, Next: endOfSplit, Rows: -1}
	if !isOf(t, r.req.Split) {
		return invalidf("the table has been replaced, so %w", lost)
	}
	if !isPart {
		return nil
	}
	if !isPlanned {
		tasks, complete, err := plan(ctx, t, p.span)
		if err != nil {
			return err
		} else if !complete {
			return invalidf("snapshots have expired, so %w", lost)
		}
		shared.span, shared.tasks = p.span, tasks
	}
	for i := p.number - 1; i < len(shared.tasks); i += p.of {
		r.tasks = append(r.tasks, shared.tasks[i])
	}
	fields, err := newResolver(t, r.req.Described).fields(r.req.Schema.Fields())
	r.scanner = scan.New(t, &shared.cache)
	r.options = scan.Options{Fields: fields, Schema: r.req.Schema, MaxRows: r.req.MaxRows, Pace: r.req.Pace,
		Dictionaries: r.req.Dictionaries, Predicate: r.req.Predicate}
	return err
}

func (r *reader) seek(at connectors.Position) error {
	if _, err := fmt.Sscanf(string(at), positionFormat, &r.file, &r.row); err != nil && at != "" {
		return invalidf("%q is not a position", at)
	}
	return nil
}

func position(file int, row int64) connectors.Position {
	return connectors.Position(fmt.Sprintf(positionFormat, file, row))
}

// Read implements connectors.Reader.
func (r *reader) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	if r.file >= len(r.tasks) {
		return connectors.Chunk{}, io.EOF
	}
	for ; r.file < len(r.tasks); r.nextFile() {
		if r.rows == nil && r.isExcluded(r.tasks[r.file]) {
			continue
		}
		b, err := r.next(ctx)
		if err == io.EOF {
			continue
		} else if err != nil {
			r.closeFile() // the next call starts over at the position
			return connectors.Chunk{}, cmp.Or(ctx.Err(), r.explain(err))
		}
		c := connectors.Chunk{Rows: b.Rows, Selection: b.Selection, Unordered: true}
		r.row = b.End
		if r.rows.Ended() {
			r.nextFile()
		}
		c.After, c.Done, c.NotBefore = position(r.file, r.row), r.done(), r.floors[r.file]
		return c, nil
	}
	// The last rows were deleted or excluded, so no chunk has completed the split yet.
	return connectors.Chunk{After: position(r.file, 0), Done: 1}, nil
}

// isExcluded reports whether the bounds of a file show that the job's filter rejects all of its rows.
func (r *reader) isExcluded(task scan.Task) bool {
	return r.req.Excludes != nil && r.req.Excludes(boundsOf(task.File, r.options))
}

func (r *reader) done() float64 {
	if r.file >= len(r.tasks) {
		return 1
	}
	within := min(1, float64(r.row)/float64(r.tasks[r.file].File.Count()+1))
	return (float64(r.file) + within) / float64(len(r.tasks))
}

// explain reports a missing file as a loss, which the user may accept.
func (r *reader) explain(err error) error {
	if errors.Is(err, objstore.ErrNotFound) {
		err = invalidf("%w, so %w", err,
			&connectors.Lost{After: position(r.file, r.row), Next: position(r.file+1, 0), Rows: -1})
	}
	return r.source.explain(err)
}

// next returns the next rows of the current file, or io.EOF.
func (r *reader) next(ctx context.Context) (b scan.Batch, err error) {
	var fileCtx context.Context
	if r.rows == nil {
		if err := r.renewAccess(ctx); err != nil {
			return b, err
		}
		fileCtx, r.cancel = context.WithCancel(context.WithoutCancel(ctx)) // the file outlives this call
	}
	stop := context.AfterFunc(ctx, r.cancel)
	defer func() {
		if !stop() { // the file's requests would fail from now on
			if b.Rows != nil {
				b.Rows.Release()
			}
			b, err = scan.Batch{}, ctx.Err()
		}
	}()
	if r.rows == nil {
		options := r.options
		options.Start, options.Content = r.row, r.download(ctx)
		if r.rows, err = r.scanner.Open(fileCtx, r.tasks[r.file], options); err != nil {
			return b, err
		}
	}
	return r.rows.Next()
}

func (r *reader) renewAccess(ctx context.Context) error {
	now := clock.Real().Now()
	if r.source.Catalog == nil || now.Sub(r.loaded) <= reloadEvery {
		return nil
	}
	err := r.source.shared(ctx, r.req.SharedClient, func(s *sharedTable) error { return s.table.Load(ctx) })
	if err == nil {
		r.loaded = now
	}
	return err
}

func (r *reader) nextFile() {
	r.closeFile()
	r.file, r.row = r.file+1, 0
}

func (r *reader) closeFile() {
	if r.cancel != nil {
		r.cancel()
	}
	if r.rows != nil {
		r.rows.Close()
	}
	r.rows, r.cancel = nil, nil
}

// Close implements connectors.Reader.
func (r *reader) Close() error {
	r.closeFile()
	r.stopDownloads()
	return nil
}
