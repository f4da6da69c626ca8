package view

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/objstore"
)

// Find returns the materialized view with a name. If the job has none, the error is of kind Invalid
// and lists its views. If the view cannot be read yet, the error is of kind Retry.
func (v *View) Find(name string) (*Materialized, error) {
	all, err := v.Materialized()
	var names []string
	for _, m := range all {
		if m.Name == name {
			return m, nil
		}
		names = append(names, m.Name)
	}
	switch manifest := v.Manifest(); {
	case err != nil:
		return nil, err
	case manifest.Recovery.GetFromStart():
		return nil, base.WithKind(base.Retry, fmt.Errorf("job %s has no views until it starts over", manifest.Job))
	default:
		return nil, base.WithKind(base.Invalid, &MissingError{manifest.Job, name, names})
	}
}

// Counterpart returns the view that has the ID of a view of another checkpoint, under any name. If
// there is none, it is like Find for that view's name.
func (v *View) Counterpart(of *Materialized) (*Materialized, error) {
	all, err := v.Materialized()
	if err != nil {
		return nil, err
	}
	var renamed *Materialized
	for _, m := range all {
		// During a build, the earlier rows of one name may also be the current rows of another.
		if m.ID == of.ID && (renamed == nil || m.Name == of.Name) {
			renamed = m
		}
	}
	if renamed != nil {
		return renamed, nil
	}
	return v.Find(of.Name)
}

// MissingError reports that a job has no materialized view with a name.
type MissingError struct {
	Job, Name string
	Views     []string // the job's views
}

func (e *MissingError) Error() string {
	return fmt.Sprintf("job %s has no view %q among %q%s", e.Job, e.Name, e.Views, base.DidYouMean(e.Name, e.Views))
}

// Followed is a materialized view that a Follower reads.
type Followed struct {
	Name string
	// Columns are the ones to deliver. If the view loses one, or gives it another type, the
	// follower fails with a *connectors.ChangeError whose Source is Label.
	Columns []arrow.Field
	Label   string
	From    Cursor
	// NoCopy is for a caller that can find the rows that it needs. A step with Load replaces each copy.
	NoCopy bool
}

// Step is a part of the changes of one view.
type Step struct {
	View  int               // index of the Followed
	Rows  arrow.RecordBatch // may be nil; it needs no release
	Signs []int8            // 1 for an insert and -1 for a delete; nil if all rows are inserts
	// Committed is when the job committed these changes. It is zero for the rows of a copy.
	Committed time.Time
	// Gap, unless it is NoGap, voids all rows that the view has delivered. The step then has no
	// rows, and a new copy follows.
	Gap Gap
	// Load is the view from which the caller must read its rows; see Followed.NoCopy.
	Load *Materialized
}

// Follower reads the rows of some views of one job, and then their changes. It pins nothing, and so
// never delays the job. It is not safe for concurrent use.
//
// A copy scans a view in the order of its stored keys. If the job deletes the checkpoint meanwhile,
// the follower moves to the newest one, delivers the logged changes of the keys that it has passed,
// and scans on.
type Follower struct {
	view    *View
	tracks  []*track
	maxRows int
	bound   bool // the tracks belong to view
}

// track is the progress of a follower in one view.
type track struct {
	Followed
	cursor Cursor

	// The rest belongs to one checkpoint, and is derived from the cursor.
	view    *Materialized
	log     *pb.ViewLog
	changes *logReader
	skip    int64 // rows of changes that the cursor has passed
	decoder *logDecoder
	copier  *copier // nil until it is needed
}

// SetMaxRows changes the limit on the rows of the following steps.
func (f *Follower) SetMaxRows(rows int) { f.maxRows = rows }

// NewFollower returns a follower that reads up to the checkpoint of v. A step has at most maxRows
// rows. The caller must close the follower before the view.
func NewFollower(v *View, views []Followed, maxRows int) *Follower {
	f := &Follower{view: v, maxRows: maxRows}
	for _, followed := range views {
		f.tracks = append(f.tracks, &track{Followed: followed, cursor: followed.From})
	}
	return f
}

// Close releases the memory of the follower.
func (f *Follower) Close() { f.unbind() }

// View returns the checkpoint up to which the follower reads.
func (f *Follower) View() *View { return f.view }

// MoveTo makes the follower read on, up to another checkpoint of the same job.
func (f *Follower) MoveTo(v *View) {
	if v != f.view {
		f.unbind()
		f.view = v
	}
}

// Cursor returns the progress in a view, after the last step.
func (f *Follower) Cursor(view int) Cursor { return f.tracks[view].cursor }

