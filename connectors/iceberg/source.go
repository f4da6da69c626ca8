package iceberg

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
)

// Source reads the rows of a table's current snapshot, with its deletes applied. With Watch, it then reads
// the rows that are appended. Columns are matched by field ID, so they may be renamed meanwhile.
type Source struct {
	Table
	// Columns lists the columns to read. It defaults to those that the table has at the run's first start.
	Columns []string
	// Watch is the interval between polls for new snapshots. Without it, the source ends.
	Watch time.Duration
	// Start is "all", which is the default, "latest", or the ID of the snapshot after which to begin.
	Start string
	// SkipChanges ignores the snapshots that delete or overwrite rows, including the rows that they add,
	// with a warning. By default, such a snapshot stops the job.
	SkipChanges bool
}

// DeclaresColumns implements connectors.Declarer.
func (s Source) DeclaresColumns() bool { return s.Columns != nil }

// Fixed implements connectors.Fixed.
func (s Source) Fixed() bool { return s.Watch <= 0 }

// Every implements connectors.Discoverer.
func (s Source) Every() time.Duration {
	if s.Watch <= 0 {
		return -1
	}
	return s.Watch
}

// span is the files that the snapshots after from have appended, up to and including to. If from is 0, it
// is all files of to.
type span struct{ from, to int64 }

// A split is one of several parts of a span. One more split, without rows, records the last snapshot that
// has been listed, so that the engine commits it together with the others.
const (
	partFormat   = "snapshots %d to %d, part %d of %d"
	cursorFormat = "listed up to snapshot %d"
	maxParts     = 64
)

