package iceberg

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/base"
)

// Place implements connectors.OwnedSink.
func (s *Sink) Place() string { return strings.TrimPrefix(s.location(), "iceberg ") }

// version changes with the owners, and is empty if there have never been any.
func (s *state) version() string {
	if s.Owners == nil && s.Retired == nil {
		return ""
	}
	return fmt.Sprint(s.Owners, len(s.Retired))
}

// Owners implements connectors.OwnedSink.
func (s *Sink) Owners(ctx context.Context) (owners []connectors.Owner, version string, err error) {
	err = s.update(ctx, func(_ *lake.Table, st *state) error {
		owners, version = st.Owners, st.version()
		return nil
	})
	return owners, version, withoutNoTable(err)
}

// SetOwners implements connectors.OwnedSink.
func (s *Sink) SetOwners(ctx context.Context, owners []connectors.Owner, version string) error {
	return s.update(ctx, func(t *lake.Table, st *state) error {
		if st.version() != version {
			return base.WithKind(base.Retry, errors.New("another run has changed the owners of the table"))
		}
		for _, o := range st.Owners {
			if !slices.ContainsFunc(owners, isRun(o.Job, o.Run)) {
				st.Retired = append(st.Retired, connectors.Owner{Job: o.Job, Run: o.Run})
			}
		}
		st.Owners = owners
		return st.commit(ctx, t, lake.Change{})
	})
}

// Fence implements connectors.Fencer.
func (s *Sink) Fence(ctx context.Context, job, _ string, runs []string) error {
	err := s.update(ctx, func(t *lake.Table, st *state) error {
		changed := false
		for _, run := range runs {
			i := slices.IndexFunc(st.Owners, isRun(job, run))
			switch {
			case st.mayPublish(connectors.OutputID{Job: job, Run: run}) != nil: // it is fenced already
			case i >= 0:
				st.Owners[i].Fenced, changed = true, true
			case s.mirrored != nil: // a mirror records no owners
				st.Retired, changed = append(st.Retired, connectors.Owner{Job: job, Run: run}), true
			}
		}
		if !changed {
			return nil
		}
		return st.commit(ctx, t, lake.Change{})
	})
	if s.mirrored != nil { // the output creates the table
		return withoutNoTable(err)
	}
	return err
}

// filesByWriter returns the data files of the table by the tags of its writers. The files of other engines
// have the empty tag.
func filesByWriter(ctx context.Context, t *lake.Table, st *state) (map[string][]lake.File, error) {
	files, err := t.Files(ctx, 0)
	byTag := map[string][]lake.File{}
	for _, w := range st.Writers {
		byTag[w.tag()] = nil
	}
	for _, f := range files {
		tag := lake.Tag(f.FilePath())
		if _, known := byTag[tag]; !known {
			tag = ""
		}
		if f.IsData() {
			byTag[tag] = append(byTag[tag], f)
		}
	}
	return byTag, err
}

// Published implements connectors.OwnedSink. It lists the files with rows that the runs have appended. The
// rows of a sink with a key are replaced by a truncation instead.
//
// If another engine has merged those rows with others, the error is of kind Invalid.
func (s *Sink) Published(ctx context.Context, owners []connectors.Owner) (all []connectors.Published, err error) {
	if len(s.Key) > 0 {
		return nil, nil
	}
	err = s.update(ctx, func(t *lake.Table, st *state) error {
		asked := func(w *writer) bool {
			return w.Rows > 0 && (owners == nil || slices.ContainsFunc(owners, isRun(w.Job, w.Run)))
		}
		if !slices.ContainsFunc(st.Writers, asked) {
			return nil
		}
		files, err := filesByWriter(ctx, t, st)
		if err != nil {
			return err
		}
		var moved, movedByOthers int64 // rows that are no longer in the files of their writer
		for _, w := range st.Writers {
			if !asked(w) {
				movedByOthers += w.Rows - rowsIn(files[w.tag()])
				continue
			}
			moved += w.Rows - rowsIn(files[w.tag()])
			p := connectors.Published{Owner: connectors.Owner{Job: w.Job, Run: w.Run}, Sink: w.Sink}
			if i := slices.IndexFunc(owners, isRun(w.Job, w.Run)); i >= 0 {
				p.Owner = owners[i]
			}
			all = append(all, withFiles(p, files[w.tag()]))
		}
		switch foreign := files[""]; {
		case moved == 0 || foreign == nil:
		case moved == rowsIn(foreign) && movedByOthers == 0:
			all[0] = withFiles(all[0], foreign)
		default:
			return errMerged
		}
		return nil
	})
	return all, withoutNoTable(err)
}