// SkipCopy may follow a step with a gap. It omits the new copy, and continues with the view's next
// changes.
func (f *Follower) SkipCopy(view int) { f.tracks[view].cursor.Copying = false }

// Whole reports whether the steps so far add up to the rows that all views had at one checkpoint,
// and returns that checkpoint. It may only follow a successful call of Next.
func (f *Follower) Whole() (checkpointNumber uint64, ok bool) {
	for _, t := range f.tracks {
		if t.cursor.Copying || t.cursor.Applied > 0 || t.view.gapAfter(t.cursor, t.log) != NoGap {
			return 0, false
		}
		checkpointNumber = max(checkpointNumber, t.cursor.Checkpoint)
	}
	if _, next, more := f.nextChange(); more {
		wasBehind := func(t *track) bool { return checkpoint.HasSkipped(t.log, checkpointNumber) }
		return checkpointNumber, next > checkpointNumber && !slices.ContainsFunc(f.tracks, wasBehind)
	}
	return checkpoint.WholeEpoch(f.view.Manifest()), true
}

// Next returns the next step, or nil if the follower has reached the checkpoint of its View.
// Changes arrive in the order of their checkpoints, and never delete a row that has not been
// delivered.
//
// After an error, the cursors are unchanged, and Next may be called again. An error of kind Retry
// means that a view cannot be read at this checkpoint.
func (f *Follower) Next(ctx context.Context) (*Step, error) {
	for ctx.Err() == nil {
		step, err := f.step(ctx)
		if err == nil {
			return step, nil
		}
		f.unbind()
		if err := f.overtake(ctx, err); err != nil {
			return nil, err
		}
	}
	return nil, context.Cause(ctx)
}