// Describe implements connectors.Source.
func (s Source) Describe(ctx context.Context, env connectors.Env) (_ *arrow.Schema, _ []connectors.Split, err error) {
	defer func() { err = s.explain(err) }()
	t, err := s.open(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer t.Close()
	if err := t.Load(ctx); errors.Is(err, lake.ErrNoTable) && s.Watch > 0 && env.Known == nil {
		return nil, nil, fmt.Errorf("%w: %w", connectors.ErrNoInput, err)
	} else if err != nil {
		return nil, nil, err
	}
	schema, err := s.schemaOf(t)
	if err != nil {
		return nil, nil, err
	}
	if env.Known != nil && len(env.Known.Splits) > 0 {
		return schema, env.Known.Splits, nil
	}
	after := int64(0)
	switch s.Start {
	case "", "all":
	case "latest":
		after = idOf(t.CurrentSnapshot())
	default:
		if after, err = strconv.ParseInt(s.Start, 10, 64); err != nil || after == 0 {
			return nil, nil, invalidf("start is %q, but must be all, latest or the ID of a snapshot", s.Start)
		}
	}
	splits, blocked, err := s.splitsAfter(t, after, false)
	if err == nil && s.Watch <= 0 {
		err = blocked
	}
	return schema, splits, err
}

func idOf(s *table.Snapshot) int64 {
	if s == nil {
		return 0
	}
	return s.SnapshotID
}

// schemaOf returns the columns to read. Their encodings are their fields in the table, for the IDs.
func (s Source) schemaOf(t *lake.Table) (*arrow.Schema, error) {
	stored := t.CurrentSchema().Fields()
	if s.Columns != nil {
		stored = nil
		for _, name := range s.Columns {
			f, ok := findField(t.CurrentSchema().Fields(), name)
			if !ok {
				return nil, invalidf("the table has no column %q", name)
			}
			stored = append(stored, f)
		}
	}
	var fields []arrow.Field
	encodings := map[string]string{}
	for _, f := range stored {
		typ, err := table.TypeToArrowType(f.Type, false, false)
		if err != nil || batch.Canonical(typ) == nil {
			return nil, invalidf("column %q has the type %s, which jobs do not support: list the others in columns",
				f.Name, f.Type)
		}
		typ = types.MapLeaves(batch.Canonical(typ), func(leaf arrow.DataType) arrow.DataType {
			if leaf == arrow.DataType(types.Timestamp) {
				return types.TimestampUnzoned
			}
			return leaf
		})
		encoded, err := json.Marshal(f)
		if err != nil {
			return nil, err
		}
		fields = append(fields, arrow.Field{Name: f.Name, Type: typ, Nullable: true})
		encodings[f.Name] = string(encoded)
	}
	return connectors.WithEncodings(arrow.NewSchema(fields, nil), encodings), nil
}

// snapshotsIn returns the snapshots of a span that is not a whole table, oldest first, and reports whether
// they all still exist and descend from its start.
func snapshotsIn(t *lake.Table, s span) (all []*table.Snapshot, complete bool) {
	for snapshot := range t.Ancestors(t.SnapshotByID(s.to)) {
		if complete = snapshot.SnapshotID == s.from; complete {
			break
		}
		all = append(all, snapshot)
		if complete = snapshot.ParentSnapshotID != nil && *snapshot.ParentSnapshotID == s.from; complete {
			break
		}
	}
	slices.Reverse(all)
	return all, complete
}

// splitsAfter returns the splits for the snapshots after one, and the new cursor. If it stops at a snapshot
// that is not an append, blocked says so.
func (s Source) splitsAfter(t *lake.Table, after int64, skipLost bool) (splits []connectors.Split, blocked, err error) {
	current := t.CurrentSnapshot()
	cursor := connectors.Split{Version: t.TableUUID().String(), Bounded: true, Ended: true}
	listed := span{after, idOf(current)}
	files, size := counter(current, "total-data-files"), counter(current, "total-files-size")
	if after != 0 {
		snapshots, complete := snapshotsIn(t, listed)
		if !complete && !skipLost {
			return nil, nil, invalidf("snapshots after %d have expired, or the table was rolled back or replaced, "+
				"so rows may be missing: accept that with on_loss: skip (sabot.SkipLost in Go), or start over "+
				"with --fresh", after)
		} else if !complete {
			cursor.Warning = fmt.Sprintf("%s: the snapshots after %d are lost", s.Identity(), after)
			// After a rollback, the ancestors from before it have been read.
			if last := t.SnapshotByID(after); last != nil {
				snapshots = slices.DeleteFunc(snapshots, func(s *table.Snapshot) bool {
					return s.TimestampMs <= last.TimestampMs
				})
			}
			if len(snapshots) > 0 && snapshots[0].ParentSnapshotID != nil {
				listed.from = *snapshots[0].ParentSnapshotID
			} else if len(snapshots) > 0 {
				listed.from = 0
			}
		}
		files, size = 0, 0
		for i, snapshot := range snapshots {
			operation := lake.Summary(snapshot).Operation
			if operation == table.OpAppend && !lake.IsEmpty(snapshot) {
				files, size = files+counter(snapshot, "added-data-files"), size+counter(snapshot, "added-files-size")
			} else if operation == table.OpAppend || operation == table.OpReplace {
				continue
			} else if s.SkipChanges {
				cursor.Warning = fmt.Sprintf("%s: skipped snapshot %d, which deletes or overwrites rows", s.Identity(),
					snapshot.SnapshotID)
			} else {
				blocked = invalidf("snapshot %d deletes or overwrites rows, and the source can follow only appends: "+
					"ignore such snapshots with on_change: skip (SkipChanges in Go), or start over with --fresh",
					snapshot.SnapshotID)
				if listed.to = after; i > 0 {
					listed.to = snapshots[i-1].SnapshotID
				}
				break
			}
		}
	}
	parts := min(files, maxParts)
	for part := range parts {
		id := fmt.Sprintf(partFormat, listed.from, listed.to, part+1, parts)
		splits = append(splits, connectors.Split{ID: connectors.SplitID(id), Version: cursor.Version, Bounded: true,
			Bytes: size / parts})
	}
	cursor.ID = connectors.SplitID(fmt.Sprintf(cursorFormat, listed.to))
	return append(splits, cursor), blocked, nil
}

// counter returns a count in the summary of a snapshot, which may be nil. An unknown count is 1.
func counter(s *table.Snapshot, name string) int64 {
	n, err := strconv.ParseInt(lake.Summary(s).Properties[name], 10, 64)
	if err != nil && s != nil {
		return 1
	}
	return n
}

// Discover implements connectors.Discoverer.
func (s Source) Discover(ctx context.Context, env connectors.Env, known []connectors.Split) (
	splits []connectors.Split, err error) {
	var cursor connectors.Split
	var after int64
	for _, split := range known {
		if _, err := fmt.Sscanf(string(split.ID), cursorFormat, &after); err == nil {
			cursor = split
		} else if !split.Ended {
			splits = append(splits, split)
		}
	}
	err = s.shared(ctx, env, func(shared *sharedTable) error {
		t := shared.table
		if err := t.Load(ctx); err != nil {
			return err
		}
		if cursor.ID == "" {
			return &connectors.Fatal{Err: invalidf("the checkpoint does not say which snapshots have been read")}
		}
		added, blocked, err := s.splitsAfter(t, after, env.SkipLost)
		// The rows before a blocking snapshot are read first.
		if err == nil && len(splits) == 0 && len(added) == 1 {
			err = blocked
		}
		if err != nil {
			return &connectors.Fatal{Err: err}
		}
		splits = append(splits, added...)
		return nil
	})
	return splits, s.explain(err)
}

// sharedTable is the handle that the readers of a process share, with the last span that one has planned.
type sharedTable struct {
	mu    sync.Mutex
	table *lake.Table
	span  span
	tasks []table.FileScanTask
}

func (s *sharedTable) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.disconnect()
}

func (s *sharedTable) disconnect() error {
	t := s.table
	if s.table, s.span = nil, (span{}); t == nil {
		return nil
	}
	return t.Close()
}

// shared calls use with exclusive access to the table. After a failure, the next call reconnects.
func (s Source) shared(ctx context.Context, env connectors.Env, use func(*sharedTable) error) (err error) {
	shared := &sharedTable{}
	if env.SharedClient != nil {
		client, err := env.SharedClient("iceberg", func() (io.Closer, error) { return shared, nil })
		if err != nil {
			return err
		}
		shared = client.(*sharedTable)
	}
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if shared.table == nil {
		if shared.table, err = s.open(ctx); err != nil {
			return err
		}
	}
	if err = use(shared); err != nil {
		return errors.Join(err, shared.disconnect())
	}
	return nil
}