var errMerged = invalidf("another engine has rewritten the rows of an earlier run together with other rows, so " +
	"they cannot be told apart: delete all rows with that engine, or write to another table")

func withFiles(p connectors.Published, files []lake.File) connectors.Published {
	for _, f := range files {
		p.Names, p.Bytes = append(p.Names, f.FilePath()), p.Bytes+f.FileSizeBytes()
	}
	return p
}

// Remove implements connectors.OwnedSink. It commits one snapshot without the files.
func (s *Sink) Remove(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	names = slices.Sorted(slices.Values(names))
	return s.update(ctx, func(t *lake.Table, st *state) error {
		files, err := filesByWriter(ctx, t, st)
		if err != nil {
			return err
		}
		var c lake.Change
		removed := map[string]int64{} // rows by tag
		for tag, own := range files {
			for _, f := range own {
				if _, found := slices.BinarySearch(names, f.FilePath()); found {
					c.Removed, removed[tag] = append(c.Removed, f), removed[tag]+f.Count()
				}
			}
		}
		if len(c.Removed) < len(names) { // by a compaction, or by an earlier attempt
			return base.WithKind(base.Retry, errors.New("the files of an earlier run have changed meanwhile"))
		}
		for _, w := range st.Writers {
			if removed[""] > 0 { // these were all rows that had moved
				w.Rows = rowsIn(files[w.tag()])
			}
			w.Rows -= removed[w.tag()]
		}
		return st.commit(ctx, t, c)
	})
}

// Release implements connectors.Releaser. The table forgets the runs, unless it keeps files that they have appended.
func (s *Sink) Release(ctx context.Context, req connectors.ReleaseRequest) error {
	return withoutNoTable(s.update(ctx, func(t *lake.Table, st *state) (err error) {
		var c lake.Change
		if req.DeleteRows {
			if c.Removed, err = t.Files(ctx, 0); err != nil {
				return err
			}
		}
		writers := len(st.Writers)
		st.Writers = slices.DeleteFunc(st.Writers, func(w *writer) bool {
			return w.Job == req.Job && slices.Contains(req.Runs, w.Run) && (w.Rows == 0 || req.DeleteRows)
		})
		if len(st.Writers) == writers && len(c.Removed) == 0 {
			return nil
		}
		return st.commit(ctx, t, c)
	}))
}

// Rewind implements connectors.Rewinder. It rolls the table back to the snapshot before the first of the
// outputs.
func (s *Sink) Rewind(ctx context.Context, first connectors.OutputID, last uint64) error {
	return s.update(ctx, func(t *lake.Table, st *state) error {
		w := st.writer(first)
		if w.Undone[1] >= last {
			return t.Announce(ctx)
		}
		var c lake.Change
		w.Undone = [2]uint64{first.Number, last}
		if w.Outputs[first.Range] >= first.Number {
			var err error
			if c.Parent, err = rollBack(t, w, first); err != nil {
				return err
			}
			w.Sequence = t.NextSequence()
		}
		return st.commit(ctx, t, c)
	})
}

// rollBack returns the snapshot before the outputs of a writer from first on, and resets the writer to it.
func rollBack(t *lake.Table, w *writer, first connectors.OutputID) (*table.Snapshot, error) {
	for s := range t.Ancestors(t.CurrentSnapshot()) {
		summary := lake.Summary(s)
		if summary.Properties[writerProperty] != w.tag() {
			if summary.Operation == table.OpReplace || lake.IsEmpty(s) {
				continue
			}
			return nil, invalidf("snapshot %d has changes of another writer, which a rollback would lose", s.SnapshotID)
		}
		rows, _ := strconv.ParseInt(summary.Properties["added-records"], 10, 64) // absent if there are none
		previous, _ := strconv.ParseUint(summary.Properties[previousProperty], 10, 64)
		w.Rows -= rows
		w.Outputs[first.Range] = previous
		if previous >= first.Number {
			continue
		}
		if s.ParentSnapshotID != nil && t.SnapshotByID(*s.ParentSnapshotID) != nil {
			return t.SnapshotByID(*s.ParentSnapshotID), nil
		}
		break
	}
	return nil, invalidf("the snapshot of that time has expired; see keep_snapshots")
}
