package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
)

// A split is one of several parts of a span. Two kinds of splits have no rows. One records the cursor, which is
// the last snapshot that has been listed, so that the engine commits it together with the others. The other
// stands for a snapshot that changes rows, and fails when it is opened, after all earlier splits.
const (
	partFormat   = "snapshots %d to %d, part %d of %d, %d files in all"
	cursorFormat = "listed up to snapshot %d, sequence number %d, time %d, %d records"
	changeFormat = "change in snapshot %d"
	maxParts     = 64
)

// span is the data files that the snapshots from first to last have appended. If first is 0, it is all files of
// last.
type span struct {
	first, last int64
	files       int
}

// part is every nth file of a span.
type part struct {
	span
	number, of int // number counts from 1
}

func parsePart(id connectors.SplitID) (p part, ok bool) {
	_, err := fmt.Sscanf(string(id), partFormat, &p.first, &p.last, &p.number, &p.of, &p.files)
	return p, err == nil
}

func parseCursor(id connectors.SplitID) (m lake.Mark, ok bool) {
	_, err := fmt.Sscanf(string(id), cursorFormat, &m.ID, &m.Sequence, &m.Millis, &m.Records)
	return m, err == nil
}

// changeError returns the error for a split that stands for a change, or nil.
func (s Source) changeError(split connectors.Split) error {
	var id int64
	if _, err := fmt.Sscanf(string(split.ID), changeFormat, &id); err != nil || s.OnChange == Skip {
		return nil
	}
	return invalidf("snapshot %d deletes or overwrites rows, and the source reads only appends: to read the table as "+
		"a changelog, set on_change = 'follow' and start over with --fresh; or ignore such snapshots with on_change "+
		"= 'skip', or publish the results up to here with --drain", id)
}

// appended returns the data files that a snapshot appends, and reports whether the snapshot changes
// rows instead. The snapshot's operation is unreliable: an overwrite may fill a new partition, and
// a delete may match no row.
func appended(ctx context.Context, t *lake.Table, s *table.Snapshot) (files []lake.File, changes bool, err error) {
	diff, err := t.Changes(ctx, s)
	if err != nil || diff.OnlyAppends() {
		return diff.Added, false, err
	}
	compacts, err := t.IsCompaction(ctx, s, diff)
	return nil, !compacts, err
}

// errExpired is wrapped if the snapshots that follow a cursor are missing.
var errExpired = errors.New("have expired")

// snapshotsAfter returns the ancestors of the current snapshot that are newer than a cursor, oldest first. If they
// do not continue from the cursor, gap says why.
func snapshotsAfter(ctx context.Context, t *lake.Table, cursor lake.Mark) (all []*table.Snapshot, gap, err error) {
	for s := range t.Ancestors(t.CurrentSnapshot()) {
		if s.SnapshotID == cursor.ID {
			slices.Reverse(all)
			return all, nil, nil
		}
		// Format 1 has no sequence numbers.
		if cmp.Or(cmp.Compare(s.SequenceNumber, cursor.Sequence), cmp.Compare(s.TimestampMs, cursor.Millis)) < 0 {
			gap = connectors.Changed(connectors.Diverged, tableObject,
				fmt.Sprintf("snapshot %d is not among its ancestors", cursor.ID))
			break
		}
		all = append(all, s)
	}
	slices.Reverse(all)
	if gap == nil {
		gap, err = gapBefore(ctx, t, all, cursor)
	}
	return all, gap, err
}

// gapBefore checks whether the whole remaining history of a table, oldest first, begins right after a cursor.
func gapBefore(ctx context.Context, t *lake.Table, history []*table.Snapshot, cursor lake.Mark) (gap, err error) {
	replaced := connectors.Changed(connectors.Replaced, tableObject,
		fmt.Sprintf("its history does not include snapshot %d", cursor.ID))
	if len(history) == 0 {
		return replaced, nil
	}
	oldest := history[0]
	parent := oldest.ParentSnapshotID
	// Some engines clear the reference to a parent that expires. CREATE OR REPLACE also makes a snapshot without
	// a parent, but that has none of the earlier files.
	mayFollow := oldest.SequenceNumber == cursor.Sequence+1 && t.SnapshotByID(cursor.ID) == nil
	if parent != nil {
		mayFollow = *parent == cursor.ID
	}
	if mayFollow {
		if continues, err := t.Continues(ctx, oldest, cursor); continues || err != nil {
			return nil, err
		}
	}
	if parent == nil {
		if isFirst, err := t.Continues(ctx, oldest, lake.Mark{}); isFirst || err != nil {
			return replaced, err
		}
	}
	return invalidf("snapshots after %d %w, so rows may be missing: accept that with on_loss = 'skip', or start over "+
		"with --fresh", cursor.ID, errExpired), nil
}

// listing describes the rows between two cursors.
type listing struct {
	first   int64 // as in span
	cursor  lake.Mark
	files   int
	bytes   int64
	changes bool   // the snapshot of the cursor changes rows
	warning string // says which snapshots are skipped
}