// overtake moves to the newest checkpoint if a read has failed because the job has deleted an
// object. Otherwise it returns the error.
func (f *Follower) overtake(ctx context.Context, cause error) error {
	missing, ok := errors.AsType[*fetch.Error](cause)
	if !ok || !errors.Is(cause, objstore.ErrNotFound) {
		return cause
	}
	newest, err := f.view.Newest(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(newest.Manifest().Objects, func(o *pb.Object) bool { return o.Key == missing.Object }) {
		return base.Damaged(fmt.Errorf("job %s at checkpoint %d: %v", newest.Manifest().Job, newest.Epoch(), cause))
	}
	f.view = newest
	return nil
}

func (f *Follower) step(ctx context.Context) (*Step, error) {
	if err := f.bind(); err != nil {
		return nil, err
	}
	// Gaps come first. Otherwise the other views could complete a checkpoint that this one cannot
	// reach.
	for i, t := range f.tracks {
		gap := t.view.gapAfter(t.cursor, t.log)
		if t.cursor.isEmpty() {
			gap = NoGap
		} else if gap == NoGap {
			continue
		}
		t.beginCopy()
		if t.NoCopy {
			f.SkipCopy(i)
			return &Step{View: i, Gap: gap, Load: t.view}, nil
		}
		if gap != NoGap {
			return &Step{View: i, Gap: gap}, nil
		}
	}
	for _, t := range f.tracks {
		if err := t.changes.seek(ctx); err != nil {
			return nil, err
		}
	}
	// A copy may only continue once the rows that it has delivered are up to date.
	if i, _, more := f.nextChange(); more {
		step, err := f.tracks[i].replay(ctx, f.maxRows)
		step.View = i
		return &step, err
	}
	if i := slices.IndexFunc(f.tracks, func(t *track) bool { return t.cursor.Copying }); i >= 0 {
		rows, err := f.tracks[i].copy(ctx, func() int { return f.maxRows })
		return &Step{View: i, Rows: rows}, err
	}
	return nil, nil
}

// nextChange returns the view with the oldest change to deliver, and the checkpoint of that change.
func (f *Follower) nextChange() (view int, checkpoint uint64, ok bool) {
	for i, t := range f.tracks {
		if next, more := t.changes.peek(); more && (!ok || next < checkpoint) {
			view, checkpoint, ok = i, next, true
		}
	}
	return view, checkpoint, ok
}

func (f *Follower) bind() (err error) {
	if f.bound {
		return nil
	}
	for _, t := range f.tracks {
		if t.view, err = f.view.Find(t.Name); err != nil {
			return err
		}
		if t.log, err = t.view.log(); err != nil {
			return err
		}
		if err := t.checkColumns(); err != nil {
			return err
		}
		t.decoder = t.view.newLogDecoder(t.names())
		t.openLog()
	}
	if err := f.checkLevel(); err != nil {
		return err
	}
	f.bound = true
	return nil
}

// checkLevel returns an error of kind Retry if one view is behind another, because it waits for the
// copy of a table. Together, their rows would show a part of a transaction.
func (f *Follower) checkLevel() error {
	newest := uint64(0)
	for _, t := range f.tracks {
		if t.view.Earlier != nil {
			newest = max(newest, t.view.Earlier.Checkpoint)
		} else {
			newest = max(newest, checkpoint.WholeEpoch(f.view.Manifest()))
		}
	}
	for _, t := range f.tracks {
		if t.view.Earlier != nil && t.view.Earlier.Checkpoint < newest {
			return t.view.notBuilt()
		}
	}
	return nil
}

func (f *Follower) unbind() {
	f.bound = false
	for _, t := range f.tracks {
		t.stopCopier()
	}
}

func (t *track) names() (names []string) {
	for _, f := range t.Columns {
		names = append(names, f.Name)
	}
	return names
}

func (t *track) checkColumns() error {
	now := batch.NormalizeSchema(t.view.Schema)
	for _, was := range batch.NormalizeSchema(arrow.NewSchema(t.Columns, nil)).Fields() {
		change := &connectors.ChangeError{Source: t.Label}
		change.Subject = fmt.Sprintf("column %q of view %s", was.Name, t.view.QualifiedName())
		switch f, exists := now.FieldsByName(was.Name); {
		case !exists:
			change.Kind = connectors.Dropped
		case types.ArrowName(f[0].Type) != types.ArrowName(was.Type):
			change.Kind = connectors.Retyped
			change.Detail = fmt.Sprintf("it was %s, and is %s", types.Name(was.Type), types.Name(f[0].Type))
		default:
			continue
		}
		return base.WithKind(base.Invalid, change)
	}
	return nil
}

// openLog prepares to read the changes after the cursor.
func (t *track) openLog() {
	after := t.cursor.Checkpoint
	t.changes = newLogReader(t.view, t.log, func(checkpoint uint64, _ int64) bool { return checkpoint > after })
	t.skip = t.cursor.Applied
}

// beginCopy forgets all rows that have been delivered.
func (t *track) beginCopy() {
	t.stopCopier()
	t.cursor = t.view.cursorAtEnd(t.log)
	t.cursor.Copying = true
	t.openLog()
}

func (t *track) stopCopier() {
	if t.copier != nil {
		t.copier.stop()
		t.copier = nil
	}
}

// copy returns the next rows of the copy, or nil at its end.
func (t *track) copy(ctx context.Context, maxRows func() int) (_ arrow.RecordBatch, err error) {
	if t.copier == nil {
		if t.copier, err = newCopier(ctx, t.view, t.names(), t.cursor, maxRows); err != nil {
			return nil, err
		}
	}
	next, more, err := t.copier.read(ctx)
	if err != nil {
		t.stopCopier() // another attempt continues at the cursor
		return nil, err
	}
	t.cursor.Copying, t.cursor.Key, t.cursor.Copies = more, next.key, next.copies
	if !more {
		t.stopCopier()
	}
	return next.rows, nil
}

// replay returns the next changes in the log, which all belong to one checkpoint.
func (t *track) replay(ctx context.Context, maxRows int) (step Step, err error) {
	log := t.changes
	if err := log.fill(ctx); err != nil {
		return step, err
	}
	step.Committed = time.UnixMicro(log.frame.CommittedUs)
	for len(log.changes) > 0 && len(step.Signs) < maxRows && !operator.BatchFull(t.decoder.Size()) {
		c := &log.changes[0]
		sign := min(max(c.Copies, -1), 1)
		atBoundary := t.cursor.Copies > 0 && c.Key == string(t.cursor.Key)
		switch {
		case t.skip > 0:
			t.skip--
		case atBoundary && sign < 0:
			t.decoder.Build()
			t.beginCopy()
			return Step{Gap: Interrupted}, nil
		case atBoundary, t.cursor.Copying && c.Key > string(t.cursor.Key):
			t.cursor.Applied++ // the scan will find the row as it is now
		default:
			t.decoder.Append(c.Row)
			step.Signs = append(step.Signs, int8(sign))
			t.cursor.Applied++
		}
		c.Copies -= sign
		if c.Copies == 0 {
			log.changes = log.changes[1:]
		}
	}
	if next, more := log.peek(); !more || next > log.frame.Checkpoint {
		t.cursor.Checkpoint, t.cursor.Applied = log.frame.Checkpoint, 0
	}
	step.Rows = t.decoder.Build()
	if !slices.Contains(step.Signs, -1) {
		step.Signs = nil
	}
	return step, nil
}