// add counts the data files among some files. A format that cannot be read thus fails at the start of a job.
func (l *listing) add(files []lake.File) error {
	for _, f := range files {
		if err := scan.CheckFormat(f); err != nil {
			return err
		}
		if f.IsData() {
			l.files++
			l.bytes += f.FileSizeBytes()
		}
	}
	return nil
}

// splitsAfter appends the splits for the snapshots after a cursor to the unread splits, and then the new
// cursor. It lists nothing beyond a change.
func (s Source) splitsAfter(ctx context.Context, t *lake.Table, after lake.Mark, unread []connectors.Split,
	skipLost bool) (_ []connectors.Split, err error) {
	l := listing{cursor: after}
	switch {
	case slices.ContainsFunc(unread, func(split connectors.Split) bool { return s.changeError(split) != nil }):
		// The job stops there, unless the user decides to skip changes.
	case after.ID == 0:
		l, err = listTable(ctx, t)
	default:
		l, err = s.listAppends(ctx, t, after, skipLost)
	}
	if err != nil {
		return nil, err
	}
	return l.appendSplits(unread, t.TableUUID().String()), nil
}

func listTable(ctx context.Context, t *lake.Table) (l listing, err error) {
	files, err := t.FilesOf(ctx, t.CurrentSnapshot())
	if err != nil {
		return l, err
	}
	if l.cursor, err = t.Mark(ctx, t.CurrentSnapshot()); err != nil {
		return l, err
	}
	err = l.add(files)
	return l, err
}

// listAppends lists the snapshots after a cursor, up to the current one or the first that changes rows.
func (s Source) listAppends(ctx context.Context, t *lake.Table, after lake.Mark, skipLost bool) (l listing, err error) {
	snapshots, gap, err := snapshotsAfter(ctx, t, after)
	switch {
	case err != nil:
		return l, err
	case gap != nil && !skipLost:
		return l, gap
	case errors.Is(gap, errExpired):
		l.warning = fmt.Sprintf("%s: snapshots after %d are lost", s.location(), after.ID)
	case gap != nil:
		l.warning = fmt.Sprintf("%s: %v, so rows may be lost or repeated", s.location(), gap)
	}
	last := t.CurrentSnapshot()
	for _, snapshot := range snapshots {
		files, changes, err := appended(ctx, t, snapshot)
		if err == nil {
			err = l.add(files)
		}
		if err != nil {
			return l, err
		}
		if changes && s.OnChange != Skip {
			last, l.changes = snapshot, true
			break
		}
		if changes {
			l.warning = fmt.Sprintf("%s: skipped snapshot %d, which deletes or overwrites rows", s.location(),
				snapshot.SnapshotID)
		} else if len(files) > 0 {
			l.first = cmp.Or(l.first, snapshot.SnapshotID)
		}
	}
	l.cursor, err = t.Mark(ctx, last)
	return l, err
}

func (l listing) appendSplits(splits []connectors.Split, version string) []connectors.Split {
	add := func(split connectors.Split, format string, args ...any) {
		split.ID, split.Version, split.Bounded = connectors.SplitID(fmt.Sprintf(format, args...)), version, true
		splits = append(splits, split)
	}
	parts := min(l.files, maxParts)
	for part := range parts {
		add(connectors.Split{Bytes: l.bytes / int64(parts)}, partFormat, l.first, l.cursor.ID, part+1, parts, l.files)
	}
	if l.changes {
		var earlier []connectors.SplitID
		for _, split := range splits {
			earlier = append(earlier, split.ID)
		}
		add(connectors.Split{After: earlier}, changeFormat, l.cursor.ID)
	}
	add(connectors.Split{Ended: true, Warning: l.warning, FollowsGap: l.warning != ""}, cursorFormat,
		l.cursor.ID, l.cursor.Sequence, l.cursor.Millis, l.cursor.Records)
	return splits
}

// plan returns the files of a span in a fixed order, oldest first, and reports whether its snapshots still
// exist.
func plan(ctx context.Context, t *lake.Table, s span) (tasks []scan.Task, complete bool, err error) {
	last := t.SnapshotByID(s.last)
	if last == nil {
		return nil, false, nil
	}
	if s.first == 0 {
		files, err := t.FilesOf(ctx, last)
		return scan.Plan(t, oldestFirst(files)), true, err
	}
	snapshots := slices.Collect(t.Ancestors(last))
	first := slices.IndexFunc(snapshots, func(other *table.Snapshot) bool { return other.SnapshotID == s.first })
	for _, snapshot := range slices.Backward(snapshots[:first+1]) {
		files, _, err := appended(ctx, t, snapshot)
		if err != nil {
			return nil, false, err
		}
		tasks = append(tasks, scan.Plan(t, oldestFirst(files))...)
	}
	// The changes of a snapshot may look different once its parent has expired, which would shift all positions.
	return tasks, first >= 0 && s.files == len(tasks), nil
}

// oldestFirst sorts files in place, in an order that does not depend on their manifests.
func oldestFirst(files []lake.File) []lake.File {
	slices.SortFunc(files, func(a, b lake.File) int { return a.ID().Compare(b.ID()) })
	return files
}
